//! Settings from outside the scenario's file: `--config` and `--set`.
//!
//! They change the [`Scenario`] itself, so the nodes, the judge and the stored run all have the same values.

use super::client_settings;
use super::created_topics::CreatedTopic;
use super::described_topics::stated_replicas;
use super::key_effects::{Effect, can_matter, effect, is_simulated, known, set_default};
use super::layout::Layout;
use super::replication::{self, FACTOR};
use super::size_keys::Size;
use crate::grammar::cluster::Config;
use crate::grammar::cluster::given_settings::{Given, SetEffect, UnknownSetting};
use crate::grammar::cluster::kafka_version::KafkaVersion;
use crate::grammar::kafka_configs::check_value;
use crate::grammar::kafka_configs::client_keys;
use crate::grammar::kafka_configs::{self, ConfigScope, config_keys, sentence};
use crate::grammar::scenario::Scenario;
use crate::grammar::values::config_value::ConfigValue;
use crate::suggestions;
use broker_node::KafkaKey;
use reports::{Note, NoteKind, Unverified};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Overrides {
    /// The settings of the nodes, and the version of Kafka under [`KafkaVersion::KEY`].
    nodes: Config,
    topics: Config,
    clients: BTreeMap<String, String>,
    sizes: Vec<Size>,
    /// The topics of a Compose project.
    created: Vec<CreatedTopic>,
    layout: Layout,
    /// All keys to which the files give a value.
    file_keys: Vec<String>,
    has_file: bool,
    /// In a hunt, the number of leading files that describe a laptop.
    laptops: Option<usize>,
    notes: Vec<Note>,
    requirements: checker::Requirements,
    unknown: Vec<UnknownSetting>,
}

impl Overrides {
    /// The settings of a hunt, whose topics get three replicas and a minimum ISR of 2 unless the user states other
    /// values. The first `laptops` files of [`Self::add_files`] state none.
    pub fn for_hunt(laptops: usize) -> Self {
        Overrides { laptops: Some(laptops), ..Overrides::default() }
    }

    /// Whether the user has given no setting.
    pub fn is_empty(&self) -> bool {
        !self.has_file
            && !self.has_topics()
            && self.nodes.is_empty()
            && self.topics.is_empty()
            && self.clients.is_empty()
            && self.sizes.is_empty()
    }

    /// Whether the files describe any topic.
    pub fn has_topics(&self) -> bool {
        self.layout.topics().next().is_some()
    }

    /// The nodes and topics of the files, as the text of a scenario file on which the user's own builds.
    pub fn description(&self) -> Option<String> {
        self.layout.to_toml()
    }

    /// The number of replicas in a hunt. `factor` is the value of `default.replication.factor` in a file.
    fn replicas(&self, factor: Option<String>) -> u32 {
        let of_topics =
            self.sizes.iter().rev().find_map(|size| if let Size::Replicas(count) = size { Some(*count) } else { None });
        let stated = self.nodes.get(FACTOR).map(ToString::to_string).or(factor);
        stated.and_then(|text| text.trim().parse().ok()).or(of_topics).unwrap_or(replication::REPLICAS)
    }

