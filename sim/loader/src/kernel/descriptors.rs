//! The descriptors of a process.

use super::Kernel;
use super::objects::{Kind, Object, PIPE_SIZE};
use super::state::{Descriptor, Id};
use crate::abi::{Answer, EBADF, EINVAL, EMFILE, ENODEV, ENOTTY, O_APPEND, O_CLOEXEC, O_NONBLOCK, O_RDWR, int};
use crate::protocol::{Bound, MAX_OPEN_FILES};
use crate::real::memory;
use alloc::vec::Vec;

impl Kernel {
    pub(super) fn object_id(&mut self, descriptor: u64) -> Answer<Id> {
        Ok(self.process().descriptors.get(&int(descriptor)).ok_or(EBADF)?.object)
    }

    pub(super) fn object(&mut self, descriptor: u64) -> Answer<&mut Object> {
        let id = self.object_id(descriptor)?;
        Ok(self.objects.get(id))
    }

    /// The first free descriptor from `lowest` on.
    pub(super) fn free_descriptor(&mut self, lowest: i32) -> Answer<i32> {
        let used = self.process().descriptors.range(lowest..).map(|(used, _)| *used);
        let free = lowest + used.zip(lowest..).take_while(|(used, next)| used == next).count() as i32;
        if free as usize >= MAX_OPEN_FILES { self.reached(Bound::OpenFiles, EMFILE) } else { Ok(free) }
    }

    /// Gives an object a descriptor that is free.
    pub(super) fn attach(&mut self, descriptor: i32, object: Id, closes_on_exec: bool) -> u64 {
        self.objects.get(object).users += 1;
        self.process().descriptors.insert(descriptor, Descriptor { object, closes_on_exec });
        descriptor as u64
    }

    pub(super) fn install(&mut self, kind: Kind, flags: u64) -> Answer {
        let descriptor = self.free_descriptor(0)?;
        let object = self.objects.add(None, kind, flags & !O_CLOEXEC);
        Ok(self.attach(descriptor, object, flags & O_CLOEXEC != 0))
    }

    /// For sockets and the like, whose flags have other meanings besides these two.
    pub(super) fn install_both_ways(&mut self, kind: Kind, flags: u64) -> Answer {
        self.install(kind, O_RDWR | flags & (O_NONBLOCK | O_CLOEXEC))
    }

    pub(super) fn close(&mut self, descriptor: i32) -> Answer {
        let id = self.process().descriptors.remove(&descriptor).ok_or(EBADF)?.object;
        self.objects.get(id).users -= 1;
        self.release_locks(id);
        if self.objects.get(id).users == 0 {
            self.destroy(id);
        }
        Ok(0)
    }

    pub(super) fn destroy(&mut self, id: Id) {
        match self.objects.remove(id).kind {
            Kind::File(file) => self.tree.close(file.source),
            Kind::Stream(stream) => self.hang_up(id, &stream),
            _ => {}
        }
    }

    pub(super) fn close_where(&mut self, is_chosen: impl Fn(i32, &Descriptor) -> bool) {
        let chosen = self.process().descriptors.iter().filter(|(number, descriptor)| is_chosen(**number, descriptor));
        for descriptor in chosen.map(|(number, _)| *number).collect::<Vec<_>>() {
            let _ = self.close(descriptor);
        }
    }

    pub(super) fn close_range(&mut self, first: u32, last: u32, flags: u64) -> Answer {
        const ONLY_ON_EXEC: u64 = 4;
        let is_inside = |number: i32| (first..=last).contains(&(number as u32));
        if flags & ONLY_ON_EXEC == 0 {
            self.close_where(|number, _| is_inside(number));
        } else {
            self.process()
                .descriptors
                .iter_mut()
                .for_each(|(number, descriptor)| descriptor.closes_on_exec |= is_inside(*number));
        }
        Ok(0)
    }

