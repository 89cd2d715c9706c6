//! The image of a JVM that has run Kafka and waits. Each node goes on from it, so it need not load and compile the code again.
//!
//! The warm-up runs in a simulated world with a fixed seed. So the image is the same whenever it is made.

use super::{Apache, jvm};
use broker_env::{Completion, Connection, SharedEnv};
use scenarios_agent::cache;
use scenarios_host::machine::{Files, Machine};
use scenarios_program::guard::Guard;
use sim_guest::{End, Notice, Program, RealFiles};
use std::error::Error;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

const SOURCE: &str = include_str!("WarmStart.java");
const CLASS: &str = "WarmStart";
const LAST_WORDS: &str = "The JVM is warm";
/// In simulated time.
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// The cluster of the warm-up has started by this time, and is then idle for longer than [`IDLE_TIME`].
const START_TIME: Duration = Duration::from_secs(6);
const IDLE_TIME: Duration = Duration::from_secs(3);
/// Four times the work of the simulation for a healthy cluster in [`IDLE_TIME`].
const MAX_IDLE_WORK: u64 = 15_000;
/// The cache keeps those that were used last.
const MAX_IMAGES: usize = 6;

const SETTINGS: &[(&str, &str)] = &[
    ("controller.quorum.voters", "9001@localhost:19001,9002@localhost:19002,9003@localhost:19003"),
    // The last nodes would wait for a controller.
    ("controlled.shutdown.enable", "false"),
    ("controller.listener.names", "CONTROLLER"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "2"),
    ("transaction.state.log.replication.factor", "3"),
];

/// What the warm-up has read, for each image that this process holds.
static FILES: Mutex<Vec<(PathBuf, Files)>> = Mutex::new(Vec::new());

#[derive(Default)]
struct WarmUpHost {
    machine: Machine,
    /// The last line that names an exception.
    exception: String,
    has_forced_switch: bool,
    has_broken_agent: bool,
}

impl sim_guest::Host for WarmUpHost {
    fn connect(&mut self, _: SocketAddrV4) -> Option<Completion<Connection>> {
        None
    }

    fn output(&mut self, bytes: &[u8]) {
        let text = String::from_utf8_lossy(bytes);
        if let Some(line) = text.lines().find(|line| line.contains("Exception") || line.contains("Error")) {
            self.exception = format!(", after {line:.300}");
        }
    }

    fn real_files(&mut self) -> Arc<dyn RealFiles> {
        Arc::new(self.machine.clone())
    }

    fn digest(&mut self, _: u64) {}

    fn agent_reported(&mut self, bytes: &[u8]) {
        // A class that it could not change would stay in the image, and no node would report that.
        self.has_broken_agent |= bytes.starts_with(b"broken");
    }

    fn notice(&mut self, notice: Notice) {
        self.has_forced_switch |= notice == Notice::ForcedSwitch;
    }
}

/// The compiled class in the cache. It is a real file, so that a bundle has it, and needs no compiler.
fn class_file(kafka: &Apache) -> Result<PathBuf, String> {
    let key = xxhash_rust::xxh3::xxh3_64([SOURCE, &kafka.java_version].concat().as_bytes());
    Ok(cache()?.join(format!("{}-{key:016x}.class", kafka.jars)))
}

pub(super) fn mount(kafka: &Apache, machine: &Machine) {
    class_file(kafka)
        .iter()
        .for_each(|file| machine.mount(&kafka.shown(&format!("{}/{CLASS}.class", jvm::WARM_UP)), file));
}

/// A run depends on all that the warm-up of its image has read.
pub(super) fn include_files(kafka: &Apache, machine: &Machine) {
    let all = FILES.lock().unwrap_or_else(PoisonError::into_inner);
    all.iter().filter(|(image, _)| Some(image) == kafka.image.as_ref()).for_each(|(_, files)| machine.include(files));
}

