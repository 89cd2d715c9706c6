//! Signals: who gets them, and the calls that wait for them.

use crate::kernel::prelude::*;

pub(crate) const LAST_SIGNAL: u32 = 64;
/// The most real-time signals that wait for one thread or process.
pub(crate) const MAX_PENDING: usize = 4096;
pub(crate) const UNBLOCKABLE: u64 = bit(SIGKILL) | bit(SIGSTOP);

/// Only real-time signals wait more than once, and a timer counts what it could not send.
fn enqueue(pending: &mut Vec<SignalInfo>, info: SignalInfo) -> Answer<()> {
    if let Some(earlier) =
        pending.iter_mut().find(|earlier| [earlier.code, info.code] == [SI_TIMER; 2] && earlier.sender == info.sender)
    {
        earlier.user = earlier.user.saturating_add(info.user).saturating_add(1);
    } else if set_of(pending) & bit(info.signal) == 0 {
        pending.push(info);
    } else if info.signal >= SIGRTMIN {
        require(pending.len() < MAX_PENDING, EAGAIN)?;
        pending.push(info);
    }
    Ok(())
}

impl Kernel {
    pub(crate) fn action(&self, process: Id, signal: u32) -> Action {
        self.processes[&process].actions.get(&signal).copied().unwrap_or_default()
    }

    /// Without a terminal, the signals of job control do nothing by default. Process 1 gets only the signals that it
    /// handles.
    fn is_ignored(&self, process: Id, signal: u32) -> bool {
        match self.action(process, signal).handler {
            Action::DEFAULT if process == INIT => true,
            Action::DEFAULT => matches!(signal, SIGCHLD | SIGCONT..=SIGTTOU | SIGURG | SIGWINCH),
            handler => handler == Action::IGNORE,
        }
    }

    pub(crate) fn pending_set(&self, id: Id) -> u64 {
        let thread = &self.threads[&id];
        set_of(&thread.pending) | set_of(&self.processes[&thread.process].pending)
    }

    /// The next signal that the thread would handle or die of.
    pub(crate) fn deliverable(&self, id: Id) -> Option<u32> {
        let set @ 1.. = self.pending_set(id) else { return None };
        let Thread { mask, process, .. } = self.threads[&id];
        [SIGKILL]
            .into_iter()
            .chain(1..=LAST_SIGNAL)
            .find(|signal| set & !mask & bit(*signal) != 0 && !self.is_ignored(process, *signal))
    }

    /// Returns whether the thread takes the signal soon.
    fn offer(&mut self, id: Id, signal: u32) -> bool {
        let thread = &self.threads[&id];
        let (call, is_open) = (thread.call.as_ref(), thread.mask & bit(signal) == 0);
        let is_interruptible = call.and_then(|call| call.waited_for.as_ref()).is_none_or(Wait::is_interruptible);
        if call.is_some_and(|call| call.number == __NR_rt_sigtimedwait) || is_open && is_interruptible {
            self.wake(id);
        }
        is_open && is_interruptible
    }

    /// Makes a signal pending for one thread, or for any of a process.
    fn post(&mut self, threads: &[Id], is_for_process: bool, info: SignalInfo) -> Answer<()> {
        require(info.signal <= LAST_SIGNAL, EINVAL)?;
        if info.signal == SIGSTOP {
            return self.unsupported(format_args!("kill with SIGSTOP"), EPERM);
        }
        let Some(&first) = threads.first().filter(|_| info.signal != 0) else { return Ok(()) };
        let Thread { mask, process, .. } = self.threads[&first];
        if mask & bit(info.signal) == 0 && self.is_ignored(process, info.signal) {
            return Ok(());
        }

        let pending = match is_for_process {
            true => &mut self.processes.get_mut(&process).ok_or(ESRCH)?.pending,
            false => &mut self.threads.get_mut(first).ok_or(ESRCH)?.pending,
        };
        enqueue(pending, info)?;
        self.objects.update_observers(|kind| matches!(kind, Kind::Signals(set) if *set & bit(info.signal) != 0));
        let _ = threads.iter().any(|thread| self.offer(*thread, info.signal));
        Ok(())
    }

