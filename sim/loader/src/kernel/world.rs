//! The guest's half of the link to its world.

use super::Kernel;
use crate::abi::{Answer, Errno};
use crate::protocol::{Bound, DiskWork, Ending, MAX_OUTPUT_BYTES, NEVER, ToGuest, ToWorld, Wire};
use crate::real::{calls, clock};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

/// The real descriptor of the link.
const LINK: u64 = 0;
/// The exit code after the world has closed the link.
const WORLD_HAS_ENDED: u64 = 1;
const MAX_NOTICES: usize = 100_000;

#[derive(Default)]
pub(super) struct Link {
    outbox: Vec<u8>,
    inbox: Vec<u8>,
    /// The notices that were sent, encoded.
    notices: BTreeSet<Vec<u8>>,
    output_bytes: u64,
    has_unconfirmed_work: bool,
    pub(super) is_freezing: bool,
    /// How far the guest's clock is ahead of its host's, wrapping. A guest from an image has kept its own.
    pub(super) lead: u64,
}

impl Link {
    pub(super) fn send(&mut self, message: &ToWorld) {
        if self.outbox.is_empty() {
            0_u32.put(&mut self.outbox);
        }
        message.put(&mut self.outbox);
    }

    /// Takes the host's time.
    pub(super) fn set_clock(&self, now: u64, wall_offset: u64) {
        clock::set(now.wrapping_add(self.lead), wall_offset.wrapping_sub(self.lead));
    }

    /// Ends the guest's turn.
    fn report(&mut self, wake_at: u64, hash: u64) {
        let on_host = |time: u64| if time == NEVER { NEVER } else { time.max(clock::now()).wrapping_sub(self.lead) };
        self.send(&ToWorld::Report { now: on_host(clock::now()), wake_at: on_host(wake_at), hash });
        let length = self.outbox.len() as u32 - 4;
        self.outbox[..4].copy_from_slice(&length.to_le_bytes());
        if calls::write_all(LINK, &self.outbox).is_err() {
            calls::exit(WORLD_HAS_ENDED);
        }
        self.outbox.clear();
    }

    /// Waits for the world's turn to end.
    pub(super) fn receive<T: Wire>(&mut self) -> Vec<T> {
        let (mut have, mut need) = (0, 4);
        while have < need {
            self.inbox.resize(self.inbox.len().max(need).max(1 << 16), 0);
            have += calls::read_some(LINK, &mut self.inbox[have..]).unwrap_or_else(|_| calls::exit(WORLD_HAS_ENDED));
            need = 4 + u32::take(&mut &self.inbox[..have]).unwrap_or(0) as usize;
        }
        let mut rest = &self.inbox[4..need];
        core::iter::from_fn(|| (!rest.is_empty()).then(|| T::take(&mut rest).expect("invalid message"))).collect()
    }
}

impl Kernel {
    /// Sends a notice, unless an equal one was sent.
    pub(super) fn notify(&mut self, notice: ToWorld) {
        let mut key = Vec::new();
        notice.put(&mut key);
        if (self.link.notices.len() < MAX_NOTICES || notice == ToWorld::ForcedSwitch) && self.link.notices.insert(key) {
            self.link.send(&notice);
        }
    }

    /// Fails a call that is not simulated, and reports it.
    pub(super) fn unsupported<T>(&mut self, call: core::fmt::Arguments<'_>, errno: Errno) -> Answer<T> {
        self.notify(ToWorld::Unsupported { call: format!("{call}").into_bytes() });
        Err(errno)
    }

    /// Fails a call at a limit, and reports it.
    pub(super) fn reached<T>(&mut self, limit: Bound, errno: Errno) -> Answer<T> {
        self.notify(ToWorld::Reached { limit });
        Err(errno)
    }

    pub(super) fn output(&mut self, data: Vec<u8>) {
        self.link.output_bytes += data.len() as u64;
        if self.link.output_bytes > MAX_OUTPUT_BYTES {
            self.end(Ending::Reached { limit: Bound::Output });
        }
        self.link.send(&ToWorld::Output { data });
    }

    pub(super) fn store(&mut self, work: DiskWork) {
        self.flush_journal();
        self.link.has_unconfirmed_work = true;
        self.link.send(&ToWorld::Disk { work });
    }

    fn flush_journal(&mut self) {
        if !self.tree.journal.is_empty() {
            let records = core::mem::take(&mut self.tree.journal);
            self.store(DiskWork::Journal { records });
        }
    }

    /// Ends the disk work of a call. Returns whether there was any.
    pub(super) fn confirm_disk_work(&mut self) -> bool {
        self.flush_journal();
        for inode in core::mem::take(&mut self.tree.discarded) {
            self.store(DiskWork::Discard { inode });
        }
        let has_work = core::mem::take(&mut self.link.has_unconfirmed_work);
        if has_work {
            let thread = self.current;
            self.link.send(&ToWorld::Disk { work: DiskWork::Confirm { thread } });
            self.threads.get_mut(thread).into_iter().for_each(|thread| thread.unconfirmed += 1);
        }
        has_work
    }

    /// Ends the guest with all its processes.
    pub(super) fn end(&mut self, ending: Ending) -> ! {
        self.confirm_disk_work();
        self.link.send(&ToWorld::End { ending });
        self.link.report(NEVER, self.scheduler.hash);
        calls::exit(WORLD_HAS_ENDED)
    }

    /// Gives the turn to the world, which returns it at `wake_at` or with news.
    pub(super) fn meet_world(&mut self, wake_at: u64) {
        self.tree.take_shared().iter().for_each(|change| self.link.send(change));
        self.link.report(wake_at, self.scheduler.hash);
        for message in self.link.receive() {
            match message {
                ToGuest::Step { now, wall_offset } => self.link.set_clock(now, wall_offset),
                ToGuest::SharedFolder { path } => self.tree.share(&path),
                ToGuest::Shared { path, kind, content } => self.tree.put_shared(&path, kind, &content),
                ToGuest::Freeze => self.link.is_freezing = true,
                ToGuest::Signal { signal } => self.signal_all(signal),
                ToGuest::Stored { thread, errno } => self.stored(thread, errno),
                message => self.network_event(message),
            }
        }
    }

    fn stored(&mut self, id: u32, errno: u8) {
        let Some(thread) = self.threads.get_mut(id) else { return };
        thread.unconfirmed = thread.unconfirmed.saturating_sub(1);
        let Some(call) = thread.call.as_mut().filter(|call| call.waited_for == Some(super::state::Wait::Disk)) else {
            return;
        };
        if errno != 0 {
            call.result = Some(Err(Errno(errno.into())));
        }
        if thread.unconfirmed == 0 {
            self.wake(id);
        }
    }
}
