//! `poll`, `select` and `epoll`.

use super::Kernel;
use super::objects::{Kind, Watch};
use super::state::{Id, Wait};
use super::time::{span, split};
use crate::abi::{
    Answer, EEXIST, EINVAL, ELOOP, ENOENT, EPERM, POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI, int,
};
use crate::protocol::{MAX_OPEN_FILES, NEVER};
use crate::real::{clock, memory};
use alloc::vec;
use alloc::vec::Vec;

const ALWAYS: u32 = POLLERR | POLLHUP | POLLNVAL;
const ONE_SHOT: u32 = 1 << 30;
/// `struct epoll_event` is packed.
const EVENT_SIZE: u64 = 12;

/// Adds POLLRDNORM and POLLWRNORM.
fn with_synonyms(events: u32) -> u32 {
    events | (events & (POLLIN | POLLOUT)) << 6
}

impl Kernel {
    /// Ends a call that has found nothing, or makes it wait.
    fn wait_for_any(&mut self, list: Vec<(Id, u32)>, deadline: u64) -> Answer {
        match (self.has_expired(deadline), self.call.deadline) {
            (true, None) => self.back_off(),
            (true, Some(_)) => Ok(0),
            (false, _) => self.block(Wait::Ready(list), deadline),
        }
    }

    pub(super) fn poll(&mut self, address: u64, count: u64, deadline: u64) -> Answer {
        if count as u32 as usize > MAX_OPEN_FILES {
            return Err(EINVAL);
        }
        let (mut entries, mut list, mut found) = (memory::read(address, 8 * u64::from(count as u32))?, Vec::new(), 0);
        for entry in entries.as_chunks_mut::<8>().0 {
            let descriptor = u64::from_le_bytes(*entry);
            let wanted = u32::from(u16::from_le_bytes([entry[4], entry[5]])) | ALWAYS;
            let events = match self.object_id(descriptor) {
                _ if int(descriptor) < 0 => 0,
                Err(_) => POLLNVAL,
                Ok(id) => {
                    list.push((id, wanted | wanted >> 6 & (POLLIN | POLLOUT)));
                    with_synonyms(self.objects.readiness(id)) & wanted
                }
            };
            entry[6..].copy_from_slice(&(events as u16).to_le_bytes());
            found += u64::from(events != 0);
        }
        memory::write(address, &entries)?;
        if found > 0 { Ok(found) } else { self.wait_for_any(list, deadline) }
    }

    /// `unit` is the nanoseconds of a part of the timeout's second.
    pub(super) fn select(&mut self, count: i32, addresses: [u64; 3], timeout: u64, unit: u64) -> Answer {
        const COUNTED: [u32; 3] = [POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI];
        let count = usize::try_from(count).or(Err(EINVAL))?.min(MAX_OPEN_FILES);
        let deadline =
            memory::optional_words(timeout)?.map_or(Ok(NEVER), |words| Ok(clock::now() + span(words, unit)?))?;
        let (mut sets, mut list, mut found) = (Vec::new(), Vec::new(), 0);
        for (address, events) in addresses.into_iter().zip(COUNTED).filter(|(address, _)| *address != 0) {
            let (asked, mut ready) = (memory::read(address, count.div_ceil(8) as u64)?, vec![0; count.div_ceil(8)]);
            for descriptor in (0..count).filter(|at| asked[at / 8] >> (at % 8) & 1 != 0) {
                let id = self.object_id(descriptor as u64)?;
                list.push((id, events | POLLNVAL));
                if self.objects.readiness(id) & events != 0 {
                    (ready[descriptor / 8], found) = (ready[descriptor / 8] | 1 << (descriptor % 8), found + 1);
                }
            }
            sets.push((address, ready));
        }
        if found > 0 || self.has_expired(deadline) {
            sets.iter().try_for_each(|(address, ready)| memory::write(*address, ready))?;
            let left = self.call.deadline.unwrap_or(deadline).saturating_sub(clock::now());
            let _ = memory::put_optional_words(timeout, split(left, unit));
        }
        if found > 0 { Ok(found) } else { self.wait_for_any(list, deadline) }
    }

    pub(super) fn create_epoll(&mut self, flags: u64) -> Answer {
        self.install_both_ways(Kind::Epoll(Vec::new()), flags)
    }

    fn watches(&mut self, id: Id) -> Answer<&mut Vec<Watch>> {
        if let Kind::Epoll(watches) = &mut self.objects.get(id).kind { Ok(watches) } else { Err(EINVAL) }
    }

    /// Whether `outer` is `inner`, or watches it at any depth.
    fn contains(&mut self, outer: Id, inner: Id) -> bool {
        let watches = self.watches(outer).map(|watches| watches.clone()).unwrap_or_default();
        outer == inner || watches.iter().any(|watch| self.contains(watch.object, inner))
    }

    pub(super) fn change_watch(&mut self, epoll: u64, operation: i32, descriptor: u64, event: u64) -> Answer {
        const ADD: i32 = 1;
        const REMOVE: i32 = 2;
        const CHANGE: i32 = 3;
        let (epoll, object, descriptor) = (self.object_id(epoll)?, self.object_id(descriptor)?, int(descriptor));
        if matches!(self.objects.get(object).kind, Kind::File(_) | Kind::Folder { .. } | Kind::Null | Kind::Zero) {
            return Err(EPERM);
        }
        if self.contains(object, epoll) {
            return Err(if object == epoll { EINVAL } else { ELOOP });
        }
        let new = || -> Answer<Watch> {
            let (events, [data]) = (memory::half(event)? | ALWAYS, memory::words(event.wrapping_add(4))?);
            Ok(Watch { descriptor, object, events, data, seen: None })
        };
        let watches = self.watches(epoll)?;
        match (operation, watches.iter().position(|watch| (watch.descriptor, watch.object) == (descriptor, object))) {
            (ADD, None) => watches.push(new()?),
            (ADD, Some(_)) => return Err(EEXIST),
            (REMOVE, Some(at)) => _ = watches.remove(at),
            (CHANGE, Some(at)) => watches[at] = new()?,
            (REMOVE | CHANGE, None) => return Err(ENOENT),
            _ => return Err(EINVAL),
        }
        let epolls = &mut self.objects.get(object).epolls;
        match (operation, epolls.iter().position(|known| *known == epoll)) {
            (ADD, _) => epolls.push(epoll),
            (REMOVE, Some(at)) => _ = epolls.swap_remove(at),
            _ => {}
        }
        self.objects.changed(epoll);
        Ok(0)
    }

    pub(super) fn epoll_wait(&mut self, epoll: u64, to: u64, most: i32, deadline: u64) -> Answer {
        let id = self.object_id(epoll)?;
        let most = u64::try_from(most).ok().filter(|most| *most > 0).ok_or(EINVAL)?;
        let (mut watches, mut found) = (self.watches(id)?.clone(), 0);
        for at in 0..watches.len() {
            let watch = &mut watches[at];
            let events @ 1.. = self.objects.events_of(watch) else { continue };
            memory::write(
                to.wrapping_add(found * EVENT_SIZE),
                &[&events.to_le_bytes()[..], &watch.data.to_le_bytes()].concat(),
            )?;
            watch.seen = Some(self.objects.get(watch.object).changes);
            if watch.events & ONE_SHOT != 0 {
                watch.events = 0;
            }
            found += 1;
            if found == most {
                // The next call begins with the others.
                watches.rotate_left(at + 1);
                break;
            }
        }
        *self.watches(id)? = watches;
        if found > 0 { Ok(found) } else { self.wait_for_any(vec![(id, POLLIN | POLLNVAL)], deadline) }
    }
}
