//! The messages between a guest and its world.
//!
//! The two take turns. Each turn is a frame: its length in 4 bytes, then messages.

use alloc::vec::Vec;

pub const MAX_THREADS: usize = 1024;
pub const MAX_PROCESSES: usize = 256;
/// The processes that a guest may start within a simulated minute.
pub const MAX_FORKS_PER_MINUTE: u32 = 5000;
pub const MAX_OPEN_FILES: usize = 4096;
pub const MAX_FILES: usize = 50_000;
pub const MAX_FILE_BYTES: u64 = 1 << 30;
/// The length of a file on the disk, with its holes.
pub const MAX_FILE_SIZE: u64 = 16 << 30;
/// The memory for all objects of the kernel, with the buffers of pipes and sockets.
pub const MAX_KERNEL_BYTES: u64 = 512 << 20;
pub const MAX_OUTPUT_BYTES: u64 = 256 << 20;
pub const MAX_MEMORY_BYTES: u64 = 4 << 30;
/// The CPU time that a thread may use without a system call.
pub const MAX_COMPUTING_SECONDS: u64 = 10;
/// The seconds of CPU time that a guest may use for one simulated second.
pub const MAX_SLOWDOWN: u64 = 120;

/// What a guest writes to this device reaches the world at once, so no power loss erases it.
pub const NOTES: &str = "/dev/notes";
/// The same for an agent inside the guest. Each open file also reads all orders of the world, and then waits for more.
pub const AGENT: &str = "/dev/agent";

/// The size of each buffer of a socket.
pub const WINDOW: u64 = 208 << 10;
/// A time that is never reached.
pub const NEVER: u64 = u64::MAX;

/// A value with an encoding.
pub trait Wire: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(from: &mut &[u8]) -> Option<Self>;
}

macro_rules! numbers {
    ($($type:ty),*) => {$(
        impl Wire for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }

            fn take(from: &mut &[u8]) -> Option<Self> {
                let (bytes, rest) = from.split_first_chunk()?;
                *from = rest;
                Some(Self::from_le_bytes(*bytes))
            }
        }
    )*};
}
numbers!(u8, u16, u32, u64, i64);

impl Wire for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push((*self).into());
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        u8::take(from).map(|byte| byte != 0)
    }
}

impl Wire for Vec<u8> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u32).put(out);
        out.extend_from_slice(self);
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        let length = u32::take(from)?;
        from.split_off(..length as usize).map(<[u8]>::to_vec)
    }
}

