//! Clocks, sleeps and timers.

use super::Kernel;
use super::objects::Kind;
use super::state::{Timer, Wait};
use crate::abi::{Answer, EINVAL, SECOND, SIGALRM, int};
use crate::protocol::NEVER;
use crate::real::{clock, memory};
use alloc::vec::Vec;

/// Longer spans count as this one, of about 70 years.
const LONGEST: u64 = 1 << 61;
const ABSOLUTE: u64 = 1;

/// A negative id is the CPU clock of a thread or process. Those follow the monotonic clock.
fn value_of(id: u64) -> Answer {
    match int(id) {
        10 | 12.. => Err(EINVAL),
        id @ 0.. if clock::WALL_CLOCKS >> id & 1 != 0 => Ok(clock::wall()),
        _ => Ok(clock::now() + clock::UPTIME),
    }
}

/// Converts seconds and parts of `unit` nanoseconds.
pub(super) fn span([seconds, parts]: [u64; 2], unit: u64) -> Answer {
    if (seconds as i64) < 0 || parts >= SECOND / unit {
        return Err(EINVAL);
    }
    Ok(seconds.saturating_mul(SECOND).saturating_add(parts * unit).min(LONGEST))
}

pub(super) fn split(nanoseconds: u64, unit: u64) -> [u64; 2] {
    [nanoseconds / SECOND, nanoseconds % SECOND / unit]
}

/// What `getitimer` and `timerfd_gettime` return.
fn setting(timer: Option<Timer>, unit: u64) -> [u64; 4] {
    let (every, left) = timer.map_or((0, 0), |timer| (timer.every, timer.next.saturating_sub(clock::now()).max(unit)));
    let ([a, b], [c, d]) = (split(every, unit), split(left, unit));
    [a, b, c, d]
}

/// Returns how often the timer has expired, and sets its next time.
fn expire(slot: &mut Option<Timer>) -> u64 {
    let Some(Timer { next, every }) = slot.take_if(|timer| timer.next <= clock::now()) else { return 0 };
    let count = (clock::now() - next).checked_div(every).unwrap_or(0) + 1;
    *slot = (every > 0).then_some(Timer { next: next + count * every, every });
    count
}

impl Kernel {
    /// The deadline for a `timespec`, which may be null.
    pub(super) fn after(timeout: u64) -> Answer {
        memory::optional_words(timeout)?.map_or(Ok(NEVER), |words| Ok(clock::now() + span(words, 1)?))
    }

    /// The same for a time of a clock.
    pub(super) fn at(id: u64, time: u64) -> Answer {
        let Some(words) = memory::optional_words(time)? else { return Ok(NEVER) };
        Ok(clock::now() + span(words, 1)?.saturating_sub(value_of(id)?))
    }

    pub(super) fn after_milliseconds(timeout: u64) -> u64 {
        u64::try_from(int(timeout)).map_or(NEVER, |milliseconds| clock::now() + milliseconds * 1_000_000)
    }

    pub(super) fn read_clock(id: u64, to: u64) -> Answer {
        memory::put_words(to, split(value_of(id)?, 1)).map(|()| 0)
    }

    pub(super) fn time_of_day(to: u64, zone: u64) -> Answer {
        memory::put_optional_words(zone, [0])?;
        memory::put_optional_words(to, split(clock::wall(), 1000)).map(|()| 0)
    }

    pub(super) fn seconds(to: u64) -> Answer {
        memory::put_optional_words(to, [clock::wall() / SECOND]).map(|()| clock::wall() / SECOND)
    }

    pub(super) fn times(to: u64) -> Answer {
        memory::put_optional_words(to, [0; 4]).map(|()| (clock::now() + clock::UPTIME) / (SECOND / 100))
    }

    pub(super) fn sleep(&mut self, id: u64, flags: u64, time: u64) -> Answer {
        let deadline = if flags & ABSOLUTE == 0 { Self::after(time) } else { Self::at(id, time) }?;
        match (self.has_expired(deadline), self.call.deadline) {
            (true, None) => self.back_off(),
            (true, Some(_)) => Ok(0),
            (false, _) => self.block(Wait::Sleep, deadline),
        }
    }

    pub(super) fn alarm(&mut self, seconds: u64) -> Answer {
        let new =
            (seconds as u32 > 0).then(|| Timer { next: clock::now() + u64::from(seconds as u32) * SECOND, every: 0 });
        self.scheduler.next_timer = 0;
        let old = core::mem::replace(&mut self.process().alarm, new);
        Ok(old.map_or(0, |timer| ((timer.next.saturating_sub(clock::now()) + SECOND / 2) / SECOND).max(1)))
    }

    pub(super) fn interval_timer(&mut self, which: u64, new: u64, old: u64) -> Answer {
        if int(which) != 0 {
            return self.unsupported(format_args!("setitimer for CPU time"), EINVAL);
        }
        let (new, before) = (memory::optional_words(new)?, self.process().alarm);
        if let Some([a, b, c, d]) = new {
            let (every, first) = (span([a, b], 1000)?, span([c, d], 1000)?);
            self.process().alarm = (first > 0).then_some(Timer { next: clock::now() + first, every });
            self.scheduler.next_timer = 0;
        }
        memory::put_optional_words(old, setting(before, 1000)).map(|()| 0)
    }

    pub(super) fn create_timer(&mut self, id: u64, flags: u64) -> Answer {
        value_of(id)?;
        self.install_both_ways(Kind::Timer { clock: id, timer: None, count: 0 }, flags)
    }

    pub(super) fn set_timer(&mut self, descriptor: u64, flags: u64, new: u64, old: u64) -> Answer {
        let Kind::Timer { clock: id, timer, count } = &mut self.object(descriptor)?.kind else { return Err(EINVAL) };
        let before = *timer;
        if let Some([a, b, c, d]) = memory::optional_words(new)? {
            let (every, first) = (span([a, b], 1)?, span([c, d], 1)?);
            let wait = if flags & ABSOLUTE == 0 { first } else { first.saturating_sub(value_of(*id)?) };
            (*timer, *count) = ((first > 0).then_some(Timer { next: clock::now() + wait, every }), 0);
            self.scheduler.next_timer = 0;
        }
        memory::put_optional_words(old, setting(before, 1)).map(|()| 0)
    }

    /// Returns when the next timer expires.
    pub(super) fn fire_timers(&mut self) -> u64 {
        let (mut next, mut alarmed) = (NEVER, Vec::new());
        for (id, process) in &mut self.processes {
            alarmed.extend((expire(&mut process.alarm) > 0).then_some(*id));
            next = process.alarm.map_or(next, |timer| next.min(timer.next));
        }
        alarmed.into_iter().for_each(|id| self.signal_process(id, SIGALRM, [0; 4]));
        for id in self.objects.timers() {
            let Kind::Timer { timer, count, .. } = &mut self.objects.get(id).kind else { continue };
            let more = expire(timer);
            (*count, next) = (*count + more, timer.map_or(next, |timer| next.min(timer.next)));
            if more > 0 {
                self.objects.changed(id);
            }
        }
        next
    }
}
