//! The machine that a member sees: its variables, its names and its files.

use super::host_names::Directory;
use crate::deployment::RUNS;
use crate::log::assertions::ASSERTIONS;
use crate::services::container::Container;
use crate::{Deployment, Role};
use broker_security::TestListener;
use broker_types::lean::{LeanMap, LeanSet};
use sim::{HostId, World};
use sim_guest::{DiskContent, GuestDisk, Mount, Program};
use std::ffi::OsString;
use std::path::Path;

/// `KAFKA_TRIAL_DIR`
pub const DATA: &str = "/kafka-trial/data";
/// The folder with the certificates and the settings of clients.
pub const SETTINGS: &str = "/kafka-trial/client";
/// `KAFKA_TRIAL_INPUT`
const INPUT: &str = "/kafka-trial/input.tsv";
/// `KAFKA_TRIAL_HOSTS`, with a folder for each host.
const HOSTS: &str = "/kafka-trial/hosts";

pub const AGENT: &str = "/kafka-code/agent.jar";

/// The port of the first broker on the loopback interface of each host.
pub const FIRST_PORT: u16 = 9092;

/// Whether each guest gets this variable from us.
pub(crate) fn is_ours(name: &str) -> bool {
    name.starts_with("KAFKA_TRIAL_") || ["KAFKA_BOOTSTRAP_SERVERS", ASSERTIONS].contains(&name)
}

/// `ports` are those of the brokers. `listener` has the settings of clients, if they need any.
pub fn program(
    deployment: &Deployment,
    (directory, index): (&Directory, usize),
    ports: &[u16],
    listener: Option<&TestListener>,
) -> Program {
    let member = &deployment.members[index];
    let folder = Path::new(&deployment.folder);
    let servers: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let mut own = vec![
        ("KAFKA_BOOTSTRAP_SERVERS", servers.join(",")),
        ("KAFKA_TRIAL_DIR", DATA.to_owned()),
        ("KAFKA_TRIAL_INSTANCE", member.number.to_string()),
        (ASSERTIONS, sim_guest::NOTES.to_owned()),
    ];
    let mut files = Vec::new();
    let mut empty_folders = vec![DATA.into()];
    let container = member.container.as_ref();
    let mut mounts = container.map(|container| container.guest_mounts(DATA.as_ref())).unwrap_or_default();
    empty_folders.extend(container.is_none().then(|| folder.join(RUNS)));
    if container.is_some_and(|container| container.is_of_compose) {
        own.retain(|(name, _)| *name != "KAFKA_BOOTSTRAP_SERVERS");
    }

    if let Some(listener) = listener {
        own.push(("KAFKA_CLIENT_PROPERTIES", format!("{SETTINGS}/{}", TestListener::JAVA)));
        own.push(("KAFKA_LIBRDKAFKA_CONF", format!("{SETTINGS}/{}", TestListener::LIBRDKAFKA)));
        files.extend(
            listener.files.iter().map(|(name, text)| (Path::new(SETTINGS).join(name), text.clone().into_bytes())),
        );
    }
    if member.role == Role::Check {
        own.extend([("KAFKA_TRIAL_INPUT", INPUT.to_owned()), ("KAFKA_TRIAL_HOSTS", HOSTS.to_owned())]);
        files.push((INPUT.into(), Vec::new()));
        for other in &deployment.members[..index] {
            let place = Path::new(HOSTS).join(&other.name);
            let shown = |path: &Path| place.join(path.strip_prefix("/").unwrap_or(path));
            let volumes = Vec::from_iter(other.container.iter().flat_map(Container::durable_mounts));
            let folders: LeanSet<_> = volumes.iter().map(|volume| shown(&volume.target)).collect();
            let shared =
                volumes.iter().filter(|volume| volume.shared_as.is_some()).filter_map(|volume| volume.for_guest());
            mounts.extend(shared.map(|mount| Mount { path: shown(&mount.path), is_read_only: true, ..mount }));
            empty_folders.extend([place.clone()].into_iter().chain(folders));
        }
    }

    // A member's own options for a runtime follow the pins, like those of the user's shell.
    let given: LeanMap<OsString, OsString> =
        member.environment.iter().map(|(name, value)| (name.into(), value.into())).collect();
    let pinned = sim_guest::environment(given.clone()).into_iter().filter(|(name, _)| given.contains_key(name));
    let inherited = if container.is_some() { sim_guest::environment([]) } else { deployment.environment.clone() };
    let mut environment: LeanMap<_, _> = inherited.into_iter().collect();
    environment.extend(
        given.clone().into_iter().chain(pinned).chain(own.into_iter().map(|(name, value)| (name.into(), value.into()))),
    );
    // On a real machine, Python's caches were written long before a power loss, which could otherwise tear them.
    environment.entry("PYTHONDONTWRITEBYTECODE".into()).or_insert("1".into());
    if deployment.has_agent && member.role != Role::Check {
        environment.entry("JAVA_TOOL_OPTIONS".into()).or_default().push(format!(" -javaagent:{AGENT}"));
    }
    let own_folder = container.and_then(|container| container.folder.as_deref()).map(Path::new);
    Program {
        command: member.command.iter().map(Into::into).collect(),
        environment: environment.into_iter().collect(),
        folder: own_folder.or(member.folder.as_deref()).unwrap_or(folder).to_owned(),
        host: (
            container.and_then(|container| container.hostname.clone()).unwrap_or(member.name.clone()),
            directory.addresses[index],
        ),
        names: directory.names(index),
        files,
        empty_folders,
        disk_folders: Vec::new(),
        mounts,
    }
}

/// Fills the file `KAFKA_TRIAL_INPUT` of the check.
pub fn set_input(check: &mut Program, content: Vec<u8>) {
    check.files.retain(|(path, _)| path != Path::new(INPUT));
    check.files.push((INPUT.into(), content));
}

pub fn read_disk(world: &World, host: HostId) -> DiskContent {
    let disk = world.disk_snapshot(host);
    disk.files().filter_map(|(path, _)| Some((path.to_owned(), disk.read(path)?))).collect()
}

/// The files are durable at once.
pub(crate) fn fill_disk(world: &World, host: HostId, content: &DiskContent) {
    content.iter().for_each(|(path, bytes)| world.edit_file(host, path, Some(bytes.clone())));
}

/// Gives the host of the check a new copy of what the others have written. Each comes with whether it has a container.
pub fn copy_for_check(world: &World, check: HostId, others: impl Iterator<Item = (HostId, bool)>) {
    let disks = others.map(|(host, has_container)| GuestDisk {
        place: format!("{HOSTS}/{}", world.name(host)),
        folder: if has_container { "" } else { DATA }.to_owned(),
        content: read_disk(world, host),
    });
    world.wipe_disk(check);
    fill_disk(world, check, &sim_guest::join_guests(disks.collect()));
}
