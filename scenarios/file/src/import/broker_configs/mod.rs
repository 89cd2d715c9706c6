//! The files in which operators keep the settings of brokers. Any value can be a secret, so no message here has one.

mod compose;
mod compose_gaps;
pub(crate) mod compose_roles;
mod confluent;
mod images;
mod listings;
mod node;
mod roles;
mod strimzi;
#[cfg(test)]
mod tests;
mod topics;
mod versions;

use super::compose::{Project, is_project};
use super::key_effects::known;
use super::layout::Layout;
use super::properties::other_format;
use crate::grammar::cluster::kafka_version::ELIGIBLE_LEADERS;
use crate::{KafkaVersion, suggestions};
use node::Node;
use reports::NoteKind::Detail;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

type Properties = BTreeMap<String, String>;

/// The most nodes or clusters in one file.
const MAX_NODES: usize = 1000;

#[derive(Default)]
pub(crate) struct Found {
    /// A resource of Strimzi counts as one node.
    nodes: Vec<Node>,
    /// Values that `kafka-configs` has set for the whole cluster. They replace those in the files of brokers and controllers.
    cluster_wide: Properties,
    /// The files list all such values.
    shows_cluster_wide: bool,
    /// The file also lists the keys that nobody has set.
    has_defaults: bool,
    /// A Compose file or a resource describes a cluster even without any key.
    may_be_empty: bool,
    pub(super) layout: Layout,
    /// The lines that are printed when the files are read.
    pub(crate) notes: Vec<String>,
    /// The notes that the report of each run lists.
    pub(crate) listed_notes: Vec<reports::Note>,
    /// Where each run differs from the files.
    pub(crate) requirements: checker::Requirements,
}

/// Reads the files of one cluster, each with its name. `check` can refuse the keys of a file.
pub(crate) fn read_all(files: &[(&str, &[u8])], check: fn(&Properties) -> Result<(), String>) -> Result<Found, String> {
    let mut all = Found::default();
    for (index, (name, bytes)) in files.iter().enumerate() {
        let named = |text: String| if files.len() > 1 { format!("{name}: {text}") } else { text };
        let mut found = read(bytes).and_then(|found| found.checked(check)).map_err(named)?;
        for node in &mut found.nodes {
            node.file = index;
            if files.len() > 1 {
                node.name = if node.name.is_empty() { (*name).to_owned() } else { format!("{} of {name}", node.name) };
            }
        }

        for (key, value) in found.cluster_wide {
            if all.cluster_wide.insert(key.clone(), value.clone()).is_some_and(|earlier| earlier != value) {
                let key = suggestions::shortened(broker_node::shown_key(&key, &value));
                return Err(named(format!("an earlier file has another {key} for the whole cluster")));
            }
        }
        all.shows_cluster_wide |= found.shows_cluster_wide;
        all.nodes.extend(found.nodes);
        all.layout.extend(found.layout).map_err(named)?;
        all.notes.extend(found.notes.into_iter().map(named));
        all.listed_notes.extend(found.listed_notes);
        all.requirements.extend(found.requirements);
    }

    all.fill_gaps();
    Ok(all)
}

impl Found {
    /// Checks the keys of one file, and removes those that it lists although nobody has set them.
    fn checked(mut self, check: fn(&Properties) -> Result<(), String>) -> Result<Self, String> {
        let listed = self.listed();
        check(&listed)?;
        if !self.may_be_empty && !listed.keys().any(|name| known(name).is_some()) {
            return Err("the file has none of Kafka's broker keys".to_owned());
        }

        for node in &mut self.nodes {
            let lists_all = self.has_defaults && node.gap.is_none();
            node.find_version(lists_all);
            node.translate_removed_keys();
            if lists_all {
                let former = node.version.map_or(&[][..], KafkaVersion::former_defaults);
                let is_default = |name: &str, value: &str| match former.iter().find(|(key, _)| *key == name) {
                    Some((_, default)) => *default == value,
                    None => known(name).is_some_and(|key| key.is_default(value)),
                };
                // A hunt would raise a minimum that no file states.
                node.properties.retain(|name, value| name == "min.insync.replicas" || !is_default(name, value));
            }
        }
        Ok(self)
    }

    /// Replaces the replication settings in the first `laptops` files by those that the other files state, if any.
    pub(crate) fn ignore_replication(&mut self, laptops: usize) {
        let others = self.nodes.iter().filter(|node| node.file >= laptops).flat_map(|node| node.properties.clone());
        let stated: Properties = others.filter(|(key, _)| super::replication::is_key(key)).collect();
        for node in self.nodes.iter_mut().filter(|node| node.file < laptops) {
            node.properties.retain(|key, _| !super::replication::is_key(key));
            node.properties.extend(stated.clone());
        }
    }

    /// False if the files describe only topics.
    pub(crate) fn has_nodes(&self) -> bool {
        !self.nodes.is_empty() || self.shows_cluster_wide
    }

