//! Turns one service of a project into a container.

use super::keys;
use super::resolve::Resolved;
use crate::error::ServiceError;
use crate::services::container::{Container, Health, Privileges};
use scenarios_file::compose::{HealthCheck, Service};
use std::time::Duration;

/// The capabilities that a run can give, with their numbers. The others allow calls that it does not simulate.
const CAPABILITIES: [(&str, u32); 17] = [
    ("CHOWN", 0),
    ("DAC_OVERRIDE", 1),
    ("FOWNER", 3),
    ("FSETID", 4),
    ("KILL", 5),
    ("SETGID", 6),
    ("SETUID", 7),
    ("SETPCAP", 8),
    ("NET_BIND_SERVICE", 10),
    ("NET_RAW", 13),
    ("IPC_LOCK", 14),
    ("SYS_CHROOT", 18),
    ("SYS_NICE", 23),
    ("SYS_RESOURCE", 24),
    ("MKNOD", 27),
    ("AUDIT_WRITE", 29),
    ("SETFCAP", 31),
];

/// `is_awaited`: other services wait for its health check.
pub(super) fn container(resolved: &Resolved, name: &str, is_awaited: bool) -> Result<Container, ServiceError> {
    let service = &resolved.project.services[name];
    keys::check(service)?;
    let built = |separator: char| format!("{}{separator}{}", resolved.project.name, name.to_ascii_lowercase());
    let of_image = match &service.image {
        Some(image) => Container::of_image(image)?,
        None if service.build.is_none() => return Err(ServiceError::MissingImage),
        // Podman and the first Compose join the names with an underscore.
        None => Container { images: vec![built('-'), built('_')], ..Container::of_image(&built('-'))? },
    };

    let is_name = |name: &&String| name.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    let has_policy = |policy: &&String| ["always", "unless-stopped"].contains(&policy.as_str());
    Ok(Container {
        // Docker takes a single empty word for no entry point.
        entrypoint: service.entrypoint.clone().map(|words| if words == [""] { Vec::new() } else { words }),
        command: service.command.clone(),
        user: service.user.clone(),
        groups: service.group_add.clone(),
        privileges: privileges(service)?,
        folder: service.working_dir.clone(),
        stop_signal: service.stop_signal.clone(),
        stop_time: service.stop_grace_period.as_ref().map(|time| stop_time(time)).transpose()?,
        hostname: service.hostname.as_ref().filter(is_name).cloned(),
        has_init: service.init,
        has_input: service.stdin_open || service.tty,
        restarts_always: service.restart.as_ref().filter(has_policy).is_some(),
        is_read_only: service.read_only,
        mounts: super::mounts::mounts(resolved, service)?,
        health: is_awaited.then(|| health(&service.healthcheck)).transpose()?,
        is_of_compose: true,
        is_on_host: service.network_mode.as_deref() == Some("host"),
        ..of_image
    })
}

fn capability(name: &str) -> Option<u64> {
    let name = name.to_ascii_uppercase();
    CAPABILITIES.iter().find(|(known, _)| *known == name.trim_start_matches("CAP_")).map(|(_, number)| 1 << number)
}

fn privileges(service: &Service) -> Result<Privileges, ServiceError> {
    let mut privileges = Privileges::default();
    for name in &service.cap_add {
        privileges.added |= capability(name).ok_or_else(|| ServiceError::UnsupportedKey(format!("cap_add: {name}")))?;
    }
    for name in &service.cap_drop {
        // A container does not have the capabilities that the table lacks.
        privileges.dropped |= if name.eq_ignore_ascii_case("all") { u64::MAX } else { capability(name).unwrap_or(0) };
    }
    for option in &service.security_opt {
        match option.split_once([':', '=']).unwrap_or((option, "true")) {
            ("no-new-privileges", value) => privileges.are_final = value != "false",
            // These options only lift restrictions of the engine's host.
            ("label", _) | ("seccomp" | "apparmor" | "systempaths", "unconfined") => {}
            (kind, _) => return Err(ServiceError::UnsupportedKey(format!("security_opt: {kind}"))),
        }
    }
    Ok(privileges)
}

fn duration(key: &'static str, text: &str) -> Result<Duration, ServiceError> {
    humantime::parse_duration(text).or(Err(ServiceError::InvalidDuration { key }))
}

fn stop_time(text: &str) -> Result<Duration, ServiceError> {
    // The same limit as for the `grace` of a step.
    const LONGEST: Duration = Duration::from_secs(600);
    let time = duration("stop_grace_period", text)?;
    if time > LONGEST { Err(ServiceError::LongStopTime) } else { Ok(time) }
}

fn health(check: &HealthCheck) -> Result<Health, ServiceError> {
    let time = |key, text: &Option<String>| text.as_ref().map_or(Ok(Duration::ZERO), |text| duration(key, text));
    Ok(Health {
        test: if check.disable { vec!["NONE".to_owned()] } else { check.test.clone() },
        interval: time("interval", &check.interval)?,
        timeout: time("timeout", &check.timeout)?,
        start_period: time("start_period", &check.start_period)?,
        retries: check.retries,
    })
}
