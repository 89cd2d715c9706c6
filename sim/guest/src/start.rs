//! Starts a guest: from nothing, from the shared part of its start, or from an image.

use crate::api::{End, Failure, Host, Program};
use crate::disk::{ChangedNames, Files};
use crate::inputs::Inputs;
use crate::machine;
use crate::process::Process;
use crate::protocol::Setup;
use crate::running::{Running, booted, inherited};
use crate::session::{Session, wall_offset};
use crate::shared_start::SharedStart;
use broker_env::SharedEnv;
use rand_core::Rng;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The host's disk, and the messages that give its files to the guest.
async fn open_disk(
    env: &SharedEnv,
    program: &Program,
    keeps_only: Option<&[PathBuf]>,
) -> Result<(Files, Vec<Setup>), Failure> {
    let failure = |error: std::io::Error| Failure::Disk(error.to_string());
    let mut of_disk = Vec::new();
    let mut files = Files::open(env, &program.disk_folders, &mut of_disk).await.map_err(failure)?;
    if let Some(volumes) = keeps_only {
        of_disk.push(files.replace_container(volumes).await.map_err(failure)?);
    }
    Ok((files, of_disk))
}

async fn simulate(
    env: SharedEnv,
    program: &Program,
    host: &mut dyn Host,
    (image, last_words): (Option<(&Path, std::io::Result<File>)>, Option<&str>),
) -> Result<End, Failure> {
    let image =
        image.map(|(path, file)| file.map_err(|error| Failure::Machine(format!("{}: {error}", path.display()))));
    let image = image.transpose()?;
    #[cfg(has_guests)]
    crate::one_core::stay();
    let real_files = host.real_files();
    let container = host.container();
    let mut description = machine::describe(program, container.as_ref());
    let inspector = host.inspector();
    description.extend(inspector.iter().filter(|inspector| inspector.wants_calls()).map(|_| Setup::ReportsCalls));
    let keeps_only = container.as_ref().and_then(|container| container.keeps_only.as_deref());
    let (mut files, mut of_disk) = open_disk(&env, program, keeps_only).await?;

    let mut shared_start = None;
    if let Some(period) = host.shared_start().filter(|_period| image.is_none() && program.disk_folders.is_empty()) {
        // The guest's wall clock must not go back when the guest gets its host.
        if let Ok(early @ 1..) = u64::try_from(period.beginning().0 + 1 - env.wall().0) {
            env.timer(env.mono() + Duration::from_millis(early)).await;
        }
        let changed = ChangedNames::new(of_disk.iter().chain(&inherited(&env)), &program.mounts);
        shared_start = SharedStart::new((period, env.wall()), program, &description, real_files.clone(), changed)
            .map_err(Failure::Machine)?;
    }
    if let Some(start) = &shared_start
        && !start.write(&mut files).await
    {
        // The program must see the fault of the disk itself.
        shared_start = None;
        (files, of_disk) = open_disk(&env, program, None).await?;
    }

    let (name, address) = &program.host;
    let shared = host.shared_volumes().join(name, &program.mounts, container.is_some());
    let open = files.open.clone();
    let health_check = container.and_then(|container| container.health_check);
    let mut session = Session::new(env.clone(), program, host, (files, shared.clone()), inspector, health_check);
    session.last_words = last_words;
    let process = match shared_start {
        Some(start) => {
            session.repeat(&start).await;
            description.clear();
            start.process
        }
        None => Process::start(image, Inputs::new(real_files, ChangedNames::default()))?,
    };

    let offset = wall_offset(&env);
    let machine = Setup::Machine {
        seed: env.entropy("guest").next_u64(),
        name: name.clone().into(),
        address: address.to_bits(),
        booted: booted(&env),
        now: env.mono().0,
        wall_offset: offset,
    };
    let setup = [machine].into_iter().chain(description).chain(of_disk).collect();
    let (guest, turn) = Running::start(&env, process, open, shared, setup).map_err(Failure::Machine)?;
    session.follow(guest, turn, offset).await
}

/// Runs a program on the host of `env` until it ends. Dropping the future kills it, so a crash of the host does.
///
/// What it writes to files is kept on the disk of `env`, and is there again at its next start.
pub async fn run(env: SharedEnv, program: &Program, host: &mut dyn Host) -> End {
    simulate(env, program, host, (None, None)).await.unwrap_or_else(End::Failed)
}

/// Runs a program until one of its writes to its output starts with `last_words`, and then saves its one process to the file `image`.
///
/// The program should have closed its connections and its own files, and then wait for a file that [`thaw`] gives it.
pub async fn freeze(env: SharedEnv, program: &Program, host: &mut dyn Host, image: &Path, last_words: &str) -> End {
    let image = Some((image, File::create(image)));
    simulate(env, program, host, (image, Some(last_words))).await.unwrap_or_else(End::Failed)
}

/// Like [`run`], but continues the process in `image`, with the host, the files and the seed of this start. The command and the
/// variables stay those of the image. [`image_key`](crate::image_key) must be what it was at [`freeze`].
pub async fn thaw(env: SharedEnv, program: &Program, host: &mut dyn Host, image: &Path) -> End {
    simulate(env, program, host, (Some((image, File::open(image).and_then(not_empty))), None))
        .await
        .unwrap_or_else(End::Failed)
}

/// The loader would take an empty image for one that is to be written.
fn not_empty(image: File) -> std::io::Result<File> {
    if image.metadata()?.len() == 0 { Err(std::io::Error::other("the image is empty")) } else { Ok(image) }
}

/// Checks that this machine can run guests.
///
/// # Errors
/// [`Failure::Machine`] with the cause.
pub fn probe() -> Result<(), Failure> {
    // The loader sets all its traps before it finds that there is no command.
    Process::start(None, Inputs::new(std::sync::Arc::new(crate::LocalFiles), ChangedNames::default()))?
        .set_up([Setup::WorkingFolder { path: "/".into() }])
        .map(drop)
        .map_err(Failure::Machine)
}
