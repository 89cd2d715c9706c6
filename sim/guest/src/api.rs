//! What a caller gives to a guest, and what it gets back.

use crate::mounts::Mount;
use crate::protocol;
use crate::start_period::StartPeriod;
use broker_env::{Completion, Connection};
use std::ffi::OsString;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::task::{Context, Poll};
use std::time::Duration;

/// A command, and the machine that it sees.
#[derive(Clone, Debug)]
pub struct Program {
    /// The program and its arguments. A program without a slash is searched in the `PATH` of `environment`.
    pub command: Vec<OsString>,
    /// All of its variables. See [`environment`](crate::environment()).
    pub environment: Vec<(OsString, OsString)>,
    /// The working folder, as an absolute path.
    pub folder: PathBuf,
    /// The name and the address of its own host.
    pub host: (String, Ipv4Addr),
    /// The other names that it can resolve.
    pub names: Vec<(String, Ipv4Addr)>,
    /// Files that only the guest sees, by absolute path. Their folders are created.
    pub files: Vec<(PathBuf, Vec<u8>)>,
    /// Folders that are empty at the first start of the host, by absolute path. They hide real folders of the same name.
    pub empty_folders: Vec<PathBuf>,
    /// Folders that are on the host's disk under their own names. They hide real ones, and cannot have links. If there are any, what
    /// the guest writes elsewhere ends with it.
    pub disk_folders: Vec<PathBuf>,
    /// The mounts, each after the mounts that contain it. [`Host::real_files`] has their first content.
    pub mounts: Vec<Mount>,
}

/// The part of the world that differs between callers.
pub trait Host: Send {
    /// Opens a connection. `None` if the address is outside the world. Also called for a loopback address on which the guest
    /// does not listen itself.
    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>>;
    /// Takes bytes of standard output or standard error. They may end inside a line.
    fn output(&mut self, bytes: &[u8]);
    /// Takes a hash of all calls, bytes and output since the start, for the trace. Called when the guest has sent or written
    /// something, and at its end.
    fn digest(&mut self, hash: u64);
    /// Takes something that the user may need to read. Each notice comes at most once for each start.
    fn notice(&mut self, notice: Notice);
    /// The disk has refused a change for lack of space. Only the host knows whether that was intended.
    fn lacked_space(&mut self) {}
    /// A timer or a timeout of the guest has expired while all its threads waited.
    fn woke_up(&mut self) {}
    /// The guest has asked to make the file with this inode durable.
    fn synced(&mut self, _inode: u32) {}
    /// Sees a connection before the guest does. With a loopback address as its peer, it also reaches a listener on that interface.
    fn accepted(&mut self, connection: Connection) -> Connection {
        connection
    }
    /// Takes bytes for the device [`NOTES`](crate::NOTES). Those of one open file have the same `writer`.
    fn note(&mut self, _writer: u32, _bytes: &[u8]) {}
    /// Takes bytes that an agent has written to `/dev/agent`. They come in order with the guest's changes of its disk.
    fn agent_reported(&mut self, _bytes: &[u8]) {}
    /// Further bytes for the readers of that device.
    fn agent_orders(&mut self) -> Vec<u8> {
        Vec::new()
    }
    /// The files below those that the guest writes.
    fn real_files(&mut self) -> std::sync::Arc<dyn crate::RealFiles> {
        std::sync::Arc::new(crate::LocalFiles)
    }
    /// Makes the guest a container. Called once for each start.
    fn container(&mut self) -> Option<crate::Container> {
        None
    }
    /// A health check has ended, with the end of its output. `None` stands for its timeout. No check follows one that
    /// has passed.
    fn health_checked(&mut self, _end: Option<End>, _output: &[u8]) {}
    /// Lets this start share its beginning with other runs; see the crate's documentation. No two starts on one host
    /// may have the same period, because they would have the same random numbers.
    fn shared_start(&mut self) -> Option<StartPeriod> {
        None
    }
    /// Called once for each start.
    fn inspector(&mut self) -> Option<Box<dyn Inspector>> {
        None
    }
    /// The volumes behind the guest's mounts with [`Storage::Shared`](crate::Storage::Shared).
    fn shared_volumes(&mut self) -> crate::SharedVolumes {
        crate::SharedVolumes::default()
    }
    /// How unpunctual the guest's machine is now.
    fn delays(&mut self) -> Delays {
        Delays::default()
    }
    /// The next signal for all processes of the guest, or for the first one of a container, such as 15 for SIGTERM.
    fn poll_signal(&mut self, _: &mut Context<'_>) -> Poll<u8> {
        Poll::Pending
    }
}

/// Watches one start of a guest. The run stays the same until the first [`Visit`].
pub trait Inspector: Send {
    /// Whether [`Inspector::call`] is used, which slows the guest down.
    fn wants_calls(&self) -> bool;
    /// Takes a system call with its thread and its result. It returned this many nanoseconds after the world's present time.
    fn call(&mut self, ahead: u64, text: &str);
    /// Takes output of the guest, or of the visit with this number.
    fn output(&mut self, visit: Option<u32>, bytes: &[u8]);
    /// The next visit, with any number.
    fn poll_visit(&mut self, cx: &mut Context<'_>) -> Poll<(u32, Visit)>;
    /// The shell of a visit has ended.
    fn visit_ended(&mut self, visit: u32, end: End);
}

/// Something that is done to a guest from outside.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Visit {
    /// Sends a signal to the processes that have a handler for it, or to all if none has.
    Signal(u8),
    /// Runs a line in `/bin/sh` beside the guest's processes, with its files, variables and network.
    Shell(String),
}