    /// Adds one `KEY=VALUE`. A key of brokers applies to all nodes, one of topics to all topics, and one of clients to the workloads.
    pub fn set(&mut self, assignment: &str) -> Result<(), String> {
        let (name, value) = assignment.split_once('=').ok_or("expected KEY=VALUE: min.insync.replicas=2")?;
        if name.trim() == KafkaVersion::KEY {
            self.set_version(value.trim().parse().map_err(|why| format!("{}: {why}", KafkaVersion::KEY))?);
            return Ok(());
        }
        let name = name.trim();
        let value = ConfigValue::typed(value);
        if let Some(size) = Size::parse(name, &value.to_string()) {
            self.sizes.push(size?);
            return Ok(());
        }

        let is_in = |scope| config_keys(scope).any(|key| key.name == name);
        if client_keys::KEYS.iter().any(|(key, ..)| *key == name) {
            self.clients.insert(name.to_owned(), value.to_string());
            if !is_in(ConfigScope::Broker) {
                return Ok(());
            }
        } else if !is_in(ConfigScope::Broker) && !is_in(ConfigScope::Topic) && !client_keys::UNSUPPORTED.contains(&name)
        {
            let of_nodes = config_keys(ConfigScope::Broker).map(|key| key.name);
            let near = suggestions::closest(name, client_keys::KEYS.iter().map(|(key, ..)| *key).chain(of_nodes));
            if let Some(near) = near.filter(|near| client_keys::KEYS.iter().any(|(key, ..)| key == near)) {
                return Err(format!("unknown key `{}`; did you mean `{near}`?", suggestions::shortened(name)));
            }
        }
        let checked = |scope| {
            kafka_configs::find(scope, name).and_then(|key| key.accepts(&value)).map_err(sentence)?;
            check_value(scope, name, &value.to_string()).map_err(|why| format!("{name}: {why}"))?;
            Ok::<_, String>(value.clone())
        };
        if is_in(ConfigScope::Topic) {
            self.topics.insert(name.to_owned(), checked(ConfigScope::Topic)?);
        }
        if is_in(ConfigScope::Broker) || !is_in(ConfigScope::Topic) {
            self.nodes.insert(name.to_owned(), checked(ConfigScope::Broker)?);
        }
        Ok(())
    }

    /// Adds the replication of the topics that a Compose project creates. A hunt ignores it, as that of the brokers.
    pub fn add_topics(&mut self, topics: &[CreatedTopic]) {
        self.created = topics.to_vec();
        if self.laptops.is_some() {
            self.created.iter_mut().for_each(CreatedTopic::ignore_replication);
        }
    }

    fn set_version(&mut self, version: KafkaVersion) {
        self.nodes.insert(KafkaVersion::KEY.to_owned(), version.to_string().as_str().into());
    }

    /// The version of the user's cluster. `None` if neither a file nor `--set` describes such a cluster.
    pub fn version(&self) -> Option<KafkaVersion> {
        self.nodes.get(KafkaVersion::KEY)?.to_string().parse().ok()
    }

    /// Adapts the settings to the broker that runs them: this release of Apache Kafka, or else our broker.
    ///
    /// # Errors
    /// A sentence for each setting on which only Apache Kafka acts.
    pub fn choose_broker(&mut self, apache_release: Option<&str>) -> Result<(), Vec<String>> {
        if let Some(release) = apache_release {
            if self.version() == Some(KafkaVersion::Unknown) {
                self.set_version(KafkaVersion::at_start_of(release).unwrap_or(KafkaVersion::Unknown));
            }
            return Ok(());
        }

        let refused = self.nodes.iter().filter(|(name, value)| effect(name, &value.to_string()) == Effect::NeedsApache);
        let sentence = |key: &KafkaKey| {
            format!("our broker does not simulate {}; add --kafka VERSION, or {}", key.name, set_default(key))
        };
        let sentences: Vec<String> = refused.filter_map(|(name, _)| known(name)).map(sentence).collect();
        if sentences.is_empty() { Ok(()) } else { Err(sentences) }
    }

