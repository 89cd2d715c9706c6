//! Sets up the files and the first process, and starts the command.

use crate::kernel::prelude::*;
use crate::real::{Context, heap};

/// After this id, the next start counts from the beginning.
const LAST_CONTINUED_ID: Id = 1 << 21;

#[derive(Default)]
pub(crate) struct Command {
    arguments: Vec<Vec<u8>>,
    variables: Vec<Vec<u8>>,
    pub(crate) folder: Vec<u8>,
}

impl Kernel {
    /// Takes the host and its files from the world's first turn.
    pub(crate) fn furnish(&mut self, keeps_clock: bool) -> Command {
        self.tree.contents.create_store();
        self.tree.give_system_files();

        let mut command = Command::default();
        let parts = core::iter::repeat_with(|| questions::ask(Question::Setup));
        for message in parts.take_while(|part| !part.is_empty()).flatten() {
            match message {
                Setup::Machine { seed, name, address, booted, now, wall_offset } => {
                    (self.seed, self.host_name, self.address) = (seed, name, address);
                    self.link.lead = if keeps_clock { clock::now().wrapping_sub(now) } else { booted.wrapping_neg() };
                    self.link.set_clock(now, wall_offset);
                }
                Setup::Argument { text } => command.arguments.push(text),
                Setup::Variable { text } => command.variables.push(text),
                Setup::WorkingFolder { path } => command.folder = path,
                Setup::ReportsCalls => self.link.reports_calls = true,
                Setup::LastId { id } => self.last_id = self.last_id.max(id % LAST_CONTINUED_ID),
                files => self.tree.restore(files),
            }
        }
        self.tree.drop_orphans();
        self.link.setup_bytes = heap::used();
        command
    }

    pub(crate) fn set_up(&mut self, context: Context) {
        let Command { arguments, variables, folder } = self.furnish(false);
        self.scheduler.prints_calls = variables.iter().any(|variable| variable == b"SIM_GUEST_CALLS=1");

        self.add_process(FIRST_PROCESS, folder, context);
        if let Err(cause) = self.start_command(&arguments, &variables) {
            self.last_turn(Ending::CannotStart { cause: cause.into_bytes() });
        }
    }

    /// Adds a process whose parent is outside, and makes it the current one. It has no program yet.
    pub(crate) fn add_process(&mut self, id: Id, folder: Vec<u8>, context: Context) {
        (self.current, self.last_id) = (id, self.last_id.max(id));
        let process = Process {
            parent: INIT,
            group: id,
            session: INIT,
            memory_of: FIRST_PROCESS,
            umask: 0o022,
            folder,
            started: clock::now(),
            ..Process::default()
        };
        self.processes.insert(id, process);
        self.threads.insert(id, Thread { process: id, context, ..Thread::default() });
        for (device, flags) in [(Device::Null, O_RDONLY), (Device::Output, O_WRONLY), (Device::Output, O_WRONLY)] {
            self.install(Kind::Device(device), flags).expect("no descriptor is free");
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
