//! The descriptors of a process.

use super::objects::Object;
use crate::kernel::prelude::*;
use linux_raw_sys::ioctl::*;

/// The number of a descriptor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fd(pub(crate) i32);

impl Fd {
    pub(crate) const WORKING_FOLDER: Fd = Fd(AT_FDCWD);
}

impl Kernel {
    /// What a descriptor refers to now.
    pub(crate) fn descriptor(&mut self, fd: Fd) -> Answer<&mut Descriptor> {
        self.process().descriptors.get_mut(&fd.0).ok_or(EBADF)
    }

    /// What it referred to at the start of the call. It may have `O_PATH`.
    pub(crate) fn any_object_id(&mut self, fd: Fd) -> Answer<Id> {
        if let Some((_, id)) = self.call.pinned.iter().flatten().find(|(known, _)| *known == fd) {
            return Ok(*id);
        }
        let id = self.descriptor(fd)?.object;
        self.call.pinned = [Some((fd, id)), self.call.pinned[0]];
        Ok(id)
    }

    pub(crate) fn object_id(&mut self, fd: Fd) -> Answer<Id> {
        let id = self.any_object_id(fd)?;
        require(self.objects.get(id).flags & O_PATH == 0, EBADF).map(|()| id)
    }

    pub(crate) fn object(&mut self, fd: Fd) -> Answer<&mut Object> {
        let id = self.object_id(fd)?;
        Ok(self.objects.get(id))
    }

    fn is_below_limit(&mut self, number: i32) -> bool {
        (number as u64) < self.process().limit(RLIMIT_NOFILE).rlim_cur
    }

    /// The first free descriptor from `lowest` on.
    pub(crate) fn free_descriptor(&mut self, lowest: i32) -> Answer<i32> {
        let descriptors = &self.process().descriptors;
        if descriptors.len() >= MAX_OPEN_FILES {
            return self.reached(Bound::OpenFiles, EMFILE);
        }
        let used = descriptors.range(lowest..).map(|(used, _)| *used);
        let free = lowest + used.zip(lowest..).take_while(|(used, next)| used == next).count() as i32;
        require(self.is_below_limit(free), EMFILE).map(|()| free)
    }

    /// Gives an object a descriptor that is free. Of the flags, only `O_CLOEXEC` counts.
    pub(crate) fn attach(&mut self, number: i32, object: Id, flags: u32) -> u64 {
        self.objects.get(object).users += 1;
        self.process().descriptors.insert(number, Descriptor { object, closes_on_exec: flags & O_CLOEXEC != 0 });
        number as u64
    }

    pub(crate) fn install(&mut self, kind: Kind, flags: u32) -> Answer {
        let number = self.free_descriptor(0)?;
        let object = self.objects.add(None, kind, flags & !O_CLOEXEC);
        self.announce_object(object, IN_OPEN);
        Ok(self.attach(number, object, flags))
    }

    /// For sockets and the like, which have only two flags.
    pub(crate) fn install_both_ways(&mut self, kind: Kind, flags: u32) -> Answer {
        only(flags, O_NONBLOCK | O_CLOEXEC)?;
        self.install(kind, O_RDWR | flags)
    }

    /// Stores the numbers of two free descriptors.
    pub(crate) fn reserve_pair(&mut self, to: Ptr<[i32; 2]>) -> Answer<[i32; 2]> {
        let first = self.free_descriptor(0)?;
        let numbers = [first, self.free_descriptor(first + 1)?];
        to.write(numbers).map(|()| numbers)
    }

    pub(crate) fn close(&mut self, fd: Fd) -> Answer<()> {
        let id = self.process().descriptors.remove(&fd.0).ok_or(EBADF)?.object;
        self.release_locks_of_process(id);
        self.release(id);
        Ok(())
    }

    pub(crate) fn close_where(&mut self, is_chosen: impl Fn(i32, &Descriptor) -> bool) {
        let chosen = self.process().descriptors.iter().filter(|(number, descriptor)| is_chosen(**number, descriptor));
        for number in chosen.map(|(number, _)| *number).collect::<Vec<_>>() {
            let _ = self.close(Fd(number));
        }
    }

    pub(crate) fn close_range(&mut self, first: u32, last: u32, flags: u32) -> Answer<()> {
        const CLOSE_RANGE_UNSHARE: u32 = 2;
        const CLOSE_RANGE_CLOEXEC: u32 = 4;
        only(flags, CLOSE_RANGE_UNSHARE | CLOSE_RANGE_CLOEXEC)?;
        require(first <= last, EINVAL)?;
        if flags & CLOSE_RANGE_UNSHARE != 0 && self.threads_of(self.process_id()).len() > 1 {
            return self.unsupported(format_args!("close_range with CLOSE_RANGE_UNSHARE"), EINVAL);
        }

        let is_inside = |number: i32| (first..=last).contains(&(number as u32));
        if flags & CLOSE_RANGE_CLOEXEC == 0 {
            self.close_where(|number, _| is_inside(number));
        }
        for (number, descriptor) in &mut self.process().descriptors {
            descriptor.closes_on_exec |= is_inside(*number);
        }
        Ok(())
    }