fn compile(kafka: &Apache) -> Result<(), Box<dyn Error>> {
    let (work, name, mut javac) = (tempfile::tempdir_in(cache()?)?, format!("{CLASS}.java"), Command::new(&kafka.java));
    let _guard = Guard::of_path(work.path());
    fs::write(work.path().join(&name), SOURCE)?;
    javac.args(["-XX:TieredStopAtLevel=1", "-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-nowarn"]);
    let output = javac.args(["-cp", &kafka.class_path, &name]).current_dir(&work).stdin(Stdio::null()).output()?;
    fs::rename(work.path().join(format!("{CLASS}.class")), class_file(kafka)?).map_err(|_| {
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        match printed.lines().find(|line| line.contains("error:")) {
            Some(error) => format!("its warm-up does not compile: {error:.300}").into(),
            None => "this Java has no compiler; install a JDK".into(),
        }
    })
}

/// Whether the dynamic linker finds the libraries of a JVM without its cache. The C++ library is the only one that some
/// distributions keep outside the default folders.
fn has_default_library_paths(machine: &Machine) -> bool {
    let folders = ["/usr/lib/x86_64-linux-gnu", "/usr/lib64"];
    folders.iter().any(|folder| machine.status(&Path::new(folder).join("libstdc++.so.6")).is_ok())
}

/// Gives up early if Kafka spins, because simulating a busy loop until the time limit takes many minutes.
async fn wait_for_end(
    world: &sim::World,
    env: &SharedEnv,
    jvm: impl Future<Output = End>,
) -> Result<End, &'static str> {
    let mut jvm = std::pin::pin!(jvm);
    if let Some(end) = env.until(env.mono() + START_TIME, &mut jvm).await {
        return Ok(end);
    }

    let work_before = world.work();
    if let Some(end) = env.until(env.mono() + IDLE_TIME, &mut jvm).await {
        return Ok(end);
    }
    if world.work() - work_before > MAX_IDLE_WORK {
        return Err("Kafka stayed busy in the warm-up, although no client was connected");
    }

    env.until(env.mono() + TIME_LIMIT, jvm).await.ok_or("its warm-up did not end")
}

fn warm_up(kafka: &Apache, image: PathBuf, machine: Machine) -> Result<Files, Box<dyn Error>> {
    let settings = SETTINGS.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let mut files = vec![("warm.properties".to_owned(), jvm::settings(settings))];
    let formatted = kafka.defaults.formatted(true, 0).iter();
    files.extend(formatted.map(|(name, content)| (format!("formatted/{name}"), content.clone())));
    let mut program: Program = jvm::program(kafka, CLASS, ("warm".to_owned(), Ipv4Addr::new(10, 0, 0, 1)), files);
    let opened =
        ["lang", "util", "util.concurrent"].map(|name| format!("--add-opens=java.base/java.{name}=ALL-UNNAMED"));
    program.command.splice(1..1, opened.map(Into::into));

    // Installing any library rewrites the linker's cache, which would invalidate the image.
    if has_default_library_paths(&machine) {
        program.files.push(("/etc/ld.so.cache".into(), Vec::new()));
    }

    let outcome = sim::run(0_u64, sim::Config::default(), |world: sim::World| async move {
        let host = world.add_node("warm", Arc::new(|_, _| Box::pin(std::future::pending())));
        world.start(host);
        let (env, mut host) =
            (world.env(host).expect("the host has started"), WarmUpHost { machine, ..WarmUpHost::default() });
        let freezing = sim_guest::freeze(env.clone(), &program, &mut host, &image, LAST_WORDS);
        (wait_for_end(&world, &env, freezing).await, host)
    });
    let (end, WarmUpHost { machine, exception, has_forced_switch, has_broken_agent }) =
        outcome.finished().ok_or("its simulation has stopped")?;
    match end {
        _ if has_forced_switch => Err(format!("in its warm-up, {}", Notice::ForcedSwitch).into()),
        _ if has_broken_agent => Err("the Java agent has failed in its warm-up".into()),
        Ok(End::Frozen) => Ok(machine.files()),
        Ok(End::Failed(failure)) => Err(failure.into()),
        Ok(_) => Err(format!("its warm-up has failed{exception}").into()),
        Err(why) => Err(format!("{why}{exception}").into()),
    }
}

