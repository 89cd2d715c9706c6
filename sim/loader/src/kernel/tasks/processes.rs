//! The start and the end of processes, and their groups.

use crate::kernel::prelude::*;
use crate::kernel::time::usage;

/// Simulated nanoseconds. Without them, time would stand still while a program starts children that fail at once.
const FORK_COST: u64 = 300_000;
const MINUTE: u64 = 60 * SECOND;
/// The options of a wait that make no difference, because no process ever stops.
const WITHOUT_EFFECT: u32 = WUNTRACED | WCONTINUED | __WNOTHREAD | __WCLONE | __WALL;

/// The id, the user and the status of a child that has ended.
type Ended = (Id, u32, u32);

/// The `siginfo_t` of a child that has ended.
fn child_info((child, user, status): Ended) -> SignalInfo {
    let (code, value) = if status & 0x7f == 0 { (CLD_EXITED, status >> 8) } else { (CLD_KILLED, status & 0x7f) };
    SignalInfo { value: value.into(), user, ..SignalInfo::new(SIGCHLD, code as i32, child) }
}

impl Kernel {
    pub(crate) fn copy_process(&mut self, id: Id, flags: u32) -> Answer<()> {
        let (now, (since, forks)) = (clock::now(), self.forks);
        self.forks = if now - since < MINUTE { (since, forks + 1) } else { (now, 1) };
        if self.forks.1 > MAX_FORKS_PER_MINUTE {
            self.end(Ending::Reached { limit: Bound::Forks });
        }
        if self.processes.values().filter(|process| process.status.is_none()).count() >= MAX_PROCESSES {
            return self.reached(Bound::Processes, EAGAIN);
        }
        clock::advance(FORK_COST);

        let (parent, creator, own) = (self.process_id(), self.current, self.process());
        let child = Process {
            parent,
            creator,
            group: own.group,
            session: own.session,
            exit_signal: flags & CSIGNAL,
            started: now,
            program: own.program.clone(),
            launch: own.launch.clone(),
            folder: own.folder.clone(),
            umask: own.umask,
            limits: own.limits.clone(),
            descriptors: own.descriptors.clone(),
            actions: own.actions.clone(),
            memory_of: own.memory_of,
            ..Process::default()
        };
        child.descriptors.values().for_each(|descriptor| self.objects.get(descriptor.object).users += 1);
        self.processes.insert(id, child);
        if flags & CLONE_VM == 0 {
            self.give_own_memory(id);
        }
        Ok(())
    }

    /// The process gets a copy of the current memory, before any other thread runs.
    fn give_own_memory(&mut self, id: Id) {
        let space = self.space().clone();
        space.shared.values().for_each(|mapping| self.hold_mapping(mapping));
        self.processes.entry(id).and_modify(|process| (process.space, process.memory_of) = (space, id));
        self.unborn.push(id);
    }

    /// Ends the sharing of memory between the current process and others. Returns whether there was any.
    pub(crate) fn separate_memory(&mut self) -> bool {
        let own = self.process_id();
        let borrowers = self.processes.iter().filter(|(id, process)| (**id == own) != (process.memory_of == own));
        let borrowers: Vec<Id> = borrowers.map(|(id, _)| *id).collect();
        borrowers.iter().for_each(|id| self.give_own_memory(*id));
        !borrowers.is_empty()
    }

    pub(crate) fn exit_group(&mut self, code: u8) -> Answer {
        self.exit_process(u32::from(code) << 8)
    }

    /// `status` is as `wait4` returns it.
    pub(crate) fn exit_process(&mut self, status: u32) -> Answer {
        let id = self.process_id();
        let ending = match status & 0x7f {
            0 => Ending::Exited { code: (status >> 8) as u8 },
            signal => Ending::Signaled { signal: signal as u8 },
        };
        if id == self.first_process() {
            self.end(ending);
        }
        self.report_end_of_visitor(id, ending);

        self.release_robust_futexes_of(id);
        if self.process().memory_of == id {
            self.separate_memory();
            self.forget_mappings(0..u64::MAX);
        }
        self.close_where(|_, _| true);
        let user = self.credentials().user.real;
        let process = self.process();
        let Process { parent, group, session, exit_signal, former_cpu, children_cpu, .. } = *process;
        *process = Process {
            parent,
            group,
            session,
            exit_signal,
            former_cpu,
            children_cpu,
            memory_of: id,
            status: Some(status),
            user,
            ..Process::default()
        };
        self.threads_of(id).into_iter().for_each(|thread| self.remove_thread(thread));

        let mut ancestors = core::iter::successors(Some(parent), |id| Some(self.processes.get(id)?.parent));
        let heir =
            ancestors.find(|id| self.processes.get(id).is_some_and(|process| process.adopts_orphans)).unwrap_or(INIT);
        self.hand_over_children(|child| child.parent == id, (heir, heir));
        self.report_to_parent(id);
        self.objects.update_observers(|kind| matches!(kind, Kind::Process(watched) if *watched == id));
        self.wake_all(&Wait::Vfork(id));
        Err(NO_RESULT)
    }

    /// Does nothing while the process lives.
    fn report_to_parent(&mut self, id: Id) {
        let Process { parent, exit_signal, user, status: Some(status), .. } = self.processes[&id] else { return };
        let action = (parent != self.outside()).then(|| self.action(parent, SIGCHLD));
        if action.is_none_or(|action| action.handler == Action::IGNORE || action.has(SA_NOCLDWAIT)) {
            self.processes.remove(&id);
        }
        let _ = self.signal_process(parent, SignalInfo { signal: exit_signal, ..child_info((id, user, status)) });
        self.wake_all(&Wait::Change);
    }