    /// Adds the keys of a cluster's files that have an effect and no value yet. Each file comes with its name.
    /// Returns lines that name the keys by their effect. The values of other keys may be passwords, so they are neither
    /// printed nor stored.
    ///
    /// # Errors
    /// A file cannot be read, or has a setting that could change a verdict and cannot be simulated.
    pub fn add_files(&mut self, files: &[(&str, &[u8])]) -> Result<Vec<String>, String> {
        let mut found = super::broker_configs::read_all(files, check_is_for_nodes)?;
        self.layout = std::mem::take(&mut found.layout);
        found.notes.splice(..0, self.layout.note());
        for (key, replicas) in &self.layout.internal_replicas {
            self.nodes.entry((*key).to_owned()).or_insert(ConfigValue::Integer((*replicas).into()));
        }
        self.requirements.extend(std::mem::take(&mut found.requirements));
        if !found.has_nodes() {
            let text = "No file has the settings of your brokers, so the scenario decides them. Add a broker's file \
                with another --config.";
            self.requirements.add(Unverified::BrokerSettings.because(text));
            self.notes.extend(found.listed_notes);
            return Ok(found.notes);
        }
        if let Some(laptops) = self.laptops {
            found.ignore_replication(laptops);
            let stated = found.listed();
            let mut defaults = replication::defaults(self.replicas(stated.get(FACTOR).cloned()));
            defaults.retain(|key, _| !stated.contains_key(key) && !self.nodes.contains_key(key));
            self.nodes.extend(defaults);
        }
        let is_open = |key: &KafkaKey| can_matter(key) && !self.nodes.contains_key(key.name);
        let merged = found.merged(&is_open)?;
        let properties = merged.shown;
        let unresolved: Vec<_> = properties
            .keys()
            .filter(|name| known(name).is_some_and(is_open))
            .filter(|name| ["${", "{{"].iter().any(|start| properties[*name].contains(start)))
            .collect();
        if let Some(first) = unresolved.first() {
            return Err(format!(
                "unresolved variables in {}; give each value, as in --set {first}=VALUE",
                suggestions::list(&unresolved)
            ));
        }

        self.has_file = true;
        if !self.nodes.contains_key(KafkaVersion::KEY) {
            self.set_version(found.version());
        }

        let mut by_outcome: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut refusals = Vec::new();
        for (name, text) in &properties {
            self.file_keys.push(name.clone());
            let shown =
                suggestions::shortened(if known(name).is_some() { name } else { broker_node::shown_key(name, text) });
            let outcome = match effect(name, text) {
                _ if name != KafkaVersion::KEY && self.nodes.contains_key(name) => "replaced by --set or --compare",
                Effect::Simulated | Effect::NeedsApache => {
                    let value = ConfigValue::typed(text);
                    kafka_configs::find(ConfigScope::Broker, name)
                        .and_then(|key| key.accepts(&value))
                        .map_err(sentence)?;
                    self.nodes.insert(name.clone(), value);
                    "applied"
                }
                Effect::Harmless => "harmless",
                Effect::Ignored => {
                    self.notes.extend(likely_mistake(&shown));
                    "ignored, as by Kafka 4"
                }
                Effect::Refused(why) => {
                    refusals.push(why);
                    continue;
                }
            };
            by_outcome.entry(outcome).or_default().push(shown);
        }
        if !refusals.is_empty() {
            return Err(refusals.join(". "));
        }

        self.unknown = merged.unknown;
        self.nodes.extend(merged.assumed.into_iter().map(|(name, text)| (name, ConfigValue::typed(&text))));
        // The stored scenario shows the value that matters most, and the swarm's settings are never empty.
        self.nodes.entry("min.insync.replicas".to_owned()).or_insert(ConfigValue::Integer(1));
        found.listed_notes.sort();
        found.listed_notes.dedup();
        found.notes.extend(found.listed_notes.iter().map(|note| note.text.clone()));
        self.notes.extend(found.listed_notes);
        Ok(found
            .notes
            .into_iter()
            .chain(by_outcome.iter().map(|(outcome, keys)| format!("{outcome}: {}", keys.join(", "))))
            .collect())
    }

    /// Lets the verdict of a run name where it differs from the file.
    pub fn describe(&self, given: &mut Given) {
        given.described =
            self.has_file.then(|| self.nodes.iter().map(|(key, value)| (key.clone(), value.to_string())).collect());
        given.notes.clone_from(&self.notes);
        given.requirements.clone_from(&self.requirements);
        given.unknown.clone_from(&self.unknown);
    }

    pub fn file_keys(&self) -> &[String] {
        &self.file_keys
    }

    /// The settings of brokers, if they come from a file and nothing else is changed. The swarm draws around those.
    pub fn kept_by_swarm(&self) -> Option<&Config> {
        let mut others = self.topics.keys().chain(self.clients.keys());
        (self.has_file && self.sizes.is_empty() && !self.has_topics() && others.all(|key| self.nodes.contains_key(key)))
            .then_some(&self.nodes)
    }