    pub(crate) fn signal_process(&mut self, id: Id, info: SignalInfo) -> Answer<()> {
        require(self.processes.contains_key(&id), ESRCH)?;
        self.post(&self.threads_of(id), true, info)
    }

    pub(crate) fn signal_thread(&mut self, id: Id, info: SignalInfo) -> Answer<()> {
        self.threads.get(id).ok_or(ESRCH)?;
        self.post(&[id], false, info)
    }

    /// What the current process sends: the given `siginfo_t`, or that of a plain `kill`.
    pub(crate) fn own_signal(&self, signal: u32, given: Ptr<SignalInfo>) -> Answer<SignalInfo> {
        Ok(SignalInfo { signal, ..given.optional()?.unwrap_or(self.plain_signal(signal)) })
    }

    fn plain_signal(&self, signal: u32) -> SignalInfo {
        SignalInfo { user: self.credentials().user.real, ..SignalInfo::new(signal, SI_USER as i32, self.process_id()) }
    }

    /// Signals the current thread.
    pub(crate) fn raise(&mut self, signal: u32) {
        let _ = self.signal_thread(self.current, self.plain_signal(signal));
    }

    /// Sends a signal from the world.
    pub(crate) fn signal_all(&mut self, signal: u32) {
        for id in self.processes.keys().copied().collect::<Vec<_>>() {
            let _ = self.signal_process(id, SignalInfo::new(signal, SI_USER as i32, self.outside()));
        }
    }

    /// Sends a signal as a container engine does.
    pub(crate) fn signal_first(&mut self, signal: u32) {
        let _ = self.signal_process(self.first_process(), SignalInfo::new(signal, SI_USER as i32, self.outside()));
    }

    pub(crate) fn kill(&mut self, whom: i32, signal: u32, given: Ptr<SignalInfo>) -> Answer<()> {
        require(whom != INIT as i32 || self.command.is_init, EPERM)?;
        let (info, own) = (self.own_signal(signal, given)?, self.process_id());
        let id = if whom == 0 { self.process().group } else { whom.unsigned_abs() };
        let targets = self.processes.iter().filter(|(other, process)| match whom {
            1.. => **other == self.threads.get(id).map_or(id, |thread| thread.process),
            -1 => ![own, INIT].contains(other),
            _ => process.group == id,
        });
        let mut targets: Vec<Id> = targets.map(|(id, _)| *id).collect();
        require(!targets.is_empty(), ESRCH)?;
        targets.retain(|id| self.credentials().may_signal(self.credentials_of(*id)));
        require(!targets.is_empty() || whom == -1, EPERM)?;
        targets.into_iter().try_for_each(|id| self.signal_process(id, info))
    }

    pub(crate) fn kill_thread(
        &mut self,
        process: Option<Id>,
        id: Id,
        signal: u32,
        given: Ptr<SignalInfo>,
    ) -> Answer<()> {
        require(id as i32 > 0, EINVAL)?;
        require(process.is_none() || process == self.threads.get(id).map(|thread| thread.process), ESRCH)?;
        let info = self.own_signal(signal, given)?;
        self.signal_thread(id, SignalInfo { code: if given.is_null() { SI_TKILL } else { info.code }, ..info })
    }

    pub(crate) fn set_action(&mut self, signal: u32, new: Ptr<Action>, old: Ptr<Action>) -> Answer<()> {
        let (new, process) = (new.optional()?, self.process_id());
        require((1..=LAST_SIGNAL).contains(&signal) && (new.is_none() || bit(signal) & UNBLOCKABLE == 0), EINVAL)?;

        let before = self.action(process, signal);
        if let Some(action) = new {
            self.process().actions.insert(signal, action);
            while self.is_ignored(process, signal) && self.take_pending(bit(signal)).is_some() {}
        }
        old.write_optional(before)
    }

