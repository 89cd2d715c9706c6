//! Sets up the files and the first process, and starts the command.

use super::Kernel;
use super::objects::Kind;
use super::state::{FIRST_PROCESS, Process, Random, STACK_SIZE, STACK_TOP, Thread};
use crate::abi::{
    EACCES, ELOOP, ENOENT, ENOEXEC, ENOTDIR, Errno, O_RDONLY, O_WRONLY, S_IFCHR, S_IFDIR, S_IFLNK, S_IFREG,
};
use crate::protocol::{Ending, Setup};
use crate::real::{Context, clock};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

const MEMORY: &str = "MemTotal:        4194304 kB\nMemFree:         3145728 kB\nMemAvailable:    3145728 kB\n";
const PROCESSOR: &str = "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\n\n";

/// The path, the type, and the content or the target.
const BUILT_IN: &[(&str, u32, &str)] = &[
    ("/dev", S_IFDIR, ""),
    ("/dev/shm", S_IFDIR, ""),
    ("/dev/null", S_IFCHR, "null"),
    ("/dev/zero", S_IFCHR, "zero"),
    ("/dev/random", S_IFCHR, "random"),
    ("/dev/urandom", S_IFCHR, "random"),
    ("/dev/tty", S_IFCHR, "tty"),
    ("/dev/fd", S_IFLNK, "/proc/self/fd"),
    ("/dev/stdin", S_IFLNK, "/proc/self/fd/0"),
    ("/dev/stdout", S_IFLNK, "/proc/self/fd/1"),
    ("/dev/stderr", S_IFLNK, "/proc/self/fd/2"),
    ("/proc", S_IFDIR, ""),
    ("/proc/self/fd", S_IFDIR, ""),
    ("/proc/cpuinfo", S_IFREG, PROCESSOR),
    ("/proc/meminfo", S_IFREG, MEMORY),
    ("/proc/stat", S_IFREG, "cpu  0 0 0 0 0 0 0 0 0 0\ncpu0 0 0 0 0 0 0 0 0 0 0\nbtime 0\n"),
    ("/sys", S_IFDIR, ""),
    ("/sys/devices/system/cpu/online", S_IFREG, "0\n"),
    ("/sys/devices/system/cpu/possible", S_IFREG, "0\n"),
];

#[derive(Default)]
pub(super) struct Command {
    arguments: Vec<Vec<u8>>,
    variables: Vec<Vec<u8>>,
    pub(super) folder: Vec<u8>,
}

impl Kernel {
    /// Takes the host and its files from the world's first turn.
    pub(super) fn furnish(&mut self, keeps_clock: bool) -> Command {
        self.tree.create_store();
        for (path, kind, content) in BUILT_IN {
            self.tree.give(path.as_bytes(), *kind, content.as_bytes());
        }
        // glibc finds the stack of the first thread there.
        let stack = format!("{:x}-{STACK_TOP:x} rw-p 00000000 00:00 0 [stack]\n", STACK_TOP - STACK_SIZE);
        self.tree.give(b"/proc/self/maps", S_IFREG, stack.as_bytes());
        let mut command = Command::default();
        for message in self.link.receive() {
            match message {
                Setup::Machine { seed, name, address, now, wall_offset } => {
                    let mut seeds = Random(seed);
                    (self.entropy, self.scheduler.choices) = (Random(seeds.draw()), Random(seeds.draw()));
                    (self.host_name, self.address) = (name, address);
                    self.link.lead = if keeps_clock { clock::now().wrapping_sub(now) } else { 0 };
                    self.link.set_clock(now, wall_offset);
                }
                Setup::Argument { text } => command.arguments.push(text),
                Setup::Variable { text } => command.variables.push(text),
                Setup::WorkingFolder { path } => command.folder = path,
                Setup::File { path, content } => self.tree.give(&path, S_IFREG, &content),
                Setup::EmptyFolder { path } => self.tree.give(&path, S_IFDIR, b""),
                Setup::Journal { records } => self.tree.replay(&records),
                Setup::Content { inode, content, size } => self.tree.restore(inode, &content, size),
            }
        }
        self.tree.drop_orphans();
        command
    }

    pub(super) fn set_up(&mut self, context: Context) {
        let Command { arguments, variables, folder } = self.furnish(false);
        let process = Process { parent: 1, group: FIRST_PROCESS, umask: 0o022, folder, ..Process::default() };
        self.scheduler.prints_calls = variables.iter().any(|variable| variable == b"SIM_GUEST_CALLS=1");
        (self.current, self.last_id) = (FIRST_PROCESS, FIRST_PROCESS);
        self.processes.insert(FIRST_PROCESS, process);
        self.threads.insert(FIRST_PROCESS, Thread { process: FIRST_PROCESS, context, ..Thread::default() });
        for (kind, flags) in [(Kind::Null, O_RDONLY), (Kind::Output, O_WRONLY), (Kind::Output, O_WRONLY)] {
            self.install(kind, flags).expect("no descriptor is free");
        }
        if let Err(cause) = self.start_command(&arguments, &variables) {
            self.end(Ending::CannotStart { cause: cause.into_bytes() });
        }
    }

    /// Searches `PATH` as `execvp` does.
    fn start_command(&mut self, arguments: &[Vec<u8>], variables: &[Vec<u8>]) -> Result<(), String> {
        let name = arguments.first().filter(|name| !name.is_empty()).ok_or("the command is empty")?;
        let search = variables.iter().find_map(|variable| variable.strip_prefix(b"PATH=")).unwrap_or(b"/bin:/usr/bin");
        let has_slash = name.contains(&b'/');
        let mut cause = String::from(if has_slash { "there is no such file" } else { "it is in no folder of PATH" });
        for folder in if has_slash { &b""[..] } else { search }.split(|byte| *byte == b':') {
            let path = if folder.is_empty() { name.clone() } else { [folder, b"/", name].concat() };
            let Err((errno, file)) = self.execute(&path, arguments.to_vec(), variables) else { return Ok(()) };
            let subject = if file == path {
                "it".into()
            } else {
                format!("its interpreter {:?}", String::from_utf8_lossy(&file))
            };
            match errno {
                ENOENT | ENOTDIR if file == path => {}
                EACCES => cause = format!("{subject} is not an executable file"),
                ENOENT => return Err(format!("{subject} does not exist")),
                ENOEXEC => {
                    return Err(format!("{subject} is neither a program for Linux on x86-64 nor a script with #!"));
                }
                ELOOP => return Err("it has too many levels of links or interpreters".into()),
                Errno(errno) => return Err(format!("loading it failed with error {errno}")),
            }
        }
        Err(cause)
    }
}