    /// Whether a key of clients was set.
    pub fn has_client_keys(&self) -> bool {
        !self.clients.is_empty()
    }

    /// Changes the workloads, and returns the effects that the user may not expect.
    pub fn apply_to_clients(&self, scenario: &mut Scenario) -> Result<Vec<SetEffect>, String> {
        if !self.sizes.is_empty() {
            client_settings::read_again(&scenario.to_toml())?;
        }
        client_settings::apply(&self.clients, scenario).or_else(|why| {
            // Brokers have `request.timeout.ms` too, and take any value.
            let are_of_nodes = self.clients.keys().all(|key| self.nodes.contains_key(key));
            let clause = format!("{why}; only the nodes get this value");
            let effect = |key: &String| SetEffect::NotSimulated { key: key.clone(), clause: clause.clone() };
            if are_of_nodes { Ok(self.clients.keys().map(effect).collect()) } else { Err(why) }
        })
    }

    /// Gives Kafka's single replica and partition to the topics that leave their size to the cluster. A topic keeps
    /// the partitions that a step names.
    fn use_default_sizes(&self, scenario: &mut Scenario) {
        if !self.nodes.contains_key(FACTOR) {
            let topics = scenario.all_topics_mut().filter(|topic| topic.omitted.replication_factor);
            topics.for_each(|topic| topic.limit_replicas(1));
        }
        if !self.nodes.contains_key("num.partitions") {
            let mut smaller = scenario.clone();
            smaller.topics.iter_mut().filter(|topic| topic.omitted.partitions).for_each(|topic| topic.partitions = 1);
            if client_settings::read_again(&smaller.to_toml()).is_ok() {
                scenario.topics = smaller.topics;
            }
        }
    }

    /// The user did not choose the topics of a built-in scenario, so they must not be safer than the user's settings.
    fn replace_topic_settings(&self, scenario: &mut Scenario) {
        let replicas = stated_replicas(&self.nodes).or(self.has_file.then_some(1));
        for topic in scenario.all_topics_mut() {
            topic.limit_replicas(replicas.unwrap_or(u32::MAX));
            if self.has_file {
                topic.inherit_durability();
            }
        }
    }

    /// Changes the scenario, and returns the effects that the user may not expect.
    ///
    /// # Errors
    /// Why the scenario cannot run with these settings, and the remedy.
    pub fn apply(&self, scenario: &mut Scenario, is_built_in: bool) -> Result<Vec<SetEffect>, String> {
        let original = scenario.clone();
        if is_built_in {
            self.replace_topic_settings(scenario);
        }
        self.created.iter().for_each(|topic| topic.replicate(scenario, is_built_in));
        self.layout.add_topics_to(scenario);
        let lines = self.change(scenario);
        let differences = self.layout.requirements(scenario);
        scenario.cluster.given.requirements.extend(differences);

        if self.has_file && original.cluster.has_store() && !scenario.cluster.has_store() {
            let remedy = "try --set remote.log.storage.system.enable=true";
            return Err(format!("the scenario needs tiered storage, which your cluster does not enable; {remedy}"));
        }
        if scenario.all_topics().next().is_none()
            && let Some(name) = self.topics.keys().find(|name| !self.nodes.contains_key(*name))
        {
            return Err(format!("--set {name} would have no effect, because the scenario has no `[[topic]]`; add one"));
        }

        let topics = original.all_topics().zip(scenario.all_topics());
        let mut reduced = topics.filter(|(before, after)| after.replication_factor < before.replication_factor);
        let is_valid = |scenario: &Scenario| client_settings::read_again(&scenario.to_toml()).is_ok();
        if self.sizes.is_empty()
            && let Some((before, after)) = reduced.next()
            && !is_valid(scenario)
            && is_valid(&original)
        {
            return Err(format!(
                "the scenario needs more replicas of {}, but your {FACTOR} is {}; if your topics have more, add \
                 --set {FACTOR}={}",
                after.name, after.replication_factor, before.replication_factor
            ));
        }
        Ok(lines)
    }

