//! Reads the file of `--system`. Its errors quote no line, because a line can have a password.

use crate::error::{AddressError, Cycle, ServiceError, SystemError};
use crate::limits::{MAX_ADDRESSES, MAX_NAME};
use crate::services::container::Container;
use crate::services::member::{Member, Role, in_shell};
use crate::services::mount::{Kind, Mount};
use broker_types::lean::{LeanMap, LeanSet};
use scenarios_file::MAX_INSTANCES;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::Path;
use toml::{Spanned, Value};

const MAX_BYTES: u64 = 1 << 20;
/// The world has hosts with these names, or with a number after them.
const RESERVED: [&str; 7] = ["admin", "application", "broker", "check", "clients", "controller", "localhost"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File<Kafka> {
    #[serde(default)]
    service: LeanMap<Spanned<String>, Service>,
    check: Option<Check>,
    kafka: Option<Kafka>,
    #[serde(default)]
    flags: toml::Table,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "the table [kafka]")]
struct Addresses {
    addresses: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as [service.db]")]
struct Service {
    command: Option<Value>,
    image: Option<String>,
    setup: Option<String>,
    dump: Option<String>,
    port: Option<NonZeroU16>,
    instances: Option<NonZeroU32>,
    #[serde(default)]
    after: Vec<String>,
    #[serde(default)]
    once: bool,
    environment: Option<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "the table [check]")]
struct Check {
    command: String,
    environment: Option<Value>,
}

pub struct System {
    /// The hosts in the order of the file, and the check after them.
    pub members: Vec<Member>,
    /// The keys of the table `[flags]`, with their values as a command line has them.
    pub flags: Vec<(String, Vec<String>)>,
}

/// # Errors
/// What is wrong with the file.
pub fn read_system(path: &Path) -> Result<System, SystemError> {
    read(path, |text| Ok((parse(text)?, ()))).map(|(system, ())| system)
}

/// Reads a system whose services are the brokers and their dependencies. `K` has the keys of `[kafka]`.
pub(crate) fn read_brokers<K: serde::de::DeserializeOwned + Default>(path: &Path) -> Result<(System, K), SystemError> {
    // The simulation has no brokers of its own then.
    let reserved = Vec::from_iter(RESERVED.into_iter().filter(|name| !["broker", "controller"].contains(name)));
    read(path, |text| parse_with(text, &reserved).map(|(system, keys)| (system, Option::unwrap_or_default(keys))))
}

fn read<T>(path: &Path, parse: impl Fn(&str) -> Result<(System, T), SystemError>) -> Result<(System, T), SystemError> {
    let text = std::fs::File::open(path).and_then(|file| user_text::read_from(file, MAX_BYTES));
    let text = text.map_err(SystemError::Unreadable)?;

    // Its commands name files beside it.
    let folder = path.with_file_name(".").canonicalize().ok().filter(|_| path.is_file());
    let (mut system, rest) = parse(&text.replace("\r\n", "\n"))?;
    system.members.iter_mut().for_each(|member| member.folder.clone_from(&folder));
    Ok((system, rest))
}

fn parse(text: &str) -> Result<System, SystemError> {
    let (mut system, kafka) = parse_with::<Addresses>(text, &RESERVED)?;
    let addresses = kafka.map(|kafka| kafka.addresses).unwrap_or_default();
    if addresses.len() > MAX_ADDRESSES {
        return Err(SystemError::TooManyAddresses);
    }
    for (number, text) in (1..).zip(addresses) {
        let address = address(&text, &system.members).map_err(|cause| SystemError::Address {
            key: "kafka.addresses",
            number,
            cause,
        })?;
        system.members.iter_mut().for_each(|member| member.brokers.push(address.clone()));
    }
    Ok(system)
}

/// Also returns the table `[kafka]`. No service may have a `reserved` name.
fn parse_with<Kafka: DeserializeOwned>(text: &str, reserved: &[&str]) -> Result<(System, Option<Kafka>), SystemError> {
    let file: File<Kafka> = toml::from_str(text).map_err(|error| {
        let line =
            text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
        SystemError::Syntax { line, message: error.message().to_owned() }
    })?;
    let in_order: LeanMap<usize, _> =
        file.service.iter().map(|(name, service)| (name.span().start, (name.get_ref(), service))).collect();
    let services: Vec<(&String, &Service)> = in_order.into_values().collect();
    let hosts: u64 = services.iter().map(|(_, service)| u64::from(service.count())).sum();
    if !(1..=MAX_INSTANCES.into()).contains(&hosts) {
        return Err(SystemError::InstanceCount(hosts));
    }

    let mut members = Vec::new();
    for (name, service) in &services {
        let own = check_name(name, reserved).and_then(|()| service.members(name, &services));
        members.extend(own.map_err(|cause| SystemError::Service { service: (*name).clone(), cause })?);
    }
    if let Some(twice) = members
        .iter()
        .find(|one| members.iter().any(|other| other.service != one.service && other.is_called(&one.name)))
    {
        return Err(SystemError::NameClash(twice.name.clone()));
    }
    starting_order(&members).map_err(|cycle| SystemError::Order { key: "after", cycle })?;

    if let Some(Check { command, environment }) = file.check {
        let environment =
            line("command", &command).and_then(|_| variables(environment.as_ref())).map_err(SystemError::Check)?;
        members.push(Member { environment, ..Member::of_check(&command) });
    }

    let flags = file.flags.into_iter().map(|(key, value)| flag(key, value)).collect::<Result<_, _>>()?;
    Ok((System { members, flags }, file.kafka))
}

