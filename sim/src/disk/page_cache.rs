//! The contents of one file: in the page cache, on the disk, and the writes in between.

use super::rope::Rope;
use crate::time::SimTime;
use bytes::Bytes;
use std::collections::VecDeque;

/// A change of a file that is not durable yet.
#[derive(Clone)]
pub(crate) struct Write {
    /// The number of earlier writes to this file.
    pub(crate) seq: u64,
    /// When the kernel writes this change back by itself.
    pub(crate) due: SimTime,
    pub(crate) what: What,
}

#[derive(Clone)]
pub(crate) enum What {
    Data {
        position: u64,
        len: u64,
        /// `None` if the page cache still contains these bytes unchanged. That is the rule, so a box saves memory.
        bytes: Option<Box<Bytes>>,
        /// A failed sync has marked this data clean. It never becomes durable, and later syncs do not report it.
        lost: bool,
    },
    Length(u64),
}

/// The durable contents of a file.
enum Durable {
    /// The first bytes of the page cache. This is the most common case, and needs no copy.
    Prefix(u64),
    /// Different from the page cache, because data was overwritten or truncated and not yet synced, or because a sync
    /// failed.
    Own(Rope),
}

pub(crate) struct FileData {
    /// What processes read.
    pub(crate) cache: Rope,
    durable: Durable,
    /// The oldest change comes first.
    pub(crate) dirty: VecDeque<Write>,
    next: u64,
    /// Whether a failed sync has made the disk permanently different from the page cache.
    diverged: bool,
}

impl FileData {
    pub(crate) fn empty() -> Self {
        FileData {
            cache: Rope::default(),
            durable: Durable::Prefix(0),
            dirty: VecDeque::new(),
            next: 0,
            diverged: false,
        }
    }

    /// A file after a power loss: all of its content is durable.
    pub(crate) fn found(content: Rope) -> Self {
        FileData { durable: Durable::Prefix(content.len()), cache: content, ..FileData::empty() }
    }

    fn push(&mut self, due: SimTime, what: What) {
        self.dirty.push_back(Write { seq: self.next, due, what });
        self.next += 1;
    }

    pub(crate) fn append(&mut self, bytes: Bytes, due: SimTime) {
        let (position, len) = (self.cache.len(), bytes.len() as u64);
        if len > 0 {
            self.cache.append(bytes);
            self.push(due, What::Data { position, len, bytes: None, lost: false });
        }
    }

    pub(crate) fn write(&mut self, position: u64, bytes: Bytes, due: SimTime) {
        if position == self.cache.len() {
            return self.append(bytes, due);
        }
        self.detach();
        let len = bytes.len() as u64;
        self.cache.write(position, bytes.clone());
        self.push(due, What::Data { position, len, bytes: Some(Box::new(bytes)), lost: false });
    }

    pub(crate) fn set_len(&mut self, len: u64, due: SimTime) {
        if len != self.cache.len() {
            self.detach();
            self.cache.set_len(len);
            self.push(due, What::Length(len));
        }
    }

    /// Copies the data that earlier writes and the disk share with the page cache, before the page cache changes it.
    fn detach(&mut self) {
        // Only the appends since the last call share their data.
        let is_shared = |write: &&mut Write| matches!(write.what, What::Data { bytes: None, .. });
        for write in self.dirty.iter_mut().rev().take_while(is_shared) {
            if let What::Data { position, len, bytes: bytes @ None, .. } = &mut write.what {
                *bytes = Some(Box::new(self.cache.read(*position, *len as usize)));
            }
        }
        if let Durable::Prefix(len) = self.durable {
            self.durable = Durable::Own(self.cache.prefix(len));
        }
    }

    /// The number of the next write. A sync covers all writes with lower numbers.
    pub(crate) fn next_write(&self) -> u64 {
        self.next
    }

