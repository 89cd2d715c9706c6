//! Reads the file of `--kafka`, and learns the rest from one run without faults.

use super::{BrokerRun, SystemNodes};
use crate::compose::{Plan, learn_env_file, resolve};
use crate::date::Date;
use crate::deployment::RUNS;
use crate::error::{AddressError, SystemError};
use crate::log::printed_output::plain_text;
use crate::{Compose, Deployment, Member, Role, resolve_images, system_file};
use broker_types::lean::LeanSet;
use broker_wire::ApiKey;
use checker::Verdict;
use reports::RunReport;
use scenarios_file::{BrokerSystem, EncodedServices, MessageRate, Scenario, Software, Survives, SystemHost};
use scenarios_host::machine::Machine;
use scenarios_runner::phases::Options;
use serde::Deserialize;
use std::num::NonZeroU16;
use std::path::Path;
use std::sync::Arc;

/// The only variables of this process that the services get, so that a run needs no record of the others.
const INHERITED: [&str; 4] = ["HOME", "JAVA_HOME", "LD_LIBRARY_PATH", "PATH"];
/// The hosts of our clients have these names, with a number after them.
const CLIENT_HOSTS: [&str; 5] = ["appender", "bank", "consumer", "member", "producer"];
/// How many of a host's last lines an error quotes.
const QUOTED_LINES: usize = 3;

const FIRST_LOG: &str = "first-run.log";
const FIRST_RUN_SECONDS: u64 = 5;
/// It needs no feature that a broker may lack.
const FIRST_RUN: &str = r#"
name = "first-run"
topic = [{ name = "records", partitions = 2 }]
workload = [{ produce = { topic = "records", rate = "50/s", idempotence = false } }]
"#;

/// The keys of `[kafka]` in a system file, or of `x-trial` in a Compose file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct BrokerKeys {
    brokers: Vec<String>,
    survives: SurvivesKeys,
    replication_factor: Option<NonZeroU16>,
    /// Archives of images, as for `--images`.
    images: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct SurvivesKeys {
    crash: Option<Count>,
    power_loss: Option<Count>,
    wipe: Option<Count>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of brokers, or \"all\"")]
