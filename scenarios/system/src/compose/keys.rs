//! Accounts for the keys of a service that a run does not simulate. Each is harmless, or it is refused.
//!
//! docs/APPLICATION-REFERENCE.md lists the harmless keys with the reasons.

use crate::error::ServiceError;
use scenarios_file::compose::Service;
use serde_json::Value;
use std::collections::BTreeMap;

/// Keys that cannot change a verdict, with the keys below them.
const HARMLESS: [&str; 6] = [
    // They describe the service to people and tools, or say how its image is obtained.
    "annotations attach develop expose labels logging profiles pull_policy pull_refresh_after deploy.labels \
     ports.name ports.app_protocol",
    // They matter only to `docker compose` commands or to a swarm. A failed service is always restarted.
    "depends_on.restart depends_on.required deploy.endpoint_mode deploy.placement deploy.restart_policy \
     deploy.rollback_config deploy.update_config healthcheck.start_interval ports.mode",
    // They limit speed, and a verdict must hold at any speed.
    "blkio_config cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset \
     deploy.resources.limits.cpus deploy.resources.reservations.cpus",
    // They reserve memory or choose a victim, but set no limit.
    "mem_reservation mem_swappiness oom_score_adj deploy.resources.reservations.memory ulimits.core ulimits.memlock",
    // They concern addresses and names outside the project, which no run has.
    "dns dns_opt dns_search domainname mac_address ports.host_ip networks.gw_priority networks.ipv6_address \
     networks.mac_address networks.priority sysctls.net.ipv6",
    // They configure the engine's host.
    "cgroup cgroup_parent volumes.consistency volumes.bind.create_host_path volumes.bind.selinux \
     volumes.bind.propagation sysctls.net.core.somaxconn sysctls.net.ipv4.ip_unprivileged_port_start",
];
/// Limits on memory. A run does not measure memory, so each one needs a waiver.
const MEMORY_LIMITS: &str =
    "mem_limit memswap_limit oom_kill_disable shm_size deploy.resources.limits.memory volumes.tmpfs.size";
/// Keys that are harmless with one of these values.
const USUAL_VALUES: [(&str, &[&str]); 9] = [
    ("deploy.mode", &["replicated", "global"]),
    ("ipc", &["private", "shareable"]),
    ("isolation", &["default"]),
    ("platform", &["linux", "linux/amd64", "linux/x86_64"]),
    ("privileged", &["false"]),
    ("runtime", &["runc", "crun"]),
    ("sysctls.vm.overcommit_memory", &["1"]),
    ("use_api_socket", &["false"]),
    ("userns_mode", &["host"]),
];
/// Limits that are harmless from this value on, because a run reaches its own limit first and is then inconclusive.
const HIGH_LIMITS: [(&str, i64); 4] =
    [("ulimits.nofile", 4096), ("ulimits.nproc", 1024), ("pids_limit", 1024), ("deploy.resources.limits.pids", 1024)];

fn is_below(key: &str, known: &str) -> bool {
    key.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Adds each value that is no table, with the dotted path of its key.
fn flatten<'a>(path: String, value: &'a Value, leaves: &mut Vec<(String, &'a Value)>) {
    let Value::Object(table) = value else { return leaves.push((path, value)) };
    table.iter().for_each(|(key, inner)| flatten(format!("{path}.{key}"), inner, leaves));
}

/// The keys for which the model of a service has no field.
fn other_keys(service: &Service) -> Vec<(String, &Value)> {
    let mut tables: Vec<(&str, &BTreeMap<String, Value>)> =
        vec![("", &service.other), ("healthcheck.", &service.healthcheck.other), ("deploy.", &service.deploy.other)];
    tables.extend(service.depends_on.values().map(|dependency| ("depends_on.", &dependency.other)));
    tables.extend(service.networks.values().flatten().map(|attachment| ("networks.", &attachment.other)));
    tables.extend(service.ports.iter().map(|port| ("ports.", &port.other)));
    tables.extend(service.configs.iter().map(|config| ("configs.", &config.other)));
    tables.extend(service.secrets.iter().map(|secret| ("secrets.", &secret.other)));
    for mount in &service.volumes {
        let options = [("volumes.volume.", &mount.volume.other), ("volumes.tmpfs.", &mount.tmpfs.other)];
        tables.extend(options.into_iter().chain([("volumes.", &mount.other)]));
    }

    let mut leaves = Vec::new();
    for (prefix, table) in tables {
        table.iter().for_each(|(key, value)| flatten(format!("{prefix}{key}"), value, &mut leaves));
    }
    // Compose ignores extensions too.
    leaves.retain(|(key, value)| !value.is_null() && !key.split('.').any(|part| part.starts_with("x-")));
    leaves
}

fn is_harmless(key: &str, value: &Value) -> bool {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let is_high = |least: i64| text.parse().is_ok_and(|limit: i64| limit >= least || limit == -1);
    HARMLESS.iter().chain([&MEMORY_LIMITS]).flat_map(|list| list.split(' ')).any(|known| is_below(key, known))
        || USUAL_VALUES.iter().any(|(known, usual)| key == *known && usual.contains(&text.as_str()))
        || HIGH_LIMITS.iter().any(|(known, least)| is_below(key, known) && is_high(*least))
}

/// Refuses the first key that could change a verdict, and that a run does not simulate.
pub(super) fn check(service: &Service) -> Result<(), ServiceError> {
    if !service.volumes_from.is_empty() {
        return Err(ServiceError::VolumesFrom);
    } else if !service.post_start.is_empty() {
        return Err(ServiceError::PostStart);
    }
    other_keys(service)
        .iter()
        .find(|(key, value)| !is_harmless(key, value))
        .map_or(Ok(()), |(key, _)| Err(ServiceError::UnsupportedKey(key.clone())))
}

pub(super) fn limits_memory(service: &Service) -> bool {
    let has_size = |entry: &String| entry.contains("size=");
    service.tmpfs.iter().any(has_size)
        || other_keys(service).iter().any(|(key, _)| MEMORY_LIMITS.split(' ').any(|known| key == known))
}
