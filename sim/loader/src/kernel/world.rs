//! The guest's half of the link to its world.

use crate::kernel::prelude::*;
use core::fmt::Arguments;

/// The real descriptor of the link.
pub(super) const LINK: u64 = 0;
/// The exit code after the world has closed the link.
pub(crate) const WORLD_HAS_ENDED: u64 = 1;
const MAX_NOTICES: usize = 100_000;
/// A longer turn is sent in several frames.
const LARGE_FRAME: usize = 4 << 20;

#[derive(Default)]
pub(crate) struct Link {
    outbox: Vec<u8>,
    inbox: Vec<u8>,
    /// The notices that were sent, encoded.
    notices: BTreeSet<Vec<u8>>,
    output_bytes: u64,
    /// The memory that the first turn has taken.
    pub(crate) setup_bytes: u64,
    pub(crate) is_freezing: bool,
    pub(crate) reports_calls: bool,
    /// See [`ToGuest::Orders`].
    pub(crate) orders: Vec<u8>,
    /// How far the guest's clock is ahead of its host's, wrapping. It counts from the boot, or goes on from an image.
    pub(crate) lead: u64,
}

impl Link {
    pub(crate) fn send(&mut self, message: &ToWorld) {
        if self.outbox.len() > LARGE_FRAME {
            self.flush();
        }
        if self.outbox.is_empty() {
            0_u32.put(&mut self.outbox);
        }
        message.put(&mut self.outbox);
    }

    fn flush(&mut self) {
        let length = self.outbox.len() as u32 - 4;
        self.outbox[..4].copy_from_slice(&length.to_le_bytes());
        if calls::write_all(LINK, &self.outbox).is_err() {
            calls::exit(WORLD_HAS_ENDED);
        }
        self.outbox.clear();
    }

    /// Takes the host's time.
    pub(crate) fn set_clock(&self, now: u64, wall_offset: u64) {
        clock::set(now.wrapping_add(self.lead), wall_offset.wrapping_sub(self.lead));
    }

    /// Ends the guest's turn.
    pub(crate) fn report(&mut self, wake_at: u64, hash: u64) {
        let on_host = |time: u64| if time == NEVER { NEVER } else { time.max(clock::now()).wrapping_sub(self.lead) };
        self.send(&ToWorld::Report { now: on_host(clock::now()), wake_at: on_host(wake_at), hash });
        self.flush();
    }
}

/// Waits for a frame. With `read_ahead` bytes, most need a single call.
pub(super) fn receive<T: Wire>(inbox: &mut Vec<u8>, read_ahead: usize) -> Vec<T> {
    let (mut have, mut need) = (0, 4);
    while have < need {
        inbox.resize(inbox.len().max(need).max(read_ahead), 0);
        have += calls::read_some(LINK, &mut inbox[have..]).unwrap_or_else(|_| calls::exit(WORLD_HAS_ENDED));
        need = 4 + u32::take(&mut &inbox[..have]).unwrap_or(0) as usize;
    }
    let mut rest = &inbox[4..need];
    core::iter::from_fn(|| (!rest.is_empty()).then(|| T::take(&mut rest).expect("invalid message"))).collect()
}

impl Kernel {
    /// Sends a notice, unless an equal one was sent.
    pub(crate) fn notify(&mut self, notice: ToWorld) {
        let mut key = Vec::new();
        notice.put(&mut key);
        let is_essential = matches!(notice, ToWorld::ForcedSwitch | ToWorld::Reached { .. });
        if (self.link.notices.len() < MAX_NOTICES || is_essential) && self.link.notices.insert(key) {
            self.link.send(&notice);
        }
    }

    /// Fails a call that is not simulated, and reports it.
    pub(crate) fn unsupported<T>(&mut self, call: Arguments<'_>, errno: Errno) -> Answer<T> {
        self.notify(ToWorld::Unsupported { call: format!("{call}").into_bytes() });
        Err(errno)
    }

    /// Fails a call as a Linux does that was built without the feature, and reports it.
    pub(crate) fn absent<T>(&mut self, feature: &str, errno: Errno) -> Answer<T> {
        self.notify(ToWorld::Absent { feature: feature.into() });
        Err(errno)
    }

    /// Fails a call at a limit, and reports it.
    pub(crate) fn reached<T>(&mut self, limit: Bound, errno: Errno) -> Answer<T> {
        self.notify(ToWorld::Reached { limit });
        Err(errno)
    }

    pub(crate) fn output(&mut self, data: Vec<u8>) {
        self.link.output_bytes += data.len() as u64;
        if self.link.output_bytes > MAX_OUTPUT_BYTES {
            self.end(Ending::Reached { limit: Bound::Output });
        }
        match self.current_visit() {
            Some(number) => self.link.send(&ToWorld::VisitorOutput { number, data }),
            None => self.link.send(&ToWorld::Output { data }),
        }
    }

