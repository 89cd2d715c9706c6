//! Reads the file of `--compose`, without Docker. Its errors quote no value, because a value can be a password.

mod cluster;
mod secrets;
mod service;
#[cfg(test)]
mod tests;
mod values;
mod variables;

pub use secrets::learn_env_file;

use super::application::Compose;
use super::system::{host_name, starting_order};
use crate::services::member::{Member, Role};
use broker_types::lean::LeanSet;
use cluster::Part;
use reports::Assumption;
use reports::AssumptionKind::{Ignored, Setting};
use reports::text::list;
use scenarios_file::MAX_INSTANCES;
use scenarios_program::secrets::{learn, learn_settings};
use serde_json::Value;
use service::Condition;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use values::{is_true, items, pairs, text, texts};
use variables::Variables;

/// Reads a file of the project, from this machine or from a bundle.
pub type Reader<'a> = &'a dyn Fn(&Path) -> io::Result<Vec<u8>>;

struct Service {
    name: String,
    /// With all its variables in `environment`.
    keys: Value,
    part: Part,
}

struct Project<'a> {
    name: String,
    folder: PathBuf,
    document: Value,
    variables: Variables,
    read: Reader<'a>,
    result: Compose,
}

/// Returns the hosts of the `selected` services and of their dependencies, or of all services. `path` is absolute.
///
/// # Errors
/// What is wrong with the file, and the remedy.
pub fn read_compose(
    path: &Path,
    selected: &[String],
    environment: Vec<(String, String)>,
    read: Reader<'_>,
) -> Result<(Vec<Member>, Compose), String> {
    let mut project = Project::open(path, environment, read)?;
    let services = project.services()?;
    let brokers: Vec<&Service> = services.iter().filter(|service| service.part == Part::Broker).collect();
    if brokers.is_empty() {
        return Err("no service is a Kafka broker; add one, such as `kafka: { image: apache/kafka }`".to_owned());
    }

    let chosen = project.choose(&services, selected)?;
    let members = project.members(&chosen, &services, &cluster::addresses(&brokers))?;
    project.check_volumes(&chosen)?;
    project.note_cluster(&services, &chosen);
    project.result.cluster = cluster::as_config(&brokers);
    Ok((members, project.result))
}

impl<'a> Project<'a> {
    fn open(path: &Path, environment: Vec<(String, String)>, read: Reader<'a>) -> Result<Self, String> {
        let bytes = read(path).map_err(|error| error.to_string())?;
        learn_settings("the Compose file", &String::from_utf8_lossy(&bytes));
        let mut project = Project {
            name: String::new(),
            folder: path.parent().unwrap_or(path).to_owned(),
            document: scenarios_file::compose::document(&bytes)?,
            variables: Variables { values: environment.into_iter().collect(), ..Variables::default() },
            read,
            result: Compose::default(),
        };
        let of_shell = project.variables.values.clone();
        let of_file = project.read_variables(".env", false)?;
        project.variables.values.extend(of_file.into_iter().chain(of_shell));
        if !project.document["include"].is_null() {
            return Err("`include` is not supported; use the output of `docker compose config`".to_owned());
        }
        project.variables.fill(&mut project.document)?;
        project.learn_secrets();

        let name = project.variables.values.get("COMPOSE_PROJECT_NAME").cloned().or(text(&project.document["name"]));
        project.name = name.unwrap_or(project.folder.file_name().unwrap_or_default().to_string_lossy().into());
        project.name.retain(|char| char.is_ascii_alphanumeric() || "-_".contains(char));
        project.name = project.name.trim_start_matches(['-', '_']).to_ascii_lowercase();

        let unset = Vec::from_iter(project.variables.unset.iter().cloned());
        if !unset.is_empty() {
            project
                .assume(Setting.minor(format!("The Compose file uses variables that are not set: {}.", list(&unset))));
        }
        // Compose merges such a file into the project, so the first file alone describes another system.
        let mut overrides = ["yaml", "yml"].map(|ending| path.with_extension(format!("override.{ending}"))).into_iter();
        if let Some(other) = overrides.find(|other| read(other).is_ok()) {
            let name = other.file_name().unwrap_or_default().display();
            return Err(format!("{name} overrides this file; pass the output of `docker compose config`"));
        }
        Ok(project)
    }

    fn assume(&mut self, assumption: Assumption) {
        self.result.assumptions.push(assumption);
    }

