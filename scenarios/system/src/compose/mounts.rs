//! The mounts of a service: volumes, bind mounts, file systems in memory, configs and secrets.

use super::resolve::Resolved;
use crate::error::{GrantError, ServiceError};
use crate::services::member::Member;
use crate::services::mount::beside;
use crate::services::mount::{Kind, Mount};
use scenarios_file::compose::{self, FileGrant, FileSource, Mode, Service};
use std::path::{Path, PathBuf};

/// A container sees the simulated ones, and those of the engine's host do not exist in a run.
const SYSTEM_FOLDERS: [&str; 3] = ["/proc", "/sys", "/dev"];
/// Devices that every simulated host has. Projects mount one over another to get random numbers without waiting.
const RANDOM_DEVICES: [&str; 2] = ["/dev/random", "/dev/urandom"];

pub(super) fn mounts(resolved: &Resolved, service: &Service) -> Result<Vec<Mount>, ServiceError> {
    let project = &resolved.project;
    let mut all = Vec::new();
    for entry in &service.volumes {
        all.push(Mount { is_read_only: entry.read_only, ..volume(resolved, entry)? });
    }
    for entry in &service.tmpfs {
        let (target, options) = entry.split_once(':').unwrap_or((entry, ""));
        all.push(in_memory(target, options)?);
    }
    for (key, folder, grants, sources) in [
        ("configs", "/", &service.configs, &project.configs),
        ("secrets", "/run/secrets", &service.secrets, &project.secrets),
    ] {
        for grant in grants {
            let named = |cause| ServiceError::Grant { key, name: grant.source.clone(), cause };
            let source = sources.get(&grant.source).ok_or_else(|| named(GrantError::Undefined))?;
            all.push(granted(resolved, folder, grant, source).map_err(named)?);
        }
    }

    // Each container has its own `/dev/shm` in memory.
    all.retain(|mount| match &mount.kind {
        Kind::Bind(source) if RANDOM_DEVICES.iter().any(|device| source == Path::new(device)) => false,
        Kind::Memory { .. } => mount.target != Path::new("/dev/shm"),
        _ => true,
    });
    all.iter().try_for_each(check).map(|()| all)
}

fn check(mount: &Mount) -> Result<(), ServiceError> {
    let is_of_system = |path: &Path| SYSTEM_FOLDERS.iter().any(|folder| path.starts_with(folder));
    match &mount.kind {
        _ if !mount.target.is_absolute() => Err(ServiceError::RelativeMount),
        Kind::Bind(source) if source.extension().is_some_and(|ending| ending == "sock") => {
            Err(ServiceError::MountsSocket(source.clone()))
        }
        Kind::Bind(source) if is_of_system(source) || source == Path::new("/") => {
            Err(ServiceError::MountsSystemFolder(source.clone()))
        }
        _ if is_of_system(&mount.target) => {
            Err(ServiceError::UnsupportedKey(format!("volumes: {}", mount.target.display())))
        }
        _ => Ok(()),
    }
}

fn volume(resolved: &Resolved, entry: &compose::Mount) -> Result<Mount, ServiceError> {
    let at_target = |kind| Ok(Mount::new(&entry.target, kind));
    let is_copy = !entry.volume.nocopy;
    let source = entry.source.as_deref().filter(|source| !source.is_empty());
    match (entry.kind.as_str(), source) {
        ("bind", Some(source)) => at_target(Kind::Bind(resolved.source(source))),
        ("tmpfs", _) => {
            let mode = entry.tmpfs.mode.as_ref().map(|mode| mode.bits().ok_or(ServiceError::InvalidTmpfsMode));
            at_target(Kind::Memory { mode: mode.transpose()?, owner: (0, 0), is_executable: false })
        }
        ("volume", None) => at_target(Kind::volume(None, is_copy)),
        ("volume", Some(key)) => {
            let volume =
                resolved.project.volumes.get(key).ok_or_else(|| ServiceError::UndefinedVolume(key.to_owned()))?;
            let option = |name: &str| volume.driver_opts.get(name).map_or("", String::as_str);
            match volume.driver.as_deref().unwrap_or("local") {
                "local" if volume.driver_opts.is_empty() => at_target(Kind::volume(Some(volume.name.clone()), is_copy)),
                "local" if option("o").split(',').any(|flag| flag == "bind") => {
                    at_target(Kind::Bind(resolved.source(option("device"))))
                }
                _ => Err(ServiceError::VolumeDriver(key.to_owned())),
            }
        }
        (kind, _) => Err(ServiceError::UnsupportedKey(format!("volumes.type: {kind}"))),
    }
}