fn remove_old(folder: &Path) {
    let images = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let images = images.filter(|path| path.extension().is_some_and(|one| one == "image"));
    let mut images: Vec<_> = images.filter_map(|path| Some((path.metadata().ok()?.modified().ok()?, path))).collect();
    images.sort();
    for (_, path) in images.iter().rev().skip(MAX_IMAGES) {
        let _ = (fs::remove_file(path.with_extension("json")), fs::remove_file(path));
    }
}

fn checksum(mut file: &File) -> std::io::Result<u64> {
    let (mut hash, mut buffer) = (xxhash_rust::xxh3::Xxh3::new(), vec![0; 1 << 17]);
    while let read @ 1.. = std::io::Read::read(&mut file, &mut buffer)? {
        hash.update(&buffer[..read]);
    }
    Ok(hash.digest())
}

/// A path under which this process and its workers find the file, also after another process has removed it from the cache.
fn held(file: File, read: Files) -> PathBuf {
    let path = sim_guest::path_of_open(Box::leak(Box::new(file)));
    FILES.lock().unwrap_or_else(PoisonError::into_inner).push((path.clone(), read));
    path
}

/// Takes the image from the cache, or makes it.
pub(super) fn image(kafka: &Apache, machine: &Machine) -> Result<PathBuf, Box<dyn Error>> {
    // A bundle must neither depend on the cache nor leave its code there.
    if machine.is_bundle() {
        eprintln!("warming up a JVM for the Apache Kafka {} of the bundle", kafka.version);
        let file = sim_guest::memory_file()?;
        let read = warm_up(kafka, sim_guest::path_of_open(&file), machine.fork())?;
        return Ok(held(file, read));
    }
    kafka.mount(machine);

    let scenarios_file::Installation { java, class_path, jars, tuning, agent, .. } = &**kafka;
    let parts = (
        sim_guest::image_key(),
        scenarios_program::version::build()?,
        java,
        class_path,
        jars,
        tuning.jvm_flags(),
        (agent, tuning.record_branches),
    );
    let (folder, key) = (cache()?.join("images"), xxhash_rust::xxh3::xxh3_64(format!("{parts:?}").as_bytes()));
    let [image, list] = ["image", "json"].map(|kind| folder.join(format!("{key:016x}.{kind}")));
    let known = fs::read(&list).ok().and_then(|bytes| serde_json::from_slice::<(u64, Files)>(&bytes).ok());
    if let Some((sum, read)) = known.filter(|(_, read)| machine.still_has(read))
        && let Ok(file) = File::open(&image)
    {
        if checksum(&file).is_ok_and(|found| found == sum) {
            #[expect(clippy::disallowed_methods, reason = "it only decides which image is removed first")]
            let _ = file.set_modified(SystemTime::now());
            return Ok(held(file, read));
        }
        eprintln!("note: {} is damaged, and is made again", image.display());
    }

    eprintln!("warming up a JVM for Apache Kafka {}; later runs take it from {}", kafka.version, folder.display());
    fs::create_dir_all(&folder)?;
    // One that an interruption leaves behind is removed like any other.
    let new = tempfile::Builder::new().suffix(".image").tempfile_in(&folder)?;
    compile(kafka)?;
    let read = warm_up(kafka, new.path().to_owned(), machine.fork())?;
    new.as_file().sync_all()?;
    let file = new.persist(&image)?;
    fs::write(list, serde_json::to_vec(&(checksum(&file)?, &read))?)?;
    remove_old(&folder);
    Ok(held(file, read))
}