    fn read_variables(&mut self, file: &str, is_required: bool) -> Result<Vec<(String, String)>, String> {
        match (self.read)(&super::beside(&self.folder, file)) {
            // A virtualenv is often called `.env`.
            Err(error) if !is_required && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidInput) => {
                Ok(Vec::new())
            }
            Err(error) => Err(format!("{file}: {error}")),
            Ok(bytes) => {
                self.result.files.push(file.into());
                let text = user_text::decode(&bytes).map_err(|why| format!("{file}: {why}"))?;
                let variables = self.variables.read_file(&text).map_err(|why| format!("{file}: {why}"))?;
                variables.iter().for_each(|(name, value)| learn(name, value));
                Ok(variables)
            }
        }
    }

    /// Moves the variables of `env_file` into `environment`.
    fn merge_variables(&mut self, keys: &mut Value) -> Result<(), String> {
        let mut all = Vec::new();
        for entry in items(&keys["env_file"]) {
            let is_required = entry["required"].is_null() || is_true(&entry["required"]);
            let file = text(entry).or(text(&entry["path"])).unwrap_or_default();
            all.extend(self.read_variables(&file, is_required)?);
        }
        for (name, value) in pairs(&keys["environment"]) {
            all.extend(value.or_else(|| self.variables.values.get(&name).cloned()).map(|value| (name, value)));
        }
        if let Some(keys) = keys.as_object_mut() {
            keys.remove("env_file");
            keys.insert("environment".to_owned(), Value::from_iter(all));
        }
        Ok(())
    }

    fn services(&mut self) -> Result<Vec<Service>, String> {
        let mut all = Vec::new();
        for (name, mut keys) in self.document["services"].as_object().cloned().unwrap_or_default() {
            // A missing file matters only if its service runs.
            let is_broker = self.merge_variables(&mut keys).is_err() && cluster::part_of(&keys) == Part::Broker;
            if is_broker || !keys["extends"].is_null() {
                let checked = service::check(&keys).and_then(|()| self.merge_variables(&mut keys));
                checked.map_err(|why| format!("service `{name}`: {why}"))?;
            }
            all.push(Service { part: cluster::part_of(&keys), name, keys });
        }
        Ok(all)
    }

    fn choose<'s>(&self, services: &'s [Service], selected: &[String]) -> Result<Vec<&'s Service>, String> {
        let find = |name: &str| {
            let known = || services.iter().map(|service| service.name.as_str()).collect::<Vec<_>>().join(", ");
            let found = services.iter().find(|service| service.name == name);
            found.ok_or_else(|| format!("unknown service `{name}`; expected one of {}", known()))
        };
        let profiles = self.variables.values.get("COMPOSE_PROFILES").map_or("", String::as_str);
        let is_enabled = |service: &&Service| {
            let own = texts(&service.keys["profiles"]);
            let is_active = |active: &str| active == "*" || own.iter().any(|profile| profile == active);
            service.part == Part::Application && (own.is_empty() || profiles.split(',').any(is_active))
        };
        let mut open: Vec<&Service> = match selected {
            [] => services.iter().filter(is_enabled).collect(),
            names => names.iter().map(|name| find(name)).collect::<Result<_, _>>()?,
        };
        open.retain(|service| ![Part::Broker, Part::ZooKeeper].contains(&service.part));

        let mut names = LeanSet::new();
        while let Some(service) = open.pop() {
            if names.insert(&service.name) {
                for (name, _) in service::dependencies(&service.keys) {
                    let other =
                        find(&name).map_err(|why| format!("service `{}`: `depends_on`: {why}", service.name))?;
                    open.extend((other.part == Part::Application).then_some(other));
                }
            }
        }
        if names.is_empty() {
            return Err("it has no service to run besides Kafka; add your application to it".to_owned());
        }
        Ok(services.iter().filter(|service| names.contains(&service.name)).collect())
    }

    fn members(
        &mut self,
        chosen: &[&Service],
        all: &[Service],
        brokers: &[(String, u16)],
    ) -> Result<Vec<Member>, String> {
        let named = |service: &Service, why: String| format!("service `{}`: {why}; {LEAVE_OUT}", service.name);
        let count_of = |service: &&Service| service::replicas(&service.keys).map_err(|why| named(service, why));
        let counts = chosen.iter().map(count_of).collect::<Result<Vec<_>, _>>()?;
        let total: u64 = counts.iter().copied().map(u64::from).sum();
        if !(1..=MAX_INSTANCES.into()).contains(&total) {
            return Err(format!(
                "it has {total} containers, and a run takes 1 to {MAX_INSTANCES}; select some with --service"
            ));
        }

        let waits: Vec<_> = chosen.iter().flat_map(|service| service::dependencies(&service.keys)).collect();
        let hosts = chosen.iter().zip(&counts).flat_map(|(service, count)| (0..*count).map(|_| &service.name));
        let mut members = Vec::new();
        let mut ignored = Vec::new();
        for (service, count) in chosen.iter().zip(&counts) {
            if !service.keys["env_file"].is_null() {
                self.merge_variables(&mut service.keys.clone()).map_err(|why| named(service, why))?;
            }
            let is_awaited = |condition| waits.contains(&(service.name.clone(), condition));
            let own: Vec<String> = service::dependencies(&service.keys).into_iter().map(|(name, _)| name).collect();
            let mut first = self.member(service, is_awaited(Condition::Healthy)).map_err(|why| named(service, why))?;
            first.name = host_name(&service.name);
            first.role = if is_awaited(Condition::Completed) { Role::Once } else { Role::Service };
            first.after = hosts.clone().enumerate().filter(|(_, name)| own.contains(name)).map(|(at, _)| at).collect();
            first.brokers = brokers.to_vec();
            if let Some(container) = &mut first.container {
                let is_of_kafka = |other: &Service| other.part != Part::Application && own.contains(&other.name);
                container.needs_kafka = all.iter().any(is_of_kafka) || cluster::is_named_by(&service.keys, brokers);
            }
            members.extend(first.instances(*count));

            let keys = self.ignored_keys(&service.keys, is_awaited(Condition::Healthy));
            ignored.extend((!keys.is_empty()).then(|| format!("{} of {}", list(&keys), service.name)));
        }
        if !ignored.is_empty() {
            self.assume(Ignored.minor(format!("These keys of the Compose file are ignored: {}.", ignored.join("; "))));
        }

        members.iter_mut().for_each(|member| member.folder = Some(self.folder.clone()));
        let mut names = LeanSet::new();
        if let Some(twice) = members.iter().find(|member| !names.insert(&member.name)) {
            return Err(format!("two services would both run on the host `{}`; rename one", twice.name));
        }
        starting_order(&members).map_err(|circle| format!("`depends_on` {circle}")).map(|_| members)
    }

    /// Each host has a disk of its own, so no container sees what another one writes.
    fn check_volumes(&mut self, chosen: &[&Service]) -> Result<(), String> {
        let of_service = |service: &&'_ Service| {
            let copies = 0..service::replicas(&service.keys).unwrap_or(1);
            let mounts =
                copies.flat_map(|copy| service::mounts(&service.keys).into_iter().map(move |mount| (copy, mount)));
            mounts.map(|(copy, mount)| (service.name.clone(), copy, mount)).collect::<Vec<_>>()
        };
        let all: Vec<_> = chosen.iter().flat_map(of_service).filter(|(.., mount)| !mount.source.is_empty()).collect();
        let mut shared = LeanSet::new();
        for (name, copy, mount) in all.iter().filter(|(.., mount)| !mount.is_read_only) {
            match all.iter().find(|other| other.2.source == mount.source && (&other.0, other.1) != (name, *copy)) {
                Some(_) if mount.is_bind => drop(shared.insert(mount.source.clone())),
                Some((other, ..)) => {
                    let other = if other == name { "its replicas" } else { other };
                    let volume = &mount.source;
                    return Err(format!(
                        "service `{name}`: it shares the volume `{volume}` with {other}, but each container has \
                         its own disk; give each a volume, or select one service with --service"
                    ));
                }
                None => {}
            }
        }
        if !shared.is_empty() {
            let paths = list(&Vec::from_iter(shared));
            self.assume(
                Setting.minor(format!("Several containers mount {paths}, but each sees only its own changes.")),
            );
        }
        Ok(())
    }

    /// Takes the topics of the services that the cluster replaces, and names the other services that do not run.
    fn note_cluster(&mut self, services: &[Service], chosen: &[&Service]) {
        let mut left_out = Vec::new();
        for service in services.iter().filter(|service| chosen.iter().all(|other| other.name != service.name)) {
            let Service { name, keys, part } = service;
            let topics = if [Part::Broker, Part::Job].contains(part) { cluster::topics(keys) } else { Vec::new() };
            let names: Vec<String> = topics.iter().map(|(name, _)| name.clone()).collect();
            match part {
                Part::Job if names.is_empty() => self.assume(Ignored.decisive(format!(
                    "The service {name} runs Kafka's tools, and is left out. If it creates topics, \
                     pass them with --topic."
                ))),
                Part::Job => self.assume(Ignored.minor(format!(
                    "The service {name} runs Kafka's tools, and is left out. The run creates its topics: {}.",
                    list(&names)
                ))),
                Part::Broker if cluster::has_security(service) => self.assume(Setting.decisive(format!(
                    "The service {name} has a listener with TLS or SASL. Only --tls and --user give the cluster those."
                ))),
                Part::Broker | Part::ZooKeeper => {}
                Part::Console | Part::Application => left_out.push(name.clone()),
            }
            self.result.topics.extend(topics);
        }
        if !left_out.is_empty() {
            self.assume(Ignored.minor(format!("These services of the Compose file do not run: {}.", list(&left_out))));
        }
    }
}

const LEAVE_OUT: &str = "--service can select the other services";