    pub(crate) fn duplicate(&mut self, from: Fd, lowest: i32, flags: u32) -> Answer {
        let object = self.any_object_id(from)?;
        require(self.is_below_limit(lowest), EINVAL)?;
        self.free_descriptor(lowest).map(|number| self.attach(number, object, flags))
    }

    /// `dup3`, or without flags `dup2`.
    pub(crate) fn duplicate_to(&mut self, from: Fd, to: Fd, flags: Option<u32>) -> Answer {
        require(flags.is_none_or(|flags| flags & !O_CLOEXEC == 0 && from != to), EINVAL)?;
        let object = self.any_object_id(from)?;
        if from == to {
            return Ok(to.0 as u64);
        }
        require(self.is_below_limit(to.0), EBADF)?;
        if self.close(to).is_err() {
            self.free_descriptor(to.0)?;
        }
        Ok(self.attach(to.0, object, flags.unwrap_or(0)))
    }

    pub(crate) fn fcntl(&mut self, fd: Fd, command: u32, value: u64) -> Answer {
        const CHANGEABLE: u32 = O_APPEND | O_NONBLOCK | O_NOATIME | O_DIRECT;
        let (id, number) = (self.any_object_id(fd)?, value as u32);
        let object = self.objects.get(id);
        match command {
            F_DUPFD | F_DUPFD_CLOEXEC => {
                return self.duplicate(fd, number as i32, when(command == F_DUPFD_CLOEXEC, O_CLOEXEC));
            }
            F_GETFD => return Ok(self.descriptor(fd)?.closes_on_exec.into()),
            F_SETFD => self.descriptor(fd)?.closes_on_exec = number & FD_CLOEXEC != 0,
            F_GETFL => return Ok(object.flags.into()),
            _ if object.flags & O_PATH != 0 => return Err(EBADF),
            F_SETFL if number & O_DIRECT != 0 && !matches!(object.kind, Kind::File(_)) => return Err(EINVAL),
            F_SETFL => {
                object.flags = object.flags & !CHANGEABLE | number & CHANGEABLE;
                self.signal_on_events(id, Some(number & FASYNC != 0), None)?;
            }
            F_SETOWN => self.signal_on_events(id, None, Some(number as i32))?,
            F_GETOWN => return Ok(self.objects.find_socket(id).map_or(0, |socket| socket.owner as u64)),
            F_GETPIPE_SZ => return self.pipe_size(id, None),
            F_SETPIPE_SZ => return self.pipe_size(id, Some(number)),
            F_GETLK | F_SETLK | F_SETLKW | F_OFD_GETLK | F_OFD_SETLK | F_OFD_SETLKW => {
                self.record_lock(id, command, Ptr::new(value))?;
            }
            F_SET_RW_HINT => {}
            _ => return self.unsupported(format_args!("fcntl with command {command}"), EINVAL),
        }
        Ok(0)
    }

    /// Sets whether an object raises SIGIO, or who gets that.
    fn signal_on_events(&mut self, id: Id, is_on: Option<bool>, owner: Option<i32>) -> Answer<()> {
        let object = self.objects.get(id);
        match &mut object.kind {
            Kind::Socket(socket) => {
                socket.owner = owner.unwrap_or(socket.owner);
                object.flags = is_on.map_or(object.flags, |is_on| object.flags & !FASYNC | when(is_on, FASYNC));
                Ok(())
            }
            _ if is_on == Some(false) => Ok(()),
            _ => self.unsupported(format_args!("fcntl for SIGIO from something other than a socket"), EINVAL),
        }
    }

    pub(crate) fn ioctl(&mut self, fd: Fd, request: u32, value: Ptr<u32>) -> Answer<()> {
        const OF_TERMINALS: u8 = b'T';
        const OF_NETWORKS: u8 = 0x89;
        let (id, family) = (self.object_id(fd)?, (request >> 8) as u8);
        let object = self.objects.get(id);
        match (request, &object.kind) {
            (FIONCLEX | FIOCLEX, _) => self.descriptor(fd)?.closes_on_exec = request == FIOCLEX,
            (FIONBIO, _) => object.flags = object.flags & !O_NONBLOCK | when(value.read()? != 0, O_NONBLOCK),
            (FIOASYNC, _) => self.signal_on_events(id, Some(value.read()? != 0), None)?,
            (FIONREAD, Kind::File(file)) => {
                value.write(self.tree.size(file.source).wrapping_sub(file.position) as u32)?;
            }
            (FIONREAD, Kind::Pipe(end)) => value.write(self.pipes[&end.pipe].len() as u32)?,
            (FIONREAD, Kind::Socket(socket)) => value.write(socket.readable_bytes()? as u32)?,
            (FIONREAD, Kind::Inotify(inotify)) => {
                value.write(inotify.events.iter().map(|event| event.len() as u32).sum())?;
            }
            (TIOCOUTQ, Kind::Socket(_)) => return self.unsupported(format_args!("ioctl with SIOCOUTQ"), EINVAL),
            (_, Kind::Socket(_)) if family == OF_NETWORKS => self.interface_request(request, value.cast())?,
            // As on ext4, files share no blocks.
            (FICLONE | FICLONERANGE, _) => return Err(EOPNOTSUPP),
            _ if family == OF_TERMINALS => return Err(ENOTTY),
            _ => return self.unsupported(format_args!("ioctl with request {request:#x}"), ENOTTY),
        }
        Ok(())
    }
}
