//! Sets up the files and the first process, and starts the command.

use crate::kernel::prelude::*;
use crate::real::{Context, heap};

/// After this id, the next start counts from the beginning.
const LAST_CONTINUED_ID: Id = 1 << 21;

#[derive(Default)]
pub(crate) struct Command {
    arguments: Vec<Vec<u8>>,
    pub(crate) variables: Vec<Vec<u8>>,
    pub(crate) folder: Vec<u8>,
    credentials: Credentials,
    /// New files have owners, and the world's signals reach only the first process.
    pub(crate) is_container: bool,
    /// The first process has the id 1.
    pub(crate) is_init: bool,
    /// Standard input stays open.
    has_input: bool,
    /// `no-new-privileges`
    ignores_set_id_bits: bool,
}

impl Kernel {
    /// Takes the host and its files from the world's first turn.
    pub(crate) fn furnish(&mut self, keeps_clock: bool) -> Command {
        self.tree.contents.create_store();
        self.tree.give_system_files();

        self.take_setup(Command { credentials: Credentials::of_guest(), ..Command::default() }, keeps_clock)
    }

    /// Applies the world's messages of [`Setup`], and adds those about the command to `command`.
    pub(crate) fn take_setup(&mut self, mut command: Command, keeps_clock: bool) -> Command {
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
                Setup::Detached { last_inode } => {
                    (self.detached, self.tree.last_stored) = (Some(Default::default()), last_inode);
                }
                Setup::ReportsCalls => self.link.reports_calls = true,
                Setup::Container { user, group, groups, is_init, has_input } => {
                    let groups = groups.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
                    command.credentials = Credentials::of_container(Owner { user, group }, groups);
                    (command.is_container, command.is_init) = (true, is_init);
                    command.has_input = has_input;
                }
                Setup::Privileges { added, dropped, obeys_set_id_bits } => {
                    command.credentials.change_capabilities(added, dropped);
                    command.ignores_set_id_bits = !obeys_set_id_bits;
                }
                Setup::Shared { change, is_of_this_host } => self.receive_shared(change, is_of_this_host),
                // Each start of a container has new ids and new shared memory.
                Setup::LastId { .. } | Setup::InMemory { .. } if command.is_container => {}
                Setup::LastId { id } => self.last_id = self.last_id.max(id % LAST_CONTINUED_ID),
                files => self.tree.restore(files),
            }
        }
        self.tree.drop_orphans();
        self.link.setup_bytes = heap::used();
        command
    }

    pub(crate) fn set_up(&mut self, context: Context) {
        self.command = self.furnish(false);
        let arguments = core::mem::take(&mut self.command.arguments);
        let variables = &self.command.variables;
        self.scheduler.prints_calls = variables.iter().any(|variable| variable == b"SIM_GUEST_CALLS=1");

        self.last_id = self.last_id.max(FIRST_PROCESS);
        self.add_process(self.first_process(), context);
        if let Err(cause) = self.start_command(&arguments) {
            let cause = cause.unwrap_or_else(|| "it is on the host's disk".into());
            self.last_turn(Ending::CannotStart { cause: cause.into_bytes() });
        }
    }

    /// Adds a process whose parent is outside, and makes it the current one. It has no program yet.
    pub(crate) fn add_process(&mut self, id: Id, context: Context) {
        (self.current, self.last_id) = (id, self.last_id.max(id));
        let process = Process {
            parent: self.outside(),
            group: id,
            session: INIT,
            memory_of: self.first_process(),
            umask: 0o022,
            folder: self.command.folder.clone(),
            started: clock::now(),
            ..Process::default()
        };
        self.processes.insert(id, process);
        let credentials = self.command.credentials.clone();
        let controls = BTreeMap::from_iter(self.command.ignores_set_id_bits.then_some((PR_SET_NO_NEW_PRIVS, 1)));
        self.threads.insert(id, Thread { process: id, context, credentials, controls, ..Thread::default() });
        // A health check has no input.
        let input = if self.command.has_input && id == self.first_process() { Device::Input } else { Device::Null };
        for (device, flags) in [(input, O_RDONLY), (Device::Output, O_WRONLY), (Device::Output, O_WRONLY)] {
            self.install(Kind::Device(device), flags).expect("no descriptor is free");
        }
    }

    /// Searches `PATH` as `execvp` does. The error is the cause, or `None` if the call waits and will be tried again.
    pub(crate) fn start_command(&mut self, arguments: &[Vec<u8>]) -> Result<(), Option<String>> {
        let variables = self.command.variables.clone();
        let name = arguments.first().filter(|name| !name.is_empty()).ok_or(String::from("the command is empty"))?;
        let search = variables.iter().find_map(|variable| variable.strip_prefix(b"PATH=")).unwrap_or(b"/bin:/usr/bin");
        let has_slash = name.contains(&b'/');
        let mut cause = String::from(if has_slash { "there is no such file" } else { "it is in no folder of PATH" });
        for folder in if has_slash { &b""[..] } else { search }.split(|byte| *byte == b':') {
            let path = if folder.is_empty() { name.clone() } else { [folder, b"/", name].concat() };
            let Err((errno, file)) = self.execute(&path, arguments.to_vec(), &variables) else { return Ok(()) };
            let subject = if file == path {
                "it".into()
            } else {
                format!("its interpreter {:?}", String::from_utf8_lossy(&file))
            };
            return Err(Some(match errno {
                BLOCKED => return Err(None),
                ENOENT | ENOTDIR if file == path => continue,
                EACCES => {
                    cause = format!("{subject} is not an executable file");
                    continue;
                }
                ENOENT => format!("{subject} does not exist"),
                ENOEXEC => format!("{subject} is neither a program for Linux on x86-64 nor a script with #!"),
                ELOOP => "it has too many levels of links or interpreters".into(),
                Errno(errno) => format!("loading it failed with error {errno}"),
            }));
        }
        Err(Some(cause))
    }
}