fn flag(key: String, value: Value) -> Result<(String, Vec<String>), SystemError> {
    let text = |value: Value| match value {
        Value::String(text) => Ok(text),
        Value::Datetime(date) => Ok(date.to_string()),
        Value::Integer(_) | Value::Boolean(_) => Ok(value.to_string()),
        _ => Err(SystemError::FlagValue(key.clone())),
    };
    let values = match value {
        Value::Array(values) => values.into_iter().map(text).collect::<Result<_, _>>()?,
        value => vec![text(value)?],
    };
    Ok((key, values))
}

pub(crate) fn host_and_port(text: &str) -> Result<(String, u16), AddressError> {
    let (host, port) = text.trim().split_once(':').ok_or(AddressError::Invalid)?;
    let host = host.to_ascii_lowercase();
    let port = port.parse::<NonZeroU16>().or(Err(AddressError::Invalid))?.get();
    if !(1..=253).contains(&host.len())
        || !host.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char))
    {
        return Err(AddressError::Invalid);
    }
    Ok((host, port))
}

/// The host and the port of a broker.
fn address(text: &str, members: &[Member]) -> Result<(String, u16), AddressError> {
    let (host, port) = host_and_port(text)?;
    let is_loopback = crate::processes::host_names::fixed_address(&host).is_some_and(|address| address.is_loopback());
    let has_it =
        |member: &&Member| member.name == host || member.is_called(&host) || is_loopback && member.port == Some(port);
    match members.iter().find(has_it) {
        Some(member) => Err(AddressError::OfService(member.name.clone())),
        None => Ok((host, port)),
    }
}

impl Service {
    fn count(&self) -> u32 {
        self.instances.map_or(1, NonZeroU32::get)
    }

    fn members(&self, name: &String, all: &[(&String, &Service)]) -> Result<Vec<Member>, ServiceError> {
        if let Some(unknown) = self.after.iter().find(|wanted| all.iter().all(|(name, _)| name != wanted)) {
            let known = all.iter().map(|(name, _)| (*name).clone()).collect();
            return Err(ServiceError::UnknownDependency { service: unknown.clone(), known });
        }
        let is_unique =
            |port: &NonZeroU16| all.iter().all(|(other, service)| *other == name || service.port != Some(*port));
        let command = self.command.as_ref().map(arguments).transpose()?;
        let container = self.image.as_deref().map(Container::of_image).transpose()?;
        if command.is_none() && container.is_none() {
            return Err(ServiceError::MissingCommand);
        }

        let of_hosts = all.iter().flat_map(|(name, service)| (0..service.count()).map(|_| *name));
        let first = Member {
            name: name.clone(),
            role: if self.once { Role::Once } else { Role::Service },
            command: command.clone().unwrap_or_default(),
            container: container.map(|container| Container {
                command,
                mounts: vec![Mount::new(crate::processes::environment::DATA, Kind::volume(None, true))],
                ..container
            }),
            published: Vec::from_iter(self.port.filter(is_unique).map(|port| (port.get(), port.get()))),
            setup: self.setup.as_ref().map(|text| line("setup", text)).transpose()?,
            dump: self.dump.as_ref().map(|text| line("dump", text).map(|_command| text.clone())).transpose()?,
            port: self.port.map(NonZeroU16::get),
            after: of_hosts.enumerate().filter(|(_, name)| self.after.contains(name)).map(|(index, _)| index).collect(),
            environment: variables(self.environment.as_ref())?,
            ..Member::default()
        };
        Ok(first.instances(self.count()))
    }
}

fn check_name(name: &str, reserved: &[&str]) -> Result<(), ServiceError> {
    let is_allowed = |char: char| char.is_ascii_lowercase() || char.is_ascii_digit() || "-_".contains(char);
    if !name.starts_with(char::is_alphabetic) || !name.chars().all(is_allowed) || name.len() > MAX_NAME {
        return Err(ServiceError::InvalidName);
    }
    match reserved.contains(&name.trim_end_matches(|char: char| char.is_ascii_digit() || char == '-')) {
        true => Err(ServiceError::ReservedName),
        false => Ok(()),
    }
}

