//! The parts of `/proc` that show the guest's state. Sizes of memory are constants, because the real ones depend on the machine.

use super::tree::number_of_path;
use crate::kernel::prelude::*;
use alloc::string::ToString;

const VIRTUAL_PAGES: u64 = 65_536;
const RESIDENT_PAGES: u64 = 4096;
const OF_MACHINE: [&str; 5] = ["loadavg", "self", "stat", "thread-self", "uptime"];
const OF_PROCESS: [&str; 17] = [
    "auxv",
    "cmdline",
    "comm",
    "cwd",
    "environ",
    "exe",
    "fd",
    "limits",
    "maps",
    "mountinfo",
    "mounts",
    "oom_score_adj",
    "root",
    "stat",
    "statm",
    "status",
    "task",
];
/// By the numbers of `getrlimit`.
const LIMITS: [(&str, &str); RLIM_NLIMITS as usize] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

pub(crate) enum Item {
    /// With the names that the tree does not have.
    Folder(Vec<String>),
    Text(Vec<u8>),
    Link(Vec<u8>),
    Descriptor(Id),
}

impl Item {
    pub(crate) fn node(&self, path: &[u8]) -> Node {
        let mode = match self {
            Item::Folder(_) => S_IFDIR | 0o555,
            Item::Text(_) => S_IFREG | 0o444,
            Item::Link(_) | Item::Descriptor(_) => S_IFLNK | 0o777,
        };
        Node { inode: None, status: Status::new(Volume::Proc, number_of_path(path), mode) }
    }
}

fn text(text: String) -> Item {
    Item::Text(text.into())
}

fn folder(names: impl IntoIterator<Item = impl ToString>) -> Item {
    Item::Folder(names.into_iter().map(|name| name.to_string()).collect())
}

fn uuid(mut random: Random) -> Item {
    let [a, b, c, d, e] = [32, 16, 12, 12, 48].map(|bits| random.draw() >> (64 - bits));
    text(format!("{a:08x}-{b:04x}-4{c:03x}-8{d:03x}-{e:012x}\n"))
}

fn limits(process: &Process) -> String {
    let shown = |limit: u64| if limit == u64::MAX { "unlimited".into() } else { limit.to_string() };
    let rows = (0..).zip(LIMITS).map(|(resource, (name, unit))| {
        let rlimit { rlim_cur, rlim_max } = process.limit(resource);
        format!("Max {name:<22}{:<21}{:<21}{unit:<10}\n", shown(rlim_cur), shown(rlim_max))
    });
    format!("{:<26}{:<21}{:<21}Units\n{}", "Limit", "Soft Limit", "Hard Limit", rows.collect::<String>())
}

impl Kernel {
    /// Creates a file without a name that has the present text.
    pub(crate) fn snapshot_of_proc(&mut self, path: &[u8]) -> Option<u32> {
        let item = self.proc_item(path)?;
        let Item::Text(text) = &item else { return None };
        let inode = self.tree.create_volatile(S_IFREG, text);
        self.tree.inode(inode).status = Status { links: 0, size: text.len() as u64, ..item.node(path).status };
        Some(inode)
    }

    /// The path has no links in it.
    pub(crate) fn proc_item(&self, path: &[u8]) -> Option<Item> {
        let names: Vec<&str> = str::from_utf8(path.strip_prefix(b"/proc")?).ok()?.split('/').collect();
        let uptime = clock::now() + clock::UPTIME;
        let (ticks, booted) = (uptime / CLOCK_TICK, clock::wall().saturating_sub(uptime) / SECOND);
        Some(match names.strip_prefix(&[""])? {
            [] => folder(self.processes.keys().map(Id::to_string).chain(OF_MACHINE.map(String::from))),
            ["self"] => Item::Link(self.process_id().to_string().into()),
            ["thread-self"] => Item::Link(format!("{}/task/{}", self.process_id(), self.current).into()),
            ["loadavg"] => text(format!("0.00 0.00 0.00 1/{} {}\n", self.threads.len(), self.last_id)),
            ["uptime"] => text(format!("{0}.{1:02} {0}.{1:02}\n", ticks / 100, ticks % 100)),
            ["stat"] => text(format!(
                "cpu  0 0 0 {ticks} 0 0 0 0 0 0\ncpu0 0 0 0 {ticks} 0 0 0 0 0 0\nintr 0\nctxt 0\nbtime {booted}\nprocesses {}\nprocs_running 1\nprocs_blocked 0\n",
                self.last_id
            )),
            ["sys", "kernel", "hostname"] => Item::Text([&self.host_name[..], b"\n"].concat()),
            ["sys", "kernel", "random", "boot_id"] => uuid(Random(mix(self.address.into(), self.link.lead))),
            ["sys", "kernel", "random", "uuid"] => uuid(Random(mix(self.seed, uptime))),
            ["net", name] => text(self.network_table(name)?),
            [process, "task", thread, rest @ ..] if !rest.starts_with(&["task"]) || rest.len() == 1 => {
                let (process, thread) = (process.parse().ok()?, thread.parse().ok()?);
                self.threads
                    .get(thread)
                    .filter(|thread| thread.process == process)
                    .and_then(|_| self.process_item(process, thread, rest))?
            }
            [process, rest @ ..] => process.parse().ok().and_then(|id| self.process_item(id, id, rest))?,
        })
    }