    /// The number of bytes that are not durable yet.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.dirty.iter().map(|write| if let What::Data { len, .. } = write.what { len } else { 0 }).sum()
    }

    /// Applies the writes that the kernel has written back by now, in order. Writes behind one that is not due yet stay
    /// in the list even if they are due; a power loss still treats them as durable.
    pub(crate) fn settle_due(&mut self, now: SimTime) {
        while self.dirty.front().is_some_and(|write| write.due <= now) {
            self.settle_front();
        }
    }

    /// Makes all writes below `end` durable after a successful sync.
    pub(crate) fn synced(&mut self, end: u64) {
        while self.dirty.front().is_some_and(|write| write.seq < end) {
            self.settle_front();
        }
    }

    /// Marks all data below `end` clean after a failed sync, as Linux does. It is lost. Returns the number of lost
    /// bytes.
    pub(crate) fn sync_failed(&mut self, end: u64) -> u64 {
        self.detach();
        let mut bytes = 0;
        for write in self.dirty.iter_mut().take_while(|write| write.seq < end) {
            if let What::Data { len, lost, .. } = &mut write.what {
                bytes += if *lost { 0 } else { *len };
                *lost = true;
                self.diverged = true;
            }
        }
        bytes
    }

    fn settle_front(&mut self) {
        let Some(write) = self.dirty.pop_front() else { return };
        match (&mut self.durable, write.what) {
            (_, What::Data { lost: true, .. }) => {}
            (Durable::Prefix(end), What::Data { position, len, .. }) => {
                assert_eq!(*end, position, "only appends leave the disk a prefix of the page cache");
                *end = position + len;
            }
            (Durable::Own(disk), What::Data { position, len, bytes, .. }) => {
                disk.write(position, bytes.map_or_else(|| self.cache.read(position, len as usize), |bytes| *bytes));
            }
            (Durable::Own(disk), What::Length(len)) => disk.set_len(len),
            (Durable::Prefix(_), What::Length(_)) => unreachable!("a change of length detaches"),
        }
        if self.dirty.is_empty() && !self.diverged {
            self.durable = Durable::Prefix(self.cache.len());
        }
    }

    /// The durable contents, without unsynced writes.
    pub(crate) fn on_disk(&self) -> Rope {
        match &self.durable {
            Durable::Prefix(len) => self.cache.prefix(*len),
            Durable::Own(disk) => disk.clone(),
        }
    }

    /// What the page cache and the disk both have from `from` on, up to the first difference.
    pub(crate) fn synced_from(&self, from: u64, now: SimTime) -> Bytes {
        match &self.durable {
            Durable::Prefix(len) => {
                let mut end = *len;
                for write in self.dirty.iter().take_while(|write| write.due <= now) {
                    if let What::Data { position, len, lost: false, .. } = write.what
                        && position == end
                    {
                        end += len;
                    }
                }
                self.cache.read(from, usize::try_from(end.saturating_sub(from)).unwrap_or(usize::MAX))
            }
            Durable::Own(disk) => {
                let (on_disk, cached) = (disk.read(from, usize::MAX), self.cache.read(from, usize::MAX));
                let same = on_disk.iter().zip(&cached).take_while(|(a, b)| a == b).count();
                cached.slice(..same)
            }
        }
    }

    pub(crate) fn durable_len(&self) -> u64 {
        match &self.durable {
            Durable::Prefix(len) => *len,
            Durable::Own(disk) => disk.len(),
        }
    }

    /// Flips a durable bit, also in the page cache, as if the data had been read again.
    pub(crate) fn rot(&mut self, position: u64, bit: u32) {
        let flip = |rope: &mut Rope| {
            if let Some(byte) = rope.read(position, 1).first() {
                rope.write(position, Bytes::copy_from_slice(&[byte ^ (1 << (bit % 8))]));
            }
        };
        if let Durable::Own(disk) = &mut self.durable {
            flip(disk);
        }
        flip(&mut self.cache);
    }
}