    /// The version whose features the cluster has. A feature needs the support of all nodes.
    pub(crate) fn version(&self) -> KafkaVersion {
        let oldest = self.nodes.iter().filter_map(|node| node.version).reduce(versions::older);
        // Eligible leader replicas need a minimum for the whole cluster. A cluster without one has kept the features
        // of the version with which it began.
        let lacks_eligible_leaders = self.shows_cluster_wide && !self.cluster_wide.contains_key("min.insync.replicas");
        let is_upgraded = |version: &KafkaVersion| version.is_at_least(ELIGIBLE_LEADERS) && lacks_eligible_leaders;
        oldest.filter(|version| !is_upgraded(version)).unwrap_or(KafkaVersion::Unknown)
    }

    /// Each key that any node has, with one of its values.
    pub(crate) fn listed(&self) -> Properties {
        let of_nodes = self.nodes.iter().flat_map(|node| node.properties.iter().chain(&node.dynamic));
        of_nodes.chain(&self.cluster_wide).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Completes each node that has a gap from a whole node in another file, such as the file that a service mounts.
    fn fill_gaps(&mut self) {
        let (mut incomplete, mut whole): (Vec<_>, Vec<_>) = self.nodes.drain(..).partition(|node| node.gap.is_some());
        let mut used = vec![false; whole.len()];
        for node in &mut incomplete {
            let candidates = whole.iter().enumerate().filter(|(_, other)| other.file != node.file);
            let same_role = candidates.filter(|(_, other)| other.is_broker() == node.is_broker());
            let has_other_id = |other: &Node| other.properties.get("node.id") != node.properties.get("node.id");
            let Some((index, other)) = same_role.min_by_key(|(_, other)| has_other_id(other)) else { continue };

            let [name, source] = [&node.name, &other.name].map(|name| suggestions::shortened(name));
            self.listed_notes
                .push(Detail.note(format!("The settings that {name} does not show are those of {source}.")));
            node.complete_from(other);
            used[index] = true;
        }

        let mut used = used.into_iter();
        whole.retain(|_| used.next() == Some(false));
        self.nodes = [whole, incomplete].concat();
    }
}

/// Recognizes the format by the content.
fn read(bytes: &[u8]) -> Result<Found, String> {
    let text = user_text::decode_or_latin1(bytes).map_err(|error| error.to_string())?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // Text that was copied from a web page can have spaces that do not break.
    let text = text.replace('\u{a0}', " ");
    let found = match other_format(&text) {
        _ if topics::is_description(&text) => topics::described(&text)?,
        _ if listings::is_log(&text) => listings::logged(&text),
        _ if listings::is_description(&text) => listings::described(&text)?,
        Some("YAML" | "JSON") => read_yaml(&text)?,
        _ if text.lines().any(|line| line.starts_with("services:") || line.starts_with("apiVersion:")) => {
            read_yaml(&text)?
        }
        _ => Found { nodes: vec![Node::new(String::new(), crate::read_properties(bytes)?)], ..Found::default() },
    };
    if found.nodes.len() > MAX_NODES {
        return Err(format!("it describes more than {MAX_NODES} nodes"));
    }
    Ok(found)
}

fn read_yaml(text: &str) -> Result<Found, String> {
    let documents = super::yaml::documents(text)?;
    if let Some(document) = documents.iter().find(|document| is_project(document)) {
        if documents.len() > 1 {
            return Err("expected one YAML document; use the output of `docker compose config`".to_owned());
        }
        let unresolved = |why| format!("{why}; use the output of `docker compose config`");
        return compose::read(&Project::from_resolved(document.clone()).map_err(unresolved)?);
    }

    // `kubectl get` wraps its resources in a list.
    let resources: Vec<&Value> = documents
        .iter()
        .flat_map(|document| document["items"].as_array().map_or(std::slice::from_ref(document), Vec::as_slice))
        .collect();
    let group_of = |resource: &Value| resource["apiVersion"].as_str()?.split('/').next().map(str::to_owned);
    let kinds = ["Kafka", "KRaftController", "KafkaTopic", "KafkaNodePool"];
    let clusters = resources.iter().filter(|resource| kinds.iter().any(|kind| resource["kind"] == *kind));
    let groups: BTreeSet<Option<String>> = clusters.map(|resource| group_of(resource)).collect();
    let of_operator = Vec::from_iter(resources.iter().copied().filter(|resource| groups.contains(&group_of(resource))));
    match Vec::from_iter(groups.iter().map(Option::as_deref))[..] {
        [Some(strimzi::API_GROUP)] => strimzi::read(&of_operator),
        [Some(confluent::API_GROUP)] if of_operator.iter().any(|resource| resource["kind"] == "KafkaTopic") => {
            Err("Confluent's KafkaTopic is not supported; use the output of `kafka-topics --describe`".to_owned())
        }
        [Some(confluent::API_GROUP)] => confluent::read(&of_operator),
        _ => Err(format!(
            "this YAML or JSON is neither a Compose file nor a resource of kind Kafka whose apiVersion is Strimzi's or \
             Confluent's; use {}",
            node::DESCRIPTION
        )),
    }
}

/// A value as in server.properties. `None` if it is null or a table.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Null | Value::Object(_) => None,
        Value::String(text) => Some(text.trim().to_owned()),
        Value::Array(items) => Some(items.iter().map(scalar).collect::<Option<Vec<_>>>()?.join(",")),
        other => Some(other.to_string()),
    }
}