/// Declares an enum and its encoding.
macro_rules! messages {
    ($(#[$doc:meta])* enum $name:ident {
        $($(#[$meta:meta])* $tag:literal $variant:ident $({ $($field:ident: $type:ty),* })?,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub enum $name {
            $($(#[$meta])* $variant $({ $($field: $type),* })?,)*
        }

        impl $crate::protocol::Wire for $name {
            fn put(&self, out: &mut alloc::vec::Vec<u8>) {
                match self {
                    $(Self::$variant $({ $($field),* })? => {
                        out.push($tag);
                        $($($field.put(out);)*)?
                    })*
                }
            }

            fn take(from: &mut &[u8]) -> Option<Self> {
                Some(match u8::take(from)? {
                    $($tag => Self::$variant $({ $($field: <$type>::take(from)?),* })?,)*
                    _ => return None,
                })
            }
        }
    };
}

messages! {
    /// The first turn: what the guest starts with. Times are nanoseconds of the host's monotonic clock.
    enum Setup {
        0 Machine { seed: u64, name: Vec<u8>, address: u32, booted: u64, now: u64, wall_offset: u64 },
        1 Argument { text: Vec<u8> },
        2 Variable { text: Vec<u8> },
        3 WorkingFolder { path: Vec<u8> },
        4 File { path: Vec<u8>, content: Vec<u8> },
        5 EmptyFolder { path: Vec<u8> },
        /// The records of [`DiskWork::Journal`] that have survived.
        6 Journal { records: Vec<u8> },
        /// The length of a file. It has zeros wherever no `Content` follows.
        7 Size { inode: u32, size: u64 },
        8 Content { inode: u32, position: u64, data: Vec<u8> },
        /// What the disk does not keep about a name. Times are nanoseconds of the wall clock.
        9 Status { path: Vec<u8>, mode: u32, accessed: i64, modified: i64, changed: i64 },
        /// A name in `/dev/shm`. A power loss drops this and the next message.
        10 InMemory { path: Vec<u8>, mode: u32, target: Vec<u8>, size: u64 },
        11 MemoryContent { path: Vec<u8>, position: u64, data: Vec<u8> },
        /// The last id of a process or thread in the former start.
        12 LastId { id: u32 },
        /// See [`ToWorld::Call`].
        13 ReportsCalls,
        /// The guest is a container of this user. `groups` has 4 bytes for each group. With `is_init`, it starts as
        /// process 1. With `has_input`, its standard input never ends.
        14 Container { user: u32, group: u32, groups: Vec<u8>, is_init: bool, has_input: bool },
        /// How the capabilities of a container differ from Docker's default. It follows `Container`.
        15 Privileges { added: u64, dropped: u64, obeys_set_id_bits: bool },
        /// A mount is sent before the files, and after the mounts that contain it. The path of the root is empty.
        16 Mount { path: Vec<u8>, storage: Storage, is_read_only: bool, is_executable: bool },
        /// See [`ToGuest::Shared`].
        17 Shared { change: SharedChange, is_of_this_host: bool },
        /// The guest starts without the files of earlier starts, until [`ToGuest::Attach`]. Its own inodes follow this
        /// one.
        18 Detached { last_inode: u32 },
    }
}

messages! {
    /// Where the changes below a mount are kept.
    enum Storage {
        0 Disk,
        1 Memory,
        /// The world keeps them, and passes them on to other guests.
        2 Shared,
    }
}

messages! {
    /// A change of a shared volume. The world translates its paths for each guest.
    enum SharedChange {
        0 Name { change: Change },
        1 Write { inode: u32, position: u64, data: Vec<u8> },
        2 Size { inode: u32, size: u64 },
        /// Nanoseconds of the wall clock.
        3 Times { inode: u32, accessed: i64, modified: i64 },
        /// An event for inotify.
        4 Event { path: Vec<u8>, event: u32, cookie: u32 },
        /// All locks that a guest has on shared files. The world numbers the guests.
        5 Locks { guest: u32, locks: Vec<u8> },
    }
}

messages! {
    enum ToGuest {
        /// Ends each turn. The wall clock is `now` plus `wall_offset`, wrapping.
        0 Step { now: u64, wall_offset: u64 },
        1 Connected { id: u32 },
        2 Incoming { id: u32, port: u16, address: u32, peer_port: u16 },
        3 Data { id: u32, data: Vec<u8> },
        4 Finished { id: u32 },
        5 Broken { id: u32, errno: u8 },
        /// These bytes have left the guest's send buffer.
        6 Credit { id: u32, bytes: u64 },
        7 Signal { signal: u8 },
        /// The answer to [`ToWorld::Sync`].
        8 Synced { thread: u32, errno: u8 },
        /// Save the image as soon as there is only one process, and end.
        9 Freeze,
        /// Save all processes of a detached guest, and repeat the last report. This is the only message of its turn.
        10 Snapshot,
        /// The change of another guest, or of an earlier start on this host.
        11 Shared { change: SharedChange, is_of_this_host: bool },
        /// The answer to [`ToWorld::Disk`]. A write that has failed can have stored some `bytes`.
        12 Done { errno: u8, bytes: u64 },
        /// The other answer: the disk hangs, and nothing was done. `DiskResumed` follows some time later.
        13 DiskHangs,
        14 DiskResumed,
        /// The guest is killed. It runs no more code, and answers with its last turn.
        15 Kill,
        /// The most nanoseconds by which a timer is late, and for which a thread stalls.
        16 Delays { timers: u64, stalls: u64, slows_busy_threads: u8 },
        /// Further bytes for the readers of [`AGENT`].
        17 Orders { data: Vec<u8> },
        /// A signal for the processes that handle it, or for all if none does.
        18 SignalHandlers { signal: u8 },
        /// Runs a command beside the guest's processes. Zeros separate its arguments.
        19 Visitor { number: u32, arguments: Vec<u8> },
        /// A detached guest gets its host, by further messages of [`Setup`].
        20 Attach,
    }
}

messages! {
    enum ToWorld {
        /// Ends each turn. `wake_at` is when the guest has work again.
        0 Report { now: u64, wake_at: u64, hash: u64 },
        1 Connect { id: u32, address: u32, port: u16 },
        2 Listen { port: u16 },
        3 Unlisten { port: u16 },
        4 Data { id: u32, data: Vec<u8> },
        5 Finish { id: u32 },
        6 Close { id: u32, resets: bool },
        /// These bytes have left the guest's receive buffer.
        7 Credit { id: u32, bytes: u64 },
        8 Output { data: Vec<u8> },
        /// The last message before `Report`. The world's next turn has only the answer, shared changes and the time.
        9 Disk { work: DiskWork },
        10 Read { path: Vec<u8> },
        11 Unsupported { call: Vec<u8> },
        12 Outside { place: Vec<u8> },
        13 Reached { limit: Bound },
        14 ForcedSwitch,
        15 End { ending: Ending },
        /// A change of a shared volume, which takes effect before any other guest runs.
        16 Shared { change: SharedChange },
        /// Bytes that were changed through a mapping. The file's next sync reports an error.
        17 WriteBack { inode: u32, position: u64, data: Vec<u8> },
        18 Discard { inode: u32 },
        /// Syncs a file or a folder, and the journal. 0 stands for a real one.
        19 Sync { inode: u32, thread: u32 },
        /// For the next start on this host.
        20 Keep { setup: Setup },
        /// The options of a connection: keep-alive in seconds, and `TCP_USER_TIMEOUT` in milliseconds. 0 is off.
        21 Timeouts { id: u32, idle: u32, interval: u32, probes: u32, unacknowledged: u32 },
        /// It asked for something that a real Linux can lack, too.
        22 Absent { feature: Vec<u8> },
        /// Bytes for the device of notes. `writer` identifies the open file.
        23 Note { writer: u32, data: Vec<u8> },
        /// A thread with this name is slowed down.
        24 Busy { thread: Vec<u8> },
        /// Bytes that were written to [`AGENT`].
        25 Agent { data: Vec<u8> },
        /// It has a frame of its own, and the turn goes on after the reply.
        26 Ask { question: Question },
        /// A system call has returned. This message must have no effect on the run.
        27 Call { now: u64, text: Vec<u8> },
        28 VisitorOutput { number: u32, data: Vec<u8> },
        29 VisitorEnded { number: u32, ending: Ending },
        /// [`ToGuest::Snapshot`] has succeeded.
        30 Saved,
    }
}

messages! {
    enum Question {
        /// The reply has the next messages of the first turn, or none after the last.
        0 Setup,
        1 Status { path: Vec<u8> },
        2 Names { path: Vec<u8> },
        3 Content { path: Vec<u8> },
        /// A detached guest is about to use a name, or to list it. The reply is `Failed` if the host has changed that.
        4 Unchanged { path: Vec<u8>, lists: bool },
    }
}

messages! {
    /// The reply to a question about a real file. That about a folder has one message for each name.
    enum Reply {
        0 Failed { errno: u8 },
        1 Status { mode: u32, size: u64, modified: i64, target: Vec<u8> },
        2 Name { name: Vec<u8>, kind: u32 },
        /// The real path from which the loader opens it.
        3 Content { place: Vec<u8> },
        /// Comes before the status of a file that has an owner.
        4 Owner { user: u32, group: u32 },
    }
}

messages! {
    /// A change of the guest's own files. The guest makes it only after the host's disk has.
    enum DiskWork {
        /// Appends changes of names. They survive together or not at all.
        0 Journal { records: Vec<u8> },
        1 Write { inode: u32, position: u64, data: Vec<u8> },
        2 Resize { inode: u32, size: u64 },
        /// Makes the copy of a real file as durable as that was.
        3 Secure { inode: u32 },
        /// Asks for the free bytes.
        4 Space { path: Vec<u8> },
    }
}

messages! {
    enum Bound {
        0 Threads,
        1 Processes,
        2 OpenFiles,
        3 Files,
        4 FileBytes,
        5 Output,
        6 Memory,
        7 Forks,
        8 FileSize,
        9 KernelMemory,
    }
}

messages! {
    enum Ending {
        0 Exited { code: u8 },
        1 Signaled { signal: u8 },
        2 CannotStart { cause: Vec<u8> },
        3 EndlessLoop { thread: Vec<u8> },
        4 Reached { limit: Bound },
        5 TooSlow,
        /// With the error of writing the image, or 0.
        6 Frozen { errno: u16 },
        /// The guest has used a socket or a pipe that another guest has created on a shared volume.
        7 SharedSocket { path: Vec<u8> },
    }
}

messages! {
    /// A record of the journal.
    enum Change {
        /// Creates an inode, or changes its mode. `target` is that of a symbolic link.
        0 Inode { inode: u32, mode: u32, target: Vec<u8> },
        1 Link { path: Vec<u8>, inode: u32 },
        2 Unlink { path: Vec<u8> },
        /// Moves a name of the guest's own, and all names below it.
        3 Move { from: Vec<u8>, to: Vec<u8> },
        /// The copy of a real file keeps the number that `stat` has shown for that.
        4 Number { inode: u32, number: u64 },
        /// Sets an extended attribute.
        5 Attribute { inode: u32, name: Vec<u8>, value: Vec<u8> },
        6 NoAttribute { inode: u32, name: Vec<u8> },
        7 Owner { inode: u32, user: u32, group: u32 },
        /// Changes a folder that has no inode on the disk.
        8 Folder { path: Vec<u8>, mode: u32, user: u32, group: u32 },
        /// A new container has taken the place of the old one. See [`is_replaced`].
        9 Replace { root: Vec<u8>, volumes: Vec<u8> },
    }
}

/// Whether [`Change::Replace`] undoes the changes of a path below `root`. Zeros separate the volumes, which count from
/// `root`.
pub fn is_replaced(path: &[u8], root: &[u8], volumes: &[u8]) -> bool {
    let Some(path @ ([] | [b'/', ..])) = path.strip_prefix(root) else { return false };
    let has_it = |volume: &[u8]| !volume.is_empty() && matches!(path.strip_prefix(volume), Some([] | [b'/', ..]));
    !volumes.split(|byte| *byte == 0).any(has_it)
}
