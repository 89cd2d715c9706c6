//! Reads and writes, for each kind of object.

use super::Kernel;
use super::objects::Kind;
use super::state::{Id, Wait};
use crate::abi::{
    Answer, EAGAIN, EBADF, EINVAL, EISDIR, ESPIPE, MSG_DONTWAIT, O_ACCMODE, O_NONBLOCK, O_PATH, O_RDONLY, O_WRONLY,
    POLLERR, POLLHUP, POLLIN, POLLNVAL,
};
use crate::protocol::NEVER;
use crate::real::memory;
use alloc::vec;
use alloc::vec::Vec;

/// The most that one call writes to a file or to the output, or reads from a device.
pub(super) const MAX_TRANSFER: u64 = 16 << 20;

/// Ranges of the guest's memory, as start and length.
pub(super) struct Buffers(Vec<[u64; 2]>);

impl Buffers {
    pub(super) fn one(start: u64, length: u64) -> Self {
        Buffers(vec![[start, length.min(i32::MAX as u64)]])
    }

    pub(super) fn many(list: u64, count: u64) -> Answer<Self> {
        if count > 1024 {
            return Err(EINVAL);
        }
        let parts = (0..count).map(|at| {
            memory::words(list.wrapping_add(16 * at)).map(|[start, length]| [start, length.min(i32::MAX as u64)])
        });
        parts.collect::<Answer<_>>().map(Buffers)
    }

    pub(super) fn length(&self) -> u64 {
        self.0.iter().map(|[_, length]| length).sum()
    }

    /// The ranges of at most `count` bytes after the first `skip`.
    fn part(&self, mut skip: u64, mut count: u64) -> impl Iterator<Item = (u64, usize)> {
        self.0.iter().filter_map(move |&[start, length]| {
            let skipped = skip.min(length);
            let taken = count.min(length - skipped);
            (skip, count) = (skip - skipped, count - taken);
            (taken > 0).then_some((start.wrapping_add(skipped), taken as usize))
        })
    }

    pub(super) fn gather(&self, skip: u64, count: u64) -> Answer<Vec<u8>> {
        let mut data = Vec::new();
        for (start, length) in self.part(skip, count) {
            let at = data.len();
            data.resize(at + length, 0);
            memory::read_into(start, &mut data[at..])?;
        }
        Ok(data)
    }

    /// Returns how much of `data` had room.
    pub(super) fn scatter(&self, skip: u64, data: &[u8]) -> Answer {
        let mut done = 0;
        for (start, length) in self.part(skip, data.len() as u64) {
            memory::write(start, &data[done..done + length])?;
            done += length;
        }
        Ok(done as u64)
    }
}

impl Kernel {
    /// Waits until an object has an event, or fails if the call may not wait.
    pub(super) fn wait_for<T>(&mut self, id: Id, event: u32, flags: u64, deadline: u64) -> Answer<T> {
        if self.objects.get(id).flags & O_NONBLOCK != 0 || flags & MSG_DONTWAIT != 0 || self.has_expired(deadline) {
            return Err(EAGAIN);
        }
        self.block(Wait::Ready(vec![(id, event | POLLERR | POLLHUP | POLLNVAL)]), deadline)
    }

    /// The object, unless its access mode is `refused`.
    fn accessible(&mut self, descriptor: u64, refused: u64) -> Answer<Id> {
        let flags = self.object(descriptor)?.flags;
        if flags & O_ACCMODE == refused || flags & O_PATH != 0 { Err(EBADF) } else { self.object_id(descriptor) }
    }

    pub(super) fn read(&mut self, descriptor: u64, into: &Buffers, position: Option<u64>, flags: u64) -> Answer {
        let (id, length) = (self.accessible(descriptor, O_WRONLY)?, into.length().min(MAX_TRANSFER));
        match &mut self.objects.get(id).kind {
            Kind::File(_) => self.read_file(id, into, position),
            Kind::Folder { .. } => Err(EISDIR),
            Kind::Null => Ok(0),
            Kind::Zero => into.scatter(0, &vec![0; length as usize]),
            Kind::Random => into.scatter(0, &self.entropy.bytes(length)),
            _ if position.is_some() => Err(ESPIPE),
            Kind::Stream(_) => self.read_stream(id, into, flags),
            Kind::Output | Kind::Epoll(_) => Err(EINVAL),
            _ if length < 8 => Err(EINVAL),
            Kind::Event { count: 0, .. } | Kind::Timer { count: 0, .. } => self.wait_for(id, POLLIN, 0, NEVER),
            Kind::Event { count, is_semaphore: true } => {
                *count -= 1;
                into.scatter(0, &1_u64.to_le_bytes())
            }
            Kind::Event { count, .. } | Kind::Timer { count, .. } => {
                into.scatter(0, &core::mem::take(count).to_le_bytes())
            }
        }
    }

    pub(super) fn write(&mut self, descriptor: u64, from: &Buffers, position: Option<u64>, flags: u64) -> Answer {
        let id = self.accessible(descriptor, O_RDONLY)?;
        self.put(id, from.length(), position, flags, &|_, skip, count| from.gather(skip, count))
    }

    pub(super) fn send_file(&mut self, to: u64, from: u64, position_at: u64, count: u64) -> Answer {
        let (id, _) = (self.accessible(to, O_RDONLY)?, self.accessible(from, O_WRONLY)?);
        let (source, current) = self.file(from).map(|file| (file.source, file.position))?;
        let position = memory::optional_words(position_at)?.map_or(current, |[position]| position);
        let length = count.min(self.tree.size(source).saturating_sub(position));
        let sent =
            self.put(id, length, None, 0, &|kernel, skip, count| kernel.tree.read(source, position + skip, count))?;
        if position_at == 0 {
            self.file(from)?.position += sent;
        }
        memory::put_optional_words(position_at, [position + sent]).map(|()| sent)
    }

    fn put(&mut self, id: Id, length: u64, position: Option<u64>, flags: u64, from: Producer<'_>) -> Answer {
        let data = |kernel: &Kernel| from(kernel, 0, length.min(MAX_TRANSFER));
        match self.objects.get(id).kind {
            Kind::File(_) => self.write_file(id, data(self)?, position),
            Kind::Null | Kind::Zero | Kind::Random => Ok(length),
            _ if position.is_some() => Err(ESPIPE),
            Kind::Output => {
                self.output(data(self)?);
                Ok(length.min(MAX_TRANSFER))
            }
            Kind::Stream(_) => self.write_stream(id, length, flags, from),
            Kind::Event { count, is_semaphore } => {
                let more = u64::from_le_bytes(*data(self)?.first_chunk().ok_or(EINVAL)?);
                let count = count.checked_add(more).filter(|count| *count < u64::MAX).ok_or(EINVAL)?;
                self.objects.get(id).kind = Kind::Event { count, is_semaphore };
                self.objects.changed(id);
                Ok(8)
            }
            Kind::Folder { .. } | Kind::Timer { .. } | Kind::Epoll(_) => Err(EINVAL),
        }
    }

    pub(super) fn create_event(&mut self, count: u64, flags: u64) -> Answer {
        self.install_both_ways(Kind::Event { count: u64::from(count as u32), is_semaphore: flags & 1 != 0 }, flags)
    }
}

/// Returns the bytes to write, given how many to skip and how many to take.
pub(super) type Producer<'a> = &'a dyn Fn(&Kernel, u64, u64) -> Answer<Vec<u8>>;