/// The longest delays of a busy machine. The seed draws each one, and most are much shorter.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Delays {
    /// Each sleep, timeout and timer ends up to this much too late.
    pub timers: Duration,
    /// After one system call in 64, a thread stands still for up to this long.
    pub stalls: Duration,
    /// A thread that polls or waits thousands of times in a second gets pauses, so that time passes in a busy loop.
    pub slows_busy_threads: bool,
}

/// Something that happened while the guest went on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Notice {
    /// The guest read this file or listed this folder of the real machine, so the run depends on it.
    Read(PathBuf),
    /// A system call failed because it is not simulated. Many programs do without it.
    Unsupported(String),
    /// The guest tried to reach this name or address, which is not in the world.
    Outside(String),
    /// A call failed because the guest has reached a limit.
    Limit(Limit),
    /// A thread computed for seconds without a system call and was switched out. The run is not repeatable.
    ForcedSwitch,
    /// The guest asked for something that a real Linux can lack too, such as IPv6. Healthy programs do that all the time.
    Absent(String),
    /// The guest listens on this port. An earlier attempt to reach it there only came too soon.
    Listens(u16),
    /// The thread with this name was slowed down; see [`Delays::slows_busy_threads`].
    Busy(String),
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Read(path) => write!(f, "it read {}", path.display()),
            Notice::Unsupported(call) => write!(f, "it made the system call {call}, which is not simulated"),
            Notice::Outside(place) => write!(f, "it tried to reach {place}, which is outside the simulation"),
            Notice::Absent(feature) => write!(f, "it asked for {feature}, which the simulated machine lacks"),
            Notice::Listens(port) => write!(f, "it listened on port {port}"),
            Notice::Busy(thread) => write!(f, "its thread {thread} hardly ever waited"),
            Notice::Limit(limit) => write!(f, "it reached the limit of {limit}"),
            Notice::ForcedSwitch => {
                write!(f, "a thread computed for seconds without a system call and was switched out")
            }
        }
    }
}

/// What a guest can have too much of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Limit {
    /// Threads of all its processes.
    Threads,
    /// Processes at one time.
    Processes,
    /// Descriptors of one process.
    OpenFiles,
    /// Files and folders that it has created or changed.
    Files,
    /// The size of those files together.
    FileBytes,
    /// Bytes of output since its start.
    Output,
    /// Resident memory of one process.
    Memory,
    /// Processes that it starts within a simulated minute.
    Forks,
    /// The length of one file, with its holes.
    FileSize,
    /// The memory for its pipes, sockets and other objects of the kernel.
    KernelMemory,
    /// The size of its disk, on which the holes of files count too.
    Disk,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::Threads => write!(f, "{} threads", protocol::MAX_THREADS),
            Limit::Processes => write!(f, "{} processes", protocol::MAX_PROCESSES),
            Limit::OpenFiles => write!(f, "{} open files", protocol::MAX_OPEN_FILES),
            Limit::Files => write!(f, "{} written files and folders", protocol::MAX_FILES),
            Limit::FileBytes => write!(f, "{} GiB of written files", protocol::MAX_FILE_BYTES >> 30),
            Limit::Forks => write!(f, "{} new processes in a simulated minute", protocol::MAX_FORKS_PER_MINUTE),
            Limit::FileSize => write!(f, "{} GiB for the length of a file", protocol::MAX_FILE_SIZE >> 30),
            Limit::KernelMemory => {
                write!(f, "{} MiB for pipes, sockets and other objects", protocol::MAX_KERNEL_BYTES >> 20)
            }
            Limit::Disk => write!(f, "its disk's size, which --max-size or the scenario's disk.capacity sets"),
            Limit::Output => write!(f, "{} MiB of output", protocol::MAX_OUTPUT_BYTES >> 20),
            Limit::Memory => write!(f, "{} GiB of memory", protocol::MAX_MEMORY_BYTES >> 30),
        }
    }
}

/// How a guest ended. It ends with its first process, and all others are killed then.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The exit code.
    Exited(u8),
    /// The number of the signal that killed it.
    Signaled(u8),
    /// It was saved to its image; see [`freeze`](crate::freeze).
    Frozen,
    /// It could not be simulated to its end.
    Failed(Failure),
}

/// Why a guest could not be simulated. Such a run shows nothing about the program's handling of data.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// This machine cannot run guests.
    #[error("this machine cannot simulate programs: {0}")]
    Machine(String),
    /// The command, and the cause.
    #[error("cannot start {0:?}: {1}")]
    CannotStart(String, String),
    /// It computed for too long, while simulated time hardly passed.
    #[error("the program seems to be in an endless loop: {0}")]
    EndlessLoop(String),
    /// It was ended at a limit.
    #[error("the program reached the limit of {0}")]
    Limit(Limit),
    /// The program needs something that the simulation lacks. The text is a whole sentence.
    #[error("{0}")]
    Lacks(String),
    /// Its real process disappeared.
    #[error("the simulation of the program stopped: {0}")]
    Lost(String),
    /// Its files could not be read from the host's disk.
    #[error("the disk of the program's host failed at its start: {0}")]
    Disk(String),
}