enum Count {
    Brokers(u32),
    Word(All),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum All {
    All,
}

/// Returns the broker that a system file or a Compose file describes.
///
/// # Errors
/// What is wrong with the file, or why its cluster does not work without a fault.
pub fn describe(given: &str) -> Result<Software, SystemError> {
    sim_guest::probe().map_err(|why| SystemError::NoGuests(why.to_string()))?;
    let path = Path::new(given).canonicalize().map_err(SystemError::Unreadable)?;
    learn_env_file(path.parent().unwrap_or(&path));
    let is_compose =
        path.extension().is_some_and(|end| ["yaml", "yml", "json"].iter().any(|known| end.eq_ignore_ascii_case(known)));
    let (mut members, compose, keys) = if is_compose { of_compose(&path)? } else { of_system(&path)? };

    let mut system = layout(&mut members, &keys)?;
    given.clone_into(&mut system.given);
    let images = keys.images.iter().map(|archive| path.with_file_name(archive).display().to_string());
    resolve_images(&mut members, &Vec::from_iter(images))?;

    let inherited = std::env::vars_os().filter(|(name, _)| INHERITED.iter().any(|known| name == known));
    let mut deployment = Deployment {
        members,
        compose,
        environment: sim_guest::environment(inherited),
        folder: path.parent().unwrap_or(&path).into(),
        file: Some(path),
        ..Deployment::default()
    };
    deployment.register_secrets();
    deployment.set_up(&Machine::default(), Date::default_for(None)).map_err(SystemError::SetupNotKept)?;
    system.services = EncodedServices(serde_json::to_string(&deployment).map_err(SystemError::Encoding)?);
    Ok(software(with_first_run(system, &deployment)?))
}

fn software(system: BrokerSystem) -> Software {
    Software::Described(system.into())
}

fn of_system(path: &Path) -> Result<(Vec<Member>, Compose, BrokerKeys), SystemError> {
    let (system, keys) = system_file::read_brokers(path)?;
    if system.members.iter().any(|member| member.role == Role::Check) || !system.flags.is_empty() {
        return Err(SystemError::ApplicationTables);
    }
    Ok((system.members, Compose::default(), keys))
}

fn of_compose(path: &Path) -> Result<(Vec<Member>, Compose, BrokerKeys), SystemError> {
    let resolved = resolve(&[path], &[])?;
    let keys = resolved.project.trial.as_ref().map(BrokerKeys::deserialize).transpose();
    let keys = keys.map_err(SystemError::BrokerKeys)?.unwrap_or_default();
    let (members, compose) = Plan::of_brokers(&resolved)?.system(&[])?;
    Ok((members, compose, keys))
}

/// Tells the brokers from their dependencies.
fn layout(members: &mut [Member], keys: &BrokerKeys) -> Result<BrokerSystem, SystemError> {
    let count = keys.brokers.len();
    if !(1..=BrokerSystem::MAX_BROKERS).contains(&count) {
        return Err(SystemError::BrokerCount);
    }
    let is_of_client = |name: &str| name.rsplit_once('-').is_some_and(|(kind, _)| CLIENT_HOSTS.contains(&kind));
    if let Some(member) = members.iter().find(|member| is_of_client(&member.name)) {
        return Err(SystemError::NameOfClient(member.name.clone()));
    }

    let mut system = BrokerSystem::default();
    let mut taken = LeanSet::new();
    for (number, text) in (1..).zip(&keys.brokers) {
        let invalid = |cause| SystemError::Address { key: "brokers", number, cause };
        let (name, port) = system_file::host_and_port(text).map_err(invalid)?;
        let is_meant = |index: &usize| host_of(&members[*index], 0).aliases.contains(&name);
        let by_name = members.iter().position(|member| member.name == name);
        let index = match (by_name, &Vec::from_iter((0..members.len()).filter(is_meant))[..]) {
            (Some(index), _) | (None, &[index]) => index,
            _ => {
                let known = members.iter().map(|member| member.name.clone()).collect();
                return Err(invalid(AddressError::UnknownHost(known)));
            }
        };
        if !taken.insert(index) {
            return Err(invalid(AddressError::Repeated));
        }
        // A broker must not have run before the first fault can hit it.
        members[index].container.iter_mut().for_each(|container| container.needs_kafka = true);
        system.brokers.push(host_of(&members[index], port));
    }
    let others = members.iter().enumerate().filter(|(index, _)| !taken.contains(index));
    system.dependencies = others.map(|(_, member)| host_of(member, 0)).collect();

    let all = count as u32;
    let promised = |count: &Option<Count>, default: u32| match count {
        Some(Count::Brokers(count)) => all.min(*count),
        Some(Count::Word(All::All)) => all,
        None => default,
    };
    let SurvivesKeys { crash, power_loss, wipe } = &keys.survives;
    system.survives =
        Survives { crash: promised(crash, all), power_loss: promised(power_loss, 0), wipe: promised(wipe, 0) };
    system.replication_factor = keys.replication_factor.map_or(all.min(3), |factor| factor.get().into());
    if system.replication_factor > all {
        return Err(SystemError::ReplicationFactor);
    }
    Ok(system)
}

fn host_of(member: &Member, port: u16) -> SystemHost {
    let hostname = member.container.as_ref().and_then(|container| container.hostname.as_ref());
    let aliases = member.aliases.iter().chain(&member.service).chain(hostname).cloned();
    SystemHost { name: member.name.clone(), port, aliases: aliases.collect(), is_job: member.role == Role::Once }
}

/// Adds the broker's features, and which hosts talk to each other.
fn with_first_run(system: BrokerSystem, deployment: &Deployment) -> Result<BrokerSystem, SystemError> {
    let mut scenario: Scenario =
        format!("{FIRST_RUN}run.duration = '{FIRST_RUN_SECONDS}s'").parse().expect("it is valid");
    scenario.use_software(&software(system.clone()));
    let nodes = SystemNodes::new(&Arc::new(system.clone()), Machine::default());
    let BrokerRun { report, log, .. } = nodes.run_scenario(&scenario, 0, &Options::default());
    // A violation is left to the runs that the user has asked for, which report it in full.
    if report.run.boot_failed || report.verdict == Verdict::Inconclusive {
        let file = Path::new(RUNS).join(FIRST_LOG);
        let saved = std::fs::create_dir_all(RUNS).and_then(|()| std::fs::write(&file, log));
        return Err(SystemError::FirstRun { failure: failure_of(&report), log: saved.map(|()| file) });
    }

    let state = std::mem::take(&mut *nodes.state());
    let mut message_rates = Vec::new();
    for ((client, server), [requests, responses]) in state.conversations {
        let directions = [(client.clone(), server.clone(), requests), (server, client, responses)];
        let rates =
            directions.map(|(from, to, count)| MessageRate { from, to, per_minute: count * 60 / FIRST_RUN_SECONDS });
        message_rates.extend(rates.into_iter().filter(|rate| rate.per_minute > 0));
    }

    let inputs = report.run.guests.map(|guests| guests.inputs).unwrap_or_default();
    let words = Vec::from_iter(deployment.given_words().iter().map(|word| plain_text(word).into_owned()));
    let text = serde_json::json!([words, Vec::from_iter(inputs.files.values()), inputs.images]).to_string();
    Ok(BrokerSystem {
        digest: format!("{:08x}", xxhash_rust::xxh3::xxh3_64(text.as_bytes()) as u32),
        has_idempotence: state.versions.contains_key(&(ApiKey::InitProducerId as i16)),
        versions: state.versions,
        message_rates,
        ..system
    })
}

/// Why a run without faults did not work, with the last lines of each host.
fn failure_of(report: &RunReport) -> String {
    let why = report.run.context.incomplete.as_ref().or(report.reasons.first());
    let mut lines = vec![format!("a run without faults does not work: {}", why.map_or("", String::as_str))];
    if let Some(guests) = &report.run.guests {
        for (number, host) in (1..).zip(&guests.hosts) {
            let own = Vec::from_iter(guests.output.iter().filter(|line| line.instance == number));
            let last = &own[own.len().saturating_sub(QUOTED_LINES)..];
            lines.extend(last.iter().map(|line| format!("  {host} | {}", line.text)));
        }
        lines.extend(guests.notices.iter().rev().take(QUOTED_LINES).map(|notice| format!("  a process: {notice}")));
    }
    Vec::from_iter(lines.iter().map(|line| broker_types::OneLine(line).to_string())).join("\n")
}
