//! Pipes, with and without names. As on Linux, a pipe has a number of pages, so small writes can fill it early.

use super::access::Producer;
use super::objects::{Object, PipeEnd};
use crate::kernel::prelude::*;
use crate::kernel::sysctl::MAX_PIPE_BYTES;

const DEFAULT_PAGES: usize = 16;

pub(crate) struct Pipe {
    pub(crate) status: Status,
    pages: VecDeque<Vec<u8>>,
    /// The bytes of the first page that were read.
    taken: usize,
    most_pages: usize,
    readers: Vec<Id>,
    writers: Vec<Id>,
    /// How often it was opened for reading, and for writing.
    read_opens: u64,
    write_opens: u64,
}

impl Pipe {
    pub(crate) fn len(&self) -> usize {
        self.pages.iter().map(Vec::len).sum::<usize>() - self.taken
    }

    pub(crate) fn bytes(&self) -> impl Iterator<Item = u8> {
        self.pages.iter().flatten().copied().skip(self.taken)
    }

    /// The bytes of its free pages.
    pub(crate) fn room(&self) -> u64 {
        (self.most_pages - self.pages.len()) as u64 * PAGE
    }

    fn is_full(&self) -> bool {
        self.pages.len() >= self.most_pages
    }

    pub(crate) fn readiness(&self, object: &Object, end: &PipeEnd) -> u32 {
        let has_hung_up = self.writers.is_empty() && end.alone_at != Some(self.write_opens);
        when(object.reads(), when(!self.pages.is_empty(), POLLIN) | when(has_hung_up, POLLHUP))
            | when(object.writes(), when(!self.is_full(), POLLOUT) | when(self.readers.is_empty(), POLLERR))
    }
}

impl Kernel {
    pub(crate) fn pipe_of(&mut self, id: Id) -> Answer<&mut Pipe> {
        let Kind::Pipe(end) = &self.objects.get(id).kind else { return Err(EBADF) };
        Ok(self.pipes.get_mut(&end.pipe).expect("an end has no pipe"))
    }

    fn add_end(&mut self, status: Status, flags: u32) -> Id {
        let pipe = self.pipes.entry(status.number).or_insert_with(|| {
            let (pages, taken, readers, writers, read_opens, write_opens) = Default::default();
            Pipe { status, pages, taken, most_pages: DEFAULT_PAGES, readers, writers, read_opens, write_opens }
        });
        let alone_at = match flags & O_ACCMODE {
            _ if status.volume == Volume::None => None,
            O_RDONLY => pipe.writers.is_empty().then_some(pipe.write_opens),
            O_WRONLY => pipe.readers.is_empty().then_some(pipe.read_opens),
            _ => None,
        };

        let id = self.objects.add(None, Kind::Pipe(PipeEnd { pipe: status.number, alone_at }), flags & !O_CLOEXEC);
        if self.objects.get(id).reads() {
            pipe.readers.push(id);
            pipe.read_opens += 1;
        }
        if self.objects.get(id).writes() {
            pipe.writers.push(id);
            pipe.write_opens += 1;
        }
        id
    }

    pub(crate) fn create_pipe(&mut self, to: Ptr<[i32; 2]>, flags: u32) -> Answer<()> {
        if flags & O_DIRECT != 0 {
            return self.unsupported(format_args!("pipe2 with O_DIRECT"), EINVAL);
        }
        only(flags, O_NONBLOCK | O_CLOEXEC)?;

        let status = Status::new(Volume::None, self.objects.new_number(), S_IFIFO | 0o600);
        for (number, access) in self.reserve_pair(to)?.into_iter().zip([O_RDONLY, O_WRONLY]) {
            let end = self.add_end(status, access | flags);
            self.attach(number, end, flags);
        }
        Ok(())
    }

    /// Opens a pipe by a name.
    pub(crate) fn open_pipe(&mut self, status: Status, flags: u32) -> Answer {
        let has_readers = self.pipes.get(&status.number).is_some_and(|pipe| !pipe.readers.is_empty());
        require(has_readers || flags & (O_ACCMODE | O_NONBLOCK) != O_WRONLY | O_NONBLOCK, ENXIO)?;
        let id = self.add_end(status, flags);
        self.wake_all(&Wait::Change);
        self.await_other_end(id, flags)
    }