    fn process_item(&self, id: Id, thread_id: Id, names: &[&str]) -> Option<Item> {
        let (process, ended) = (self.processes.get(&id)?, Thread::default());
        let thread = self.threads.get(thread_id).unwrap_or(&ended);
        let mounts = Volume::MOUNTS.iter().map(|(volume, root, kind, _)| (*volume as u8, root, kind));
        Some(match names {
            [] => folder(OF_PROCESS),
            ["auxv"] => Item::Text(process.launch.facts.clone()),
            ["cmdline"] => Item::Text(process.launch.arguments.clone()),
            ["comm"] => Item::Text([&thread.name[..], b"\n"].concat()),
            ["cwd"] => Item::Link(process.folder.clone()),
            ["environ"] => Item::Text(process.launch.variables.clone()),
            ["exe"] => Item::Link(process.program.clone()),
            ["fd"] => folder(process.descriptors.keys()),
            ["fd", number] => Item::Descriptor(process.descriptors.get(&number.parse().ok()?)?.object),
            ["limits"] => text(limits(process)),
            // glibc finds the stack of the first thread there.
            ["maps"] => text(format!("{:x}-{STACK_TOP:x} rw-p 00000000 00:00 0 [stack]\n", STACK_TOP - STACK_SIZE)),
            ["mountinfo"] => text(
                mounts
                    .map(|(id, root, kind)| format!("{id} 1 0:{id} / {root} rw,relatime - {kind} {kind} rw\n"))
                    .collect(),
            ),
            ["mounts"] => {
                text(mounts.map(|(_, root, kind)| format!("{kind} {root} {kind} rw,relatime 0 0\n")).collect())
            }
            ["net"] => Item::Link(b"/proc/net".into()),
            ["oom_score_adj"] => text("0\n".into()),
            ["root"] => Item::Link(b"/".into()),
            ["statm"] => text(format!("{VIRTUAL_PAGES} {RESIDENT_PAGES} 0 0 0 {RESIDENT_PAGES} 0\n")),
            [name @ ("stat" | "status")] => text(self.summary(id, (thread_id, thread), *name == "stat")),
            ["task"] => folder(self.threads_of(id)),
            _ => return None,
        })
    }

    /// The text of `stat` or `status`; see proc(5).
    fn summary(&self, id: Id, (thread_id, thread): (Id, &Thread), is_one_line: bool) -> String {
        let process @ Process { parent, group, session, umask, exit_signal, .. } = &self.processes[&id];
        let (name, threads, blocked, nice) =
            (String::from_utf8_lossy(&thread.name), self.threads_of(id).len(), thread.mask, thread.nice);
        let state = match (process.status, thread.is_blocked) {
            (Some(_), _) => "Z (zombie)",
            (_, true) => "S (sleeping)",
            (_, false) => "R (running)",
        };
        let with = |handlers: Range<u64>| {
            process
                .actions
                .iter()
                .filter(|(_, action)| handlers.contains(&action.handler))
                .map(|(signal, _)| bit(*signal))
                .sum::<u64>()
        };
        let (ignored, caught) = (with(Action::IGNORE..Action::IGNORE + 1), with(Action::IGNORE + 1..u64::MAX));
        let (pending, shared) = (set_of(&thread.pending), set_of(&process.pending));

        if is_one_line {
            let cpu = self.cpu_of(id).filter(|_| id == thread_id).unwrap_or(thread.cpu);
            let [cpu, children, started] =
                [cpu, process.children_cpu, process.started + clock::UPTIME].map(|time| time / CLOCK_TICK);
            let (priority, size, unlimited, stack) = (20 + nice, VIRTUAL_PAGES * PAGE, u64::MAX, process.launch.stack);
            return format!(
                "{thread_id} ({name}) {state:.1} {parent} {group} {session} 0 -1 0 0 0 0 0 {cpu} 0 {children} 0 {priority} {nice} \
                 {threads} 0 {started} {size} {RESIDENT_PAGES} {unlimited} 0 0 {stack} 0 0 {pending} {blocked} {ignored} {caught} \
                 0 0 0 {exit_signal} 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
            );
        }
        let [size, resident] = [VIRTUAL_PAGES * 4, RESIDENT_PAGES * 4];
        let Credentials { user, group, groups: others, effective, .. } = self.credentials_of(thread_id);
        let [users, groups] =
            [user, group].map(|ids| format!("\t{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.files));
        let others = others.iter().map(u32::to_string).collect::<Vec<_>>().join(" ");
        format!(
            "Name:\t{name}\nUmask:\t{umask:04o}\nState:\t{state}\nTgid:\t{id}\nPid:\t{thread_id}\nPPid:\t{parent}\nTracerPid:\t0\n\
             Uid:{users}\nGid:{groups}\nFDSize:\t1024\nGroups:\t{others}\n\
             VmPeak:\t{size} kB\nVmSize:\t{size} kB\nVmHWM:\t{resident} kB\n\
             VmRSS:\t{resident} kB\nVmSwap:\t0 kB\nThreads:\t{threads}\nSigPnd:\t{pending:016x}\nShdPnd:\t{shared:016x}\n\
             SigBlk:\t{blocked:016x}\nSigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\nCapEff:\t{effective:016x}\n\
             Cpus_allowed:\t1\nCpus_allowed_list:\t0\nMems_allowed:\t1\nMems_allowed_list:\t0\n\
             voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n"
        )
    }
}