/// An entry of `tmpfs`, with the options of mount(8).
fn in_memory(target: &str, options: &str) -> Result<Mount, ServiceError> {
    let mut mode = None;
    let mut owner = (0, 0);
    let mut is_executable = false;
    let mut is_read_only = false;
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let invalid = || ServiceError::InvalidTmpfsOption(option.to_owned());
        match option.split_once('=').unwrap_or((option, "")) {
            ("mode", bits) => mode = Some(Mode::Octal(bits.to_owned()).bits().ok_or_else(invalid)?),
            ("uid", id) => owner.0 = id.parse().ok().ok_or_else(invalid)?,
            ("gid", id) => owner.1 = id.parse().ok().ok_or_else(invalid)?,
            (flag @ ("exec" | "noexec"), _) => is_executable = flag == "exec",
            (flag @ ("ro" | "rw"), _) => is_read_only = flag == "ro",
            ("size" | "nosuid" | "suid" | "nodev" | "dev" | "noatime" | "relatime", _) => {}
            _ => return Err(ServiceError::UnsupportedKey(format!("tmpfs: {option}"))),
        }
    }
    Ok(Mount { is_read_only, ..Mount::new(target, Kind::Memory { mode, owner, is_executable }) })
}

/// A config or a secret.
fn granted(resolved: &Resolved, folder: &str, grant: &FileGrant, source: &FileSource) -> Result<Mount, GrantError> {
    let target = Path::new(folder).join(grant.target.as_ref().unwrap_or(&grant.source));
    let text = match source {
        // Compose mounts a file as it is, whatever owner and mode the service asks for.
        FileSource { file: Some(file), .. } => {
            return Ok(Mount { is_read_only: true, ..Mount::new(target, Kind::Bind(resolved.source(file))) });
        }
        FileSource { content: Some(content), .. } => content,
        FileSource { environment: Some(name), .. } => {
            resolved.variables.get(name).ok_or_else(|| GrantError::UnsetVariable(name.clone()))?
        }
        _ => return Err(GrantError::External),
    };
    let id = |id: &Option<String>| id.as_ref().map_or(Ok(0), |id| id.parse().or(Err(GrantError::InvalidOwner)));
    let access = scenarios_host::images::Access {
        mode: grant.mode.as_ref().map_or(Some(0o444), Mode::bits).ok_or(GrantError::InvalidMode)?,
        owner: (id(&grant.uid)?, id(&grant.gid)?),
    };
    Ok(Mount::new(target, Kind::Text(text.clone(), access)))
}

/// Marks each mount through which one container can see what another container writes.
pub(super) fn share(members: &mut [Member], folder: &Path) {
    let source_of = |mount: &Mount| match &mount.kind {
        Kind::Bind(source) => Some(beside(folder, source)),
        // Unlike the source of a bind mount, this path is relative.
        Kind::Volume { name, .. } => name.as_ref().map(PathBuf::from),
        Kind::Memory { .. } | Kind::Text(..) => None,
    };
    let mut uses = Vec::new();
    for (index, member) in members.iter().enumerate() {
        let mounts = member.container.iter().flat_map(|container| &container.mounts);
        uses.extend(mounts.filter_map(|mount| Some((index, source_of(mount)?, mount.is_read_only))));
    }

    for (index, member) in members.iter_mut().enumerate() {
        for mount in member.container.iter_mut().flat_map(|container| &mut container.mounts) {
            let Some(own) = source_of(mount) else { continue };
            let is_shared = uses.iter().any(|(other, source, is_read_only)| {
                let overlaps = own.starts_with(source) || source.starts_with(&own);
                *other != index && overlaps && !(mount.is_read_only && *is_read_only)
            });
            mount.shared_as = is_shared.then_some(own);
        }
    }
}
