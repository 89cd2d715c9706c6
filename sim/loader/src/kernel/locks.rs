//! Advisory locks on files: `flock`, and the record locks of `fcntl`.

use super::Kernel;
use super::state::{Id, Wait};
use crate::abi::{Answer, EAGAIN, EINVAL};
use crate::protocol::NEVER;
use crate::real::memory;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Process(Id),
    Object(Id),
    /// An object's `flock`, which does not conflict with record locks.
    Whole(Id),
}

#[derive(Clone, Copy)]
pub(super) struct Lock {
    /// The number that `stat` shows.
    file: u64,
    owner: Owner,
    start: u64,
    end: u64,
    is_exclusive: bool,
}

impl Lock {
    fn overlaps(&self, other: &Lock) -> bool {
        self.file == other.file && self.start < other.end && other.start < self.end
    }

    fn conflicts_with(&self, other: &Lock) -> bool {
        let is_same_kind = matches!(self.owner, Owner::Whole(_)) == matches!(other.owner, Owner::Whole(_));
        self.overlaps(other) && is_same_kind && self.owner != other.owner && (self.is_exclusive || other.is_exclusive)
    }
}

impl Kernel {
    fn change_lock(&mut self, lock: Lock, unlocks: bool, waits: bool) -> Answer {
        if !unlocks && self.locks.iter().any(|held| held.conflicts_with(&lock)) {
            return if waits { self.block(Wait::Change, NEVER) } else { Err(EAGAIN) };
        }
        for held in core::mem::take(&mut self.locks) {
            if held.owner == lock.owner && held.overlaps(&lock) {
                let parts = [Lock { end: lock.start, ..held }, Lock { start: lock.end, ..held }];
                self.locks.extend(parts.into_iter().filter(|part| part.start < part.end));
            } else {
                self.locks.push(held);
            }
        }
        self.locks.extend((!unlocks).then_some(lock));
        self.wake_all(&Wait::Change);
        Ok(0)
    }

    pub(super) fn flock(&mut self, descriptor: u64, operation: u64) -> Answer {
        const SHARED: u64 = 1;
        const EXCLUSIVE: u64 = 2;
        const DO_NOT_WAIT: u64 = 4;
        const UNLOCK: u64 = 8;
        let (id, how) = (self.object_id(descriptor)?, operation & (SHARED | EXCLUSIVE | UNLOCK));
        if how.count_ones() != 1 {
            return Err(EINVAL);
        }
        let file = self.status_of_object(id).number;
        let lock = Lock { file, owner: Owner::Whole(id), start: 0, end: u64::MAX, is_exclusive: how == EXCLUSIVE };
        self.change_lock(lock, how == UNLOCK, operation & DO_NOT_WAIT == 0)
    }

    /// The commands are get, set and wait: 5 to 7 for a process, and 36 to 38 for an object.
    pub(super) fn record_lock(&mut self, descriptor: u64, command: i32, address: u64) -> Answer {
        const WRITE: u64 = 1;
        const UNLOCK: u64 = 2;
        let ([head, start, length, _], id) = (memory::words(address)?, self.object_id(descriptor)?);
        let (how, status) = (head & 0xffff, self.status_of_object(id));
        let origin =
            *[0, self.file(descriptor)?.position, status.size].get((head >> 16 & 0xffff) as usize).ok_or(EINVAL)?;
        let start = origin.checked_add_signed(start as i64).ok_or(EINVAL)?;
        let other = if length == 0 { u64::MAX } else { start.checked_add_signed(length as i64).ok_or(EINVAL)? };
        let (owner, action) = if command < 36 {
            (Owner::Process(self.process_id()), command - 5)
        } else {
            (Owner::Object(id), command - 36)
        };
        let lock = Lock {
            file: status.number,
            owner,
            start: start.min(other),
            end: start.max(other),
            is_exclusive: how == WRITE,
        };
        if action != 0 {
            return self.change_lock(lock, how == UNLOCK, action == 2);
        }
        match self.locks.iter().find(|held| held.conflicts_with(&lock)) {
            None => memory::write(address, &(UNLOCK as u16).to_le_bytes())?,
            Some(held) => {
                let holder = if let Owner::Process(id) = held.owner { id } else { u32::MAX };
                let length = if held.end == u64::MAX { 0 } else { held.end - held.start };
                memory::put_words(address, [held.is_exclusive.into(), held.start, length, holder.into()])?;
            }
        }
        Ok(0)
    }

    /// The current process has closed a descriptor of this object.
    pub(super) fn release_locks(&mut self, id: Id) {
        if self.locks.is_empty() {
            return;
        }
        let (file, process, is_last) =
            (self.status_of_object(id).number, self.process_id(), self.objects.get(id).users == 0);
        let before = self.locks.len();
        self.locks.retain(|lock| match lock.owner {
            Owner::Process(owner) => owner != process || lock.file != file,
            Owner::Object(owner) | Owner::Whole(owner) => owner != id || !is_last,
        });
        if self.locks.len() < before {
            self.wake_all(&Wait::Change);
        }
    }
}