    pub(crate) fn set_mask(&mut self, how: u32, new: Ptr<u64>, old: Ptr<u64>) -> Answer<()> {
        let before = self.thread().mask;
        let mask = !UNBLOCKABLE
            & match (new.optional()?, how) {
                (None, _) => before,
                (Some(set), SIG_BLOCK) => before | set,
                (Some(set), SIG_UNBLOCK) => before & !set,
                (Some(set), SIG_SETMASK) => set,
                _ => return Err(EINVAL),
            };
        self.thread().mask = mask;

        // An ignored signal waits only while it is blocked.
        while self.deliverable(self.current).is_none() && self.take_pending(before & !mask).is_some() {}
        old.write_optional(before)
    }

    /// Sets the mask for the current call alone.
    pub(crate) fn with_mask(&mut self, mask: Ptr<u64>) -> Answer<&mut Self> {
        if let Some(mask) = mask.optional()? {
            let thread = self.thread();
            thread.saved_mask.get_or_insert(thread.mask);
            thread.mask = mask & !UNBLOCKABLE;
        }
        Ok(self)
    }

    /// Takes the lowest pending signal of a set.
    pub(crate) fn take_pending(&mut self, set: u64) -> Option<SignalInfo> {
        let signal = (self.pending_set(self.current) & set).trailing_zeros() + 1;
        let take = |pending: &mut Vec<SignalInfo>| pending.extract_if(.., |info| info.signal == signal).next();
        let info = take(&mut self.thread().pending).or_else(|| take(&mut self.process().pending))?;
        if info.code == SI_TIMER
            && let Ok(timer) = self.signal_timer(info.sender)
        {
            timer.overruns = info.user;
        }
        Some(info)
    }

    pub(crate) fn await_signal(&mut self, set: Ptr<u64>, to: Ptr<SignalInfo>, timeout: Ptr<timespec>) -> Answer {
        let (set, deadline) = (set.read()? & !UNBLOCKABLE, after(timeout)?);
        match self.take_pending(set) {
            Some(info) => to.write_optional(info).map(|()| info.signal.into()),
            None if self.has_expired(deadline) => Err(EAGAIN),
            None => self.block(Wait::Sleep, deadline),
        }
    }

    pub(crate) fn signal_descriptor(&mut self, fd: Fd, set: Ptr<u64>, flags: u32) -> Answer {
        let new = set.read()? & !UNBLOCKABLE;
        if fd == Fd(-1) {
            return self.install_both_ways(Kind::Signals(new), flags);
        }
        let id = self.object_id(fd)?;
        let Kind::Signals(set) = &mut self.objects.get(id).kind else { return Err(EINVAL) };
        *set = new;
        self.objects.changed(id);
        Ok(fd.0 as u64)
    }

    pub(crate) fn read_signals(&mut self, id: Id, set: u64, into: &Buffers) -> Answer {
        let (size, mut done) = (size_of::<SignalRecord>() as u64, 0);
        require(into.length() >= size, EINVAL)?;
        while done + size <= into.length()
            && let Some(SignalInfo { signal, errno, code, sender, user, value, .. }) = self.take_pending(set)
        {
            let head = SignalRecord { signal, errno, code, ..SignalRecord::default() };
            let record = match code {
                SI_TIMER => {
                    SignalRecord { timer: sender, overruns: user, number: value as u32, pointer: value, ..head }
                }
                1.. => SignalRecord { process: sender, user, status: value as u32, ..head },
                _ => SignalRecord { process: sender, user, number: value as u32, pointer: value, ..head },
            };
            done += into.scatter(done, bytes_of(&record))?;
        }
        if done > 0 { Ok(done) } else { self.wait_for(id, POLLIN, 0, NEVER) }
    }
}