    /// Has the host's disk do some work at once, and returns the bytes of its answer. No other thread runs meanwhile. If the
    /// disk hangs, the call waits, and is tried again from its start.
    pub(crate) fn ask_disk(&mut self, work: DiskWork) -> Answer {
        self.send_file_news();
        self.link.send(&ToWorld::Disk { work });
        self.scheduler.is_switch_due = true;
        match self.exchange(clock::now()).expect("the disk has not answered") {
            Err(BLOCKED) => self.block(Wait::Disk, NEVER),
            answer => answer,
        }
    }

    /// Returns `result` when these files, and all names, are durable.
    pub(crate) fn sync_files(&mut self, inodes: impl IntoIterator<Item = u32>, result: u64) -> Answer {
        for inode in inodes {
            self.write_back(inode);
            self.link.send(&ToWorld::Sync { inode, thread: self.current });
            self.thread().unconfirmed += 1;
        }
        if self.thread().unconfirmed == 0 { Ok(result) } else { self.finish_after(Wait::Sync, NEVER, Ok(result)) }
    }

    pub(crate) fn send_file_news(&mut self) {
        self.finish_sharing();
        self.tree.discarded.drain(..).for_each(|inode| self.link.send(&ToWorld::Discard { inode }));
    }

    /// Gives the turn to the world, which returns it at `wake_at` or with news.
    pub(crate) fn meet_world(&mut self, wake_at: u64) {
        self.send_file_news();
        self.exchange(wake_at);
    }

    /// Returns the answer of the disk, if the world's turn has one.
    fn exchange(&mut self, wake_at: u64) -> Option<Answer> {
        self.link.report(wake_at, self.scheduler.hash);
        let mut answer = None;
        let mut has_shared_changes = false;
        for message in receive(&mut self.link.inbox, 1 << 16) {
            match message {
                ToGuest::Step { now, wall_offset } => self.link.set_clock(now, wall_offset),
                ToGuest::Done { errno: errno @ 1.., bytes: 0 } => answer = Some(Err(Errno(errno.into()))),
                ToGuest::Done { bytes, .. } => answer = Some(Ok(bytes)),
                ToGuest::DiskHangs => answer = Some(Err(BLOCKED)),
                ToGuest::DiskResumed => self.wake_all(&Wait::Disk),
                ToGuest::Synced { thread, errno } => self.synced(thread, errno),
                ToGuest::Shared { change, is_of_this_host } => {
                    self.receive_shared(change, is_of_this_host);
                    has_shared_changes = true;
                }
                ToGuest::Delays { timers, stalls, slows_busy_threads } => {
                    self.scheduler.slows_busy_threads = slows_busy_threads != 0;
                    (self.scheduler.late_timers, self.scheduler.stalls) = (timers, stalls);
                }
                ToGuest::Orders { data } => {
                    self.link.orders.extend(data);
                    self.wake_all(&Wait::Orders);
                }
                ToGuest::Freeze => self.link.is_freezing = true,
                ToGuest::Snapshot => self.begin_snapshot(),
                ToGuest::Attach => self.attach_to_host(),
                ToGuest::Signal { signal } if self.command.is_container => self.signal_first(signal.into()),
                ToGuest::Signal { signal } => self.signal_all(signal.into()),
                ToGuest::SignalHandlers { signal } => self.signal_handlers(signal.into()),
                ToGuest::Visitor { number, arguments } => self.admit_visitor(number, arguments),
                ToGuest::Kill => self.end(Ending::Signaled { signal: SIGKILL as u8 }),
                ToGuest::Incoming { id, port, address, peer_port } => self.incoming(id, port, (address, peer_port)),
                ToGuest::Connected { id }
                | ToGuest::Data { id, .. }
                | ToGuest::Finished { id }
                | ToGuest::Broken { id, .. }
                | ToGuest::Credit { id, .. } => self.connection_event(id, message),
            }
        }
        if has_shared_changes {
            self.forget_received_pages();
        }
        answer
    }

    fn synced(&mut self, id: Id, errno: u8) {
        let Some(thread) = self.threads.get_mut(id) else { return };
        thread.unconfirmed = thread.unconfirmed.saturating_sub(1);
        let Some(call) = thread.call.as_mut().filter(|call| call.waited_for == Some(Wait::Sync)) else { return };
        if errno != 0 && call.number != __NR_sync {
            call.result = Some(Err(Errno(errno.into())));
        }
        if thread.unconfirmed == 0 {
            self.wake(id);
        }
    }
}