/// A name for the host of a service of a Compose file, which allows more names than we do.
pub(crate) fn host_name(service: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() || char == '_' { char.to_ascii_lowercase() } else { '-' };
    let name: String = service.chars().map(plain).collect();
    if check_name(&name, &RESERVED).is_ok() { name } else { format!("service-{name:.32}") }
}

/// A line for a shell, or a list of arguments.
fn arguments(command: &Value) -> Result<Vec<String>, ServiceError> {
    let word = |word: &Value| word.as_str().filter(|word| !word.contains('\0')).map(str::to_owned);
    let words = command.as_array().filter(|words| !words.is_empty()).and_then(|words| words.iter().map(word).collect());
    match command {
        Value::String(text) => line("command", text),
        _ => words.ok_or(ServiceError::InvalidCommand),
    }
}

pub(crate) fn line(key: &'static str, text: &str) -> Result<Vec<String>, ServiceError> {
    if text.trim().is_empty() || text.contains('\0') {
        Err(ServiceError::InvalidLine { key })
    } else {
        Ok(in_shell(text))
    }
}

fn variables(given: Option<&Value>) -> Result<Vec<(String, String)>, ServiceError> {
    let table = given.map(|value| value.as_table().ok_or(ServiceError::InvalidEnvironment)).transpose()?;
    let variable = |(name, value): (&String, &Value)| match value {
        _ if name.is_empty() || name.contains(['=', '\0']) => Err(ServiceError::InvalidVariableName),
        _ if crate::processes::environment::is_ours(name) => Err(ServiceError::ReservedVariable(name.clone())),
        Value::String(text) if !text.contains('\0') => Ok((name.clone(), text.clone())),
        Value::Integer(_) | Value::Boolean(_) => Ok((name.clone(), value.to_string())),
        _ => Err(ServiceError::InvalidVariableValue(name.clone())),
    };
    table.into_iter().flatten().map(variable).collect()
}

/// The indexes of all members, each behind those that it waits for.
///
/// # Errors
/// Some members wait for each other.
pub(crate) fn starting_order(members: &[Member]) -> Result<Vec<usize>, Cycle> {
    let (mut order, mut left) = (Vec::new(), LeanSet::from_iter(0..members.len()));
    while let Some(first) = left.first() {
        let mut path = vec![*first];
        while let Some(next) = members[path[path.len() - 1]].after.iter().find(|index| left.contains(index)) {
            if let Some(start) = path.iter().position(|index| index == next) {
                let services = path[start..].iter().chain([next]).filter_map(|index| members[*index].service.clone());
                return Err(Cycle(services.collect()));
            }
            path.push(*next);
        }
        order.extend(path.last().and_then(|last| left.take(last)));
    }
    Ok(order)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_keep_the_order_of_the_file_and_start_in_that_of_after() {
        let members = parse("service.z = { command = 'x', after = ['a'] }\nservice.a = { command = 'x', instances = 2 }\ncheck.command = 'y'").unwrap().members;
        assert_eq!(members.iter().map(|member| &member.name).collect::<Vec<_>>(), ["z", "a-1", "a-2", "check"]);
        assert_eq!(starting_order(&members), Ok(vec![1, 2, 0, 3]));
    }

    #[test]
    fn each_mistake_is_named_and_no_value_is_quoted() {
        for (a, b, why) in [
            ("after = ['b']", "after = ['a']", "a waits for b waits for a"),
            ("after = ['b']", "after = ['b']", "start: b waits for b"),
            ("image = '-o x'", "", "not the name of an image"),
            ("", "[service.c]\ncommand = []", "or a list of them"),
            ("", "[service.c]\nport = 1", "missing field `command`"),
            ("after = ['c']", "", "unknown service `c`"),
            ("instances = 4000000000", "instances = 4000000000", "expected 1 to 128"),
            ("ports = 1", "", "line 3: unknown field `ports`"),
            ("environment = 'A=hunter2'", "", "must be a table"),
            ("environment = { A = hunter2 }", "", "line 3"),
            ("environment.KAFKA_TRIAL_DIR = 'hunter2'", "", "trial sets KAFKA_TRIAL_DIR"),
            ("instances = 2", "[service.a-1]\ncommand = 'x'", "both called `a-1`"),
            ("", "[service.broker-1]\ncommand = 'x'", "uses that name"),
            ("", "[service.'../x']\ncommand = 'x'", "small letters"),
            ("", "[kafka]\naddresses = ['k:1', 'PLAINTEXT://k:2']", "entry 2 of `kafka.addresses`: expected one host"),
            ("", "[kafka]\naddresses = ['a:9092']", "`a` has that address"),
            ("port = 7", "[kafka]\naddresses = ['localhost:7']", "`a` has that address"),
            ("", "[check]\ncommand = ' '", "is empty"),
        ] {
            let error = parse(&format!("[service.a]\ncommand = 'x'\n{a}\n[service.b]\ncommand = 'x'\n{b}"))
                .err()
                .unwrap()
                .to_string();
            assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
        }
    }
}