    /// The end that the current call has opened in an earlier attempt.
    pub(crate) fn opening_pipe(&self) -> Option<Id> {
        self.call.pinned[0].filter(|(fd, _)| *fd == Fd::WORKING_FOLDER).map(|(_, id)| id)
    }

    pub(crate) fn await_other_end(&mut self, id: Id, flags: u32) -> Answer {
        let object = self.objects.view(id);
        let Kind::Pipe(end) = &object.kind else { unreachable!("the object is not a pipe") };
        let pipe = &self.pipes[&end.pipe];
        let opens = if object.reads() { pipe.write_opens } else { pipe.read_opens };
        if end.alone_at != Some(opens) || flags & O_NONBLOCK != 0 {
            return self.free_descriptor(0).map(|number| self.attach(number, id, flags));
        }

        // The waiting call keeps the end open. No descriptor has this number.
        self.call.pinned[0] = Some((Fd::WORKING_FOLDER, id));
        self.block(Wait::Change, NEVER)
    }

    pub(crate) fn close_pipe(&mut self, id: Id, end: &PipeEnd) {
        let pipe = self.pipes.get_mut(&end.pipe).expect("an end has no pipe");
        pipe.readers.retain(|other| *other != id);
        pipe.writers.retain(|other| *other != id);
        pipe.readers.iter().chain(&pipe.writers).for_each(|other| self.objects.changed(*other));
        if pipe.readers.is_empty() && pipe.writers.is_empty() {
            self.pipes.remove(&end.pipe);
        }
    }

    pub(crate) fn pipe_size(&mut self, id: Id, new: Option<u32>) -> Answer {
        let pipe = self.pipe_of(id)?;
        if let Some(bytes) = new {
            require(bytes <= MAX_PIPE_BYTES, EPERM)?;
            let pages = (bytes as usize).div_ceil(PAGE as usize).next_power_of_two();
            require(pages >= pipe.pages.len(), EBUSY)?;
            pipe.most_pages = pages;
            pipe.writers.clone().into_iter().for_each(|writer| self.objects.changed(writer));
        }
        Ok(self.pipe_of(id)?.most_pages as u64 * PAGE)
    }

    pub(crate) fn read_pipe(&mut self, id: Id, into: &Buffers, flags: u32) -> Answer {
        let pipe = self.pipe_of(id)?;
        if pipe.pages.is_empty() {
            return if pipe.writers.is_empty() { Ok(0) } else { self.wait_for(id, POLLIN, flags, NEVER) };
        }

        let (was_full, mut done) = (pipe.is_full(), 0);
        while let Some(page) = pipe.pages.front() {
            let count = into.scatter(done, &page[pipe.taken..])?;
            (done, pipe.taken) = (done + count, pipe.taken + count as usize);
            if pipe.taken < page.len() {
                break;
            }
            pipe.pages.pop_front();
            pipe.taken = 0;
        }
        if was_full {
            pipe.writers.clone().into_iter().for_each(|writer| self.objects.changed(writer));
        }
        Ok(done)
    }

    pub(crate) fn write_pipe(&mut self, id: Id, length: u64, flags: u32, from: Producer<'_>) -> Answer {
        let (before, pipe) = (self.call.done, self.pipe_of(id)?);
        if length > 0 && pipe.readers.is_empty() {
            self.raise(SIGPIPE);
            return self.progress_or(EPIPE);
        }

        // What is not a whole page joins the last one, if all of it fits there.
        let odd = length % PAGE;
        let joined =
            if before == 0 && pipe.pages.back().is_some_and(|last| last.len() as u64 + odd <= PAGE) { odd } else { 0 };
        let count = (length - before).min(joined + pipe.room());
        if count > 0 {
            let data = from(self, before, count)?;
            let ((head, rest), pipe) = (data.split_at(joined as usize), self.pipe_of(id)?);
            pipe.pages.back_mut().into_iter().for_each(|last| last.extend_from_slice(head));
            pipe.pages.extend(rest.chunks(PAGE as usize).map(<[u8]>::to_vec));
            pipe.readers.clone().into_iter().for_each(|reader| self.objects.changed(reader));
            self.call.done += count;
        }
        if self.call.done == length { Ok(length) } else { self.wait_for(id, POLLOUT, flags, NEVER) }
    }
}