    fn change(&self, scenario: &mut Scenario) -> Vec<SetEffect> {
        let resized = self.sizes.iter().filter_map(|size| size.apply(scenario));
        let mut lines: Vec<SetEffect> = resized.map(SetEffect::AsInKafka).collect();
        self.describe(&mut scenario.cluster.given);
        if self.laptops.is_some() {
            let cluster = &mut scenario.cluster;
            let replicas = self.replicas(cluster.config.get(FACTOR).map(ToString::to_string));
            cluster.brokers = cluster.brokers.max(replicas.min(replication::REPLICAS));
            for (key, value) in replication::defaults(replicas) {
                cluster.config.entry(key).or_insert(value);
            }
        }
        if self.has_file {
            scenario.adopt_cluster(&self.nodes);
            self.use_default_sizes(scenario);
        } else {
            scenario.cluster.configure(&self.nodes);
        }

        // As in Kafka, a topic's own value overrides that of the cluster's files.
        let is_given = |name: &str| !self.has_file && self.nodes.contains_key(name);
        let cluster = scenario.cluster.clone();
        let unused = scenario.all_topics_mut().flat_map(|topic| topic.take_defaults(&cluster));
        lines.extend(unused.filter(|(key, _)| is_given(key)).map(|(_, line)| line));
        for topic in scenario.all_topics_mut() {
            topic.config.extend(self.topics.clone());
            for key in config_keys(ConfigScope::Topic).filter(|key| !self.topics.contains_key(key.name)) {
                if let Some(value) = topic.config.get(key.name)
                    && key.broker_keys.split(',').any(is_given)
                {
                    let (topic, key) = (&topic.name, key.name);
                    let clause = format!("topic {topic} keeps its own {key}={value}; change it with --set {key}=VALUE");
                    lines.push(SetEffect::AsInKafka(clause));
                }
            }
        }
        lines
    }
}

/// Points out an ignored key that its author probably expects to work.
fn likely_mistake(name: &str) -> Option<Note> {
    let hint = if is_for_set(name) {
        "It is a key of clients or topics.".to_owned()
    } else {
        let mut simulated = KafkaKey::all().iter().filter(|key| is_simulated(key));
        format!("Did you mean {}?", simulated.find(|key| strsim::damerau_levenshtein(key.name, name) <= 2)?.name)
    };
    Some(NoteKind::Remark.note(format!("A broker of Kafka 4 ignores your {name}, and so does this run. {hint}")))
}

/// Whether `--set` takes this key for clients or topics.
fn is_for_set(name: &str) -> bool {
    client_keys::KEYS.iter().any(|(key, ..)| *key == name)
        || config_keys(ConfigScope::Topic).any(|key| key.name == name)
}

