//! Decides which services of a project run as containers, and which jobs create topics.

use super::network::mentions;
use crate::error::SystemError;
use broker_types::lean::LeanSet;
use scenarios_file::ServiceRole;
use scenarios_file::compose::{Project, Service};
use std::collections::BTreeMap;

const ZOOKEEPER_PORT: u16 = 2181;

/// What the user has asked for.
#[derive(Clone, Copy, Default)]
pub struct Choice<'a> {
    /// `--service`. Empty for all services.
    pub selected: &'a [String],
    /// `--without`
    pub left_out: &'a [String],
}

pub(super) struct Selection<'a> {
    /// The services that run as containers.
    pub(super) running: LeanSet<&'a str>,
    /// The jobs whose topics the cluster gets, each with whether Compose would start it for these services.
    pub(super) jobs: Vec<(&'a str, bool)>,
}

type Roles<'a> = BTreeMap<&'a str, ServiceRole>;

/// Whether a service uses ZooKeeper itself. Many files let a service wait for it only because they wait for Kafka.
fn needs_zookeeper(project: &Project, roles: &Roles<'_>, service: &Service, zookeeper: &str) -> bool {
    let is_broker = |name: &String| matches!(roles.get(name.as_str()), Some(ServiceRole::Broker(_)));
    let waits_only_for_it = service.depends_on.contains_key(zookeeper) && !service.depends_on.keys().any(is_broker);
    let names = project.services[zookeeper].all_names(zookeeper);
    waits_only_for_it || names.iter().any(|name| mentions(service, name, ZOOKEEPER_PORT))
}

pub(super) fn select<'a>(
    project: &'a Project,
    roles: &Roles<'a>,
    choice: Choice<'_>,
) -> Result<Selection<'a>, SystemError> {
    let Choice { selected, left_out } = choice;
    for name in selected.iter().chain(left_out) {
        match roles.get(name.as_str()) {
            None => {
                let known = roles.keys().map(ToString::to_string).collect();
                return Err(SystemError::UnknownChoice { service: name.clone(), known });
            }
            Some(ServiceRole::Broker(_)) if left_out.contains(name) => {
                return Err(SystemError::BrokerLeftOut { service: name.clone() });
            }
            Some(_) if selected.contains(name) && left_out.contains(name) => {
                return Err(SystemError::SelectedAndLeftOut { service: name.clone() });
            }
            Some(_) => {}
        }
    }

    let is_named = |names: &[String], name: &str| names.iter().any(|named| named == name);
    let is_wanted = |name: &&str| match roles[name] {
        ServiceRole::Broker(_) => false,
        ServiceRole::Application | ServiceRole::Job if selected.is_empty() => true,
        _ => is_named(selected, name),
    };
    let mut open: Vec<&str> = roles.keys().copied().filter(is_wanted).collect();
    let mut started = LeanSet::new();
    while let Some(name) = open.pop() {
        if is_named(left_out, name) || !started.insert(name) {
            continue;
        }
        let service = &project.services[name];
        let is_job = matches!(roles[name], ServiceRole::Job);
        let is_needed = |other: &&str| match roles[other] {
            ServiceRole::Broker(_) => false,
            ServiceRole::ZooKeeper => !is_job && needs_zookeeper(project, roles, service, other),
            _ => service.depends_on.contains_key(*other),
        };
        open.extend(roles.keys().copied().filter(is_needed));
    }

    // A job that the user selects runs from its image.
    let is_replaced = |name: &str| matches!(roles[name], ServiceRole::Job) && !is_named(selected, name);
    let jobs = roles.keys().copied().filter(|name| is_replaced(name) && !is_named(left_out, name));
    let jobs = jobs.map(|name| (name, started.contains(name))).collect();
    started.retain(|name| !is_replaced(name) && project.services[*name].replicas() > 0);
    Ok(Selection { running: started, jobs })
}
