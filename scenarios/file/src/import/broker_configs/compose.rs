//! The settings of the brokers in a Compose project.

use super::compose_roles::{ServiceRole, service_roles};
use super::images::{Image, Maker, Variable};
use super::{Found, Node, compose_gaps, suggestions};
use crate::import::compose::Project;
use broker_node::KafkaKey;
use reports::NoteKind::{Detail, Remark};

pub(super) fn read(project: &Project) -> Result<Found, String> {
    let mut found = Found { may_be_empty: true, ..Found::default() };
    for (name, role) in service_roles(project) {
        let ServiceRole::Broker(broker) = role else { continue };
        if !broker.is_kafka {
            continue;
        }

        let service = &project.services[name];
        let image = Image::of(service);
        let variables = image.variables(service);
        let gap = compose_gaps::gap(service, &image);
        let mut properties = image.defaults(!variables.is_empty() || gap.is_some());
        for Variable { name, key, value, is_read } in variables {
            if is_read {
                properties.insert(key, value);
            } else if let Some(key) = KafkaKey::all().iter().find(|known| known.name == key) {
                let prefix = if image.maker == Maker::Bitnami { "KAFKA_CFG_" } else { "KAFKA_" };
                let text =
                    format!("Your image ignores {name}, and so does this run. Its prefix for settings is {prefix}.");
                found.listed_notes.push(if crate::is_simulated(key) { Remark } else { Detail }.note(text));
            }
        }
        found.nodes.push(Node { version: image.version, gap, ..Node::new(suggestions::shortened(name), properties) });
    }
    if found.nodes.is_empty() {
        return Err("no service of this Compose file has the KAFKA_* variables of a broker".to_owned());
    }

    let names = suggestions::list(found.nodes.iter().map(|node| &node.name));
    found.notes.insert(0, format!("read the variables of {names}; the scenario decides the number of nodes"));
    Ok(found)
}