/// Refuses the file of a client or a topic. Its own keys would be dropped, and those that brokers have too would go to the brokers.
fn check_is_for_nodes(properties: &BTreeMap<String, String>) -> Result<(), String> {
    const OF_NODES: [&str; 5] = ["node.id", "broker.id", "process.roles", "listeners", "log.dirs"];
    const OF_CLIENTS: [&str; 6] =
        ["bootstrap.servers", "client.id", "group.id", "transactional.id", "buffer.memory", "max.block.ms"];

    // In the file of a real node, Kafka ignores such keys as well.
    if OF_NODES.iter().any(|key| properties.contains_key(*key)) {
        return Ok(());
    }
    let is_foreign = |name: &&str| {
        (is_for_set(name) || OF_CLIENTS.contains(name)) && KafkaKey::all().iter().all(|key| key.name != *name)
    };
    let foreign: Vec<&str> = properties.keys().map(String::as_str).filter(is_foreign).collect();
    if foreign.is_empty() {
        return Ok(());
    }

    let flag = |name: &&str| {
        format!(" --set {}", scenarios_program::shell::quote(&format!("{name}={}", properties[*name].trim())))
    };
    let flags: String = foreign.iter().filter(|name| is_for_set(name)).map(flag).collect();
    let remedy = if flags.is_empty() { "set clients in `[[workload]]`".to_owned() } else { format!("use{flags}") };
    Err(format!(
        "--config takes the settings of brokers, but this file has keys of clients or topics ({}); {remedy}",
        foreign.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scenarios_own_values_are_replaced() {
        let text = "name = 't'\ncluster.config.num.partitions = 4\n[[topic]]\nname = 'a'\n\
                    config = { flush.messages = 1, min.insync.replicas = 3 }";
        let (mut scenario, mut overrides) = (text.parse::<Scenario>().unwrap(), Overrides::default());
        overrides.set("min.insync.replicas = 1").unwrap();
        overrides.add_files(&[("", b"min.insync.replicas=2\nlog.flush.interval.messages=9")]).unwrap();
        overrides.apply(&mut scenario, false).unwrap();
        assert!(!scenario.cluster.config.contains_key("num.partitions"));
        assert_eq!((scenario.topics[0].partitions, scenario.topics[0].replication_factor), (1, 1));
        for config in [&scenario.cluster.config, &scenario.topics[0].config] {
            assert_eq!(config["min.insync.replicas"], ConfigValue::Integer(1));
        }
    }

    #[test]
    fn a_hunt_has_three_replicas_and_a_minimum_of_two_unless_the_user_states_others() {
        let laptop = "default.replication.factor=1\nmin.insync.replicas=1\noffsets.topic.replication.factor=1";
        for (laptops, files, set, expected) in [
            (0, &[][..], None, (3, "2", 3)),
            (0, &["node.id=1"], None, (3, "2", 3)),
            (1, &[laptop], None, (3, "2", 3)),
            (0, &[laptop], None, (1, "1", 1)),
            (1, &[laptop, "min.insync.replicas=1"], None, (3, "1", 3)),
            (1, &[laptop], Some("min.insync.replicas=3"), (3, "3", 3)),
            (1, &[laptop], Some("replication.factor=1"), (1, "1", 1)),
        ] {
            let mut scenario: Scenario = "name = 't'\ntopic = [{ name = 'a' }]".parse().unwrap();
            scenario.cluster.brokers = 1;
            scenario.topics[0].replication_factor = 1;
            let mut overrides = Overrides::for_hunt(laptops);
            set.iter().for_each(|assignment| overrides.set(assignment).unwrap());
            if !files.is_empty() {
                overrides.add_files(&Vec::from_iter(files.iter().map(|text| ("", text.as_bytes())))).unwrap();
            }
            overrides.apply(&mut scenario, false).unwrap();

            let Scenario { cluster, topics, .. } = scenario;
            let minimum = cluster.config["min.insync.replicas"].to_string();
            let found = (topics[0].replication_factor, minimum.as_str(), cluster.offsets_replicas());
            assert_eq!(found, expected, "{files:?} {set:?}");
            assert_eq!(cluster.config[FACTOR], ConfigValue::Integer(expected.0.into()));
        }
    }

    #[test]
    fn a_wrong_setting_names_its_cause() {
        for (assignment, cause) in [
            ("min.insync.replicas", "KEY=VALUE"),
            ("min.insync.replica=2", "did you mean"),
            ("min.insync.replicas=0", "at least 1"),
            ("node.id=3", "automatically"),
            ("acks", "KEY=VALUE"),
            ("buffer.memory=1", "client setting that is not supported"),
            ("controllers=10", "from 0 to 9"),
            ("authorizer.class.name=x", "not supported"),
        ] {
            let error = Overrides::default().set(assignment).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
        for (text, cause) in [
            ("", "none of"),
            ("a\0", "UTF-16"),
            ("\u{feff}num.partitions=x", "number"),
            ("num.partitions=${env:N}", "--set"),
        ] {
            let error = Overrides::default().add_files(&[("", text.as_bytes())]).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