    pub(super) fn duplicate(&mut self, from: u64, lowest: i32, closes_on_exec: bool) -> Answer {
        let object = self.object_id(from)?;
        if !(0..MAX_OPEN_FILES as i32).contains(&lowest) {
            return Err(EINVAL);
        }
        self.free_descriptor(lowest).map(|descriptor| self.attach(descriptor, object, closes_on_exec))
    }

    pub(super) fn duplicate_to(&mut self, from: u64, to: i32, flags: u64) -> Answer {
        let object = self.object_id(from)?;
        if int(from) == to {
            return Err(EINVAL);
        }
        if !(0..MAX_OPEN_FILES as i32).contains(&to) {
            return Err(EBADF);
        }
        let _ = self.close(to);
        Ok(self.attach(to, object, flags & O_CLOEXEC != 0))
    }

    fn close_on_exec(&mut self, descriptor: u64) -> Answer<&mut bool> {
        Ok(&mut self.process().descriptors.get_mut(&int(descriptor)).ok_or(EBADF)?.closes_on_exec)
    }

    pub(super) fn fcntl(&mut self, descriptor: u64, command: i32, value: u64) -> Answer {
        const DUPLICATE: i32 = 0;
        const GET_FD: i32 = 1;
        const SET_FD: i32 = 2;
        const GET_FLAGS: i32 = 3;
        const SET_FLAGS: i32 = 4;
        const DUPLICATE_CLOEXEC: i32 = 1030;
        const SET_PIPE_SIZE: i32 = 1031;
        const GET_PIPE_SIZE: i32 = 1032;
        const CHANGEABLE: u64 = O_APPEND | O_NONBLOCK;
        let flags = &mut self.object(descriptor)?.flags;
        match command {
            DUPLICATE | DUPLICATE_CLOEXEC => {
                return self.duplicate(descriptor, int(value), command == DUPLICATE_CLOEXEC);
            }
            GET_FD => return Ok((*self.close_on_exec(descriptor)?).into()),
            SET_FD => *self.close_on_exec(descriptor)? = value & 1 != 0,
            GET_FLAGS => return Ok(*flags),
            SET_FLAGS => *flags = *flags & !CHANGEABLE | value & CHANGEABLE,
            SET_PIPE_SIZE | GET_PIPE_SIZE => return Ok(PIPE_SIZE),
            5..=7 | 36..=38 => return self.record_lock(descriptor, command, value),
            _ => return self.unsupported(format_args!("fcntl with command {command}"), EINVAL),
        }
        Ok(0)
    }

    /// Nothing is a terminal, and there are no network interfaces to list.
    pub(super) fn ioctl(&mut self, descriptor: u64, request: u32, value: u64) -> Answer {
        const FIONREAD: u32 = 0x541b;
        const FIONBIO: u32 = 0x5421;
        const FIONCLEX: u32 = 0x5450;
        const FIOCLEX: u32 = 0x5451;
        const SIOCGIFCONF: u32 = 0x8912;
        let id = self.object_id(descriptor)?;
        let object = self.objects.get(id);
        match (request, &object.kind) {
            (FIONCLEX | FIOCLEX, _) => *self.close_on_exec(descriptor)? = request == FIOCLEX,
            (FIONBIO, _) => {
                object.flags = object.flags & !O_NONBLOCK | if memory::half(value)? == 0 { 0 } else { O_NONBLOCK }
            }
            (FIONREAD, Kind::Stream(stream)) => memory::put_half(value, stream.input.len() as u32)?,
            (FIONREAD, Kind::File(file)) => {
                memory::put_half(value, self.tree.size(file.source).saturating_sub(file.position) as u32)?;
            }
            (SIOCGIFCONF, Kind::Stream(_)) => memory::put_half(value, 0)?,
            (0x8910..0x8970, Kind::Stream(_)) => return Err(ENODEV),
            _ => return Err(ENOTTY),
        }
        Ok(0)
    }
}