    /// Gives children whose parent has died to another process and thread.
    pub(crate) fn hand_over_children(&mut self, is_chosen: impl Fn(&Process) -> bool, heir: (Id, Id)) {
        let children: Vec<_> = self
            .processes
            .iter()
            .filter(|(_, child)| is_chosen(child))
            .map(|(id, child)| (*id, child.parent))
            .collect();
        for (id, parent) in children {
            self.processes.entry(id).and_modify(|child| (child.parent, child.creator) = heir);
            for thread in self.threads_of(id) {
                let signal = self.threads[&thread].controls.get(&PR_SET_PDEATHSIG).map_or(0, |signal| *signal as u32);
                let _ = self.signal_process(id, SignalInfo::new(signal, SI_USER as i32, parent));
            }
            self.report_to_parent(id);
        }
    }

    /// `which` is as in `wait4`. `None` if no child has ended and the caller does not want to wait.
    fn reap(&mut self, which: i32, options: u32, used: Ptr<rusage>) -> Answer<Option<Ended>> {
        let (own, group) = (self.process_id(), if which == 0 { self.process().group } else { which.unsigned_abs() });
        let children = self.processes.iter().filter(|(id, child)| {
            child.parent == own && if which > 0 { **id == which as Id } else { which == -1 || child.group == group }
        });
        let (&id, child) = children.min_by_key(|(_, child)| child.status.is_none()).ok_or(ECHILD)?;
        let Some(status) = child.status.filter(|_| options & WEXITED != 0) else {
            return if options & WNOHANG == 0 { self.block(Wait::Change, NEVER) } else { Ok(None) };
        };

        let ended = (id, child.user, status);
        let cpu = child.former_cpu + child.children_cpu;
        if options & WNOWAIT == 0 {
            self.processes.remove(&id);
            self.process().children_cpu += cpu;
        }
        used.write_optional(usage(cpu)).map(|()| Some(ended))
    }

    pub(crate) fn wait4(&mut self, which: i32, to: Ptr<u32>, options: u32, used: Ptr<rusage>) -> Answer<Id> {
        only(options, WNOHANG | WITHOUT_EFFECT)?;
        self.reap(which, options | WEXITED, used)?
            .map_or(Ok(0), |(id, _, status)| to.write_optional(status).map(|()| id))
    }

    pub(crate) fn waitid(
        &mut self,
        kind: u32,
        id: i32,
        to: Ptr<SignalInfo>,
        options: u32,
        used: Ptr<rusage>,
    ) -> Answer<()> {
        only(options, WNOHANG | WNOWAIT | WEXITED | WITHOUT_EFFECT)?;
        require(options & (WEXITED | WSTOPPED | WCONTINUED) != 0, EINVAL)?;
        let (which, may_wait) = match (kind, id) {
            (P_ALL, _) => (-1, true),
            (P_PID, 1..) => (id, true),
            (P_PGID, 0..) => (-id, true),
            (P_PIDFD, 0..) => (self.process_of(Fd(id))? as i32, self.object(Fd(id))?.flags & O_NONBLOCK == 0),
            _ => return Err(EINVAL),
        };

        let ended = self.reap(which, options | when(!may_wait, WNOHANG), used)?;
        require(ended.is_some() || options & WNOHANG != 0, EAGAIN)?;
        to.write_optional(ended.map(child_info).unwrap_or_default())
    }

    pub(crate) fn open_process(&mut self, id: Id, flags: u32) -> Answer {
        require(id as i32 > 0 && flags & !O_NONBLOCK == 0, EINVAL)?;
        require(self.processes.contains_key(&id), ESRCH)?;
        self.install_both_ways(Kind::Process(id), flags | O_CLOEXEC)
    }

    /// The process of a `pidfd`, or of its folder in `/proc`.
    fn process_of(&mut self, fd: Fd) -> Answer<Id> {
        match &self.object(fd)?.kind {
            Kind::Process(id) => Ok(*id),
            Kind::Name { path, .. } if parent(path) == b"/proc" => {
                String::from_utf8_lossy(last_name(path)).parse().or(Err(EBADF))
            }
            _ => Err(EBADF),
        }
    }

    pub(crate) fn signal_by_descriptor(
        &mut self,
        fd: Fd,
        signal: u32,
        given: Ptr<SignalInfo>,
        flags: u32,
    ) -> Answer<()> {
        only(flags, 0)?;
        let id = self.process_of(fd)?;
        self.signal_process(id, self.own_signal(signal, given)?)
    }

    pub(crate) fn process_or_own(&mut self, id: Id) -> Answer<&mut Process> {
        if id == 0 { Ok(self.process()) } else { self.processes.get_mut(&id).ok_or(ESRCH) }
    }

    pub(crate) fn set_group(&mut self, id: Id, group: Id) -> Answer<()> {
        require(group as i32 >= 0, EINVAL)?;
        let (own, session) = (self.process_id(), self.process().session);
        let id = if id == 0 { own } else { id };
        let group = if group == 0 { id } else { group };
        let exists =
            group == id || self.processes.values().any(|other| (other.group, other.session) == (group, session));

        let process = self.process_or_own(id)?;
        require(id == own || process.parent == own, ESRCH)?;
        require(id == own || !process.has_executed, EACCES)?;
        require(process.session == session && session != id && exists, EPERM)?;
        process.group = group;
        Ok(())
    }

    pub(crate) fn start_session(&mut self) -> Answer<Id> {
        // The first process leads a group only because its parent is outside.
        let id = self.process_id();
        let is_leader = self.process().session == id
            || id != self.first_process() && self.processes.values().any(|other| other.group == id);
        require(!is_leader, EPERM)?;
        let process = self.process();
        (process.group, process.session) = (id, id);
        Ok(id)
    }
}
