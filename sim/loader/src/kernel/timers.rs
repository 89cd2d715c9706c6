//! Timers: the alarm of a process, POSIX timers, and `timerfd`.

use super::tasks::signals::{LAST_SIGNAL, MAX_PENDING};
use super::time::counts_cpu_time;
use crate::kernel::prelude::*;

#[derive(Clone, Copy)]
pub(crate) struct Timer {
    next: u64,
    every: u64,
}

pub(crate) struct SignalTimer {
    clock: u32,
    event: SignalEvent,
    timer: Option<Timer>,
    pub(crate) overruns: u32,
}

/// The interval and the first time, as in `struct itimerspec` and `struct itimerval`.
type Setting<T> = Ptr<[T; 2]>;

/// Reports a timer, and sets it unless `new` is null. The new first time counts from `origin`.
fn exchange<T: Span>(slot: &mut Option<Timer>, new: Setting<T>, old: Setting<T>, origin: u64) -> Answer<()> {
    let before = slot.map_or([0; 2], |timer| [timer.every, timer.next.saturating_sub(clock::now()).max(T::UNIT)]);
    if let Some([every, first]) = new.optional()? {
        let (every, first) = (every.nanoseconds()?, first.nanoseconds()?);
        *slot = (first > 0).then_some(Timer { next: clock::now() + first.saturating_sub(origin), every });
    }
    old.write_optional(before.map(T::of))
}

/// Returns how often the timer has expired. Sets its next time, and lowers `soonest` to that.
fn expire(slot: &mut Option<Timer>, now: u64, soonest: &mut u64) -> u64 {
    let count = slot.take_if(|timer| timer.next <= now).map_or(0, |Timer { next, every }| {
        let count = (now - next).checked_div(every).unwrap_or(0) + 1;
        *slot = (every > 0).then_some(Timer { next: next + count * every, every });
        count
    });
    *soonest = slot.map_or(NEVER, |timer| timer.next).min(*soonest);
    count
}

impl Kernel {
    fn origin(&mut self, id: u32, flags: u32) -> Answer {
        self.scheduler.next_timer = 0;
        if flags & TIMER_ABSTIME == 0 { Ok(0) } else { self.clock(id) }
    }

    pub(crate) fn alarm(&mut self, seconds: u32) -> Answer {
        let new = (seconds > 0).then(|| Timer { next: clock::now() + u64::from(seconds) * SECOND, every: 0 });
        self.scheduler.next_timer = 0;
        let old = core::mem::replace(&mut self.process().alarm, new);
        Ok(old.map_or(0, |timer| ((timer.next.saturating_sub(clock::now()) + SECOND / 2) / SECOND).max(1)))
    }

    pub(crate) fn interval_timer(&mut self, which: u32, new: Setting<timeval>, old: Setting<timeval>) -> Answer<()> {
        self.scheduler.next_timer = 0;
        match which {
            ITIMER_REAL => exchange(&mut self.process().alarm, new, old, 0),
            ITIMER_VIRTUAL | ITIMER_PROF => {
                let mut timer = None;
                exchange(&mut timer, new, old, 0)?;
                timer.map_or(Ok(()), |_| self.unsupported(format_args!("setitimer for CPU time"), EINVAL))
            }
            _ => Err(EINVAL),
        }
    }

    pub(crate) fn create_timer_descriptor(&mut self, id: u32, flags: u32) -> Answer {
        require(matches!(id, CLOCK_REALTIME | CLOCK_MONOTONIC | CLOCK_BOOTTIME), EINVAL)?;
        self.install_both_ways(Kind::Timer { clock: id, timer: None, count: 0 }, flags)
    }

    pub(crate) fn set_timer_descriptor(
        &mut self,
        fd: Fd,
        flags: u32,
        new: Setting<timespec>,
        old: Setting<timespec>,
    ) -> Answer<()> {
        only(flags, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET)?;
        let Kind::Timer { clock, mut timer, count } = self.object(fd)?.kind else { return Err(EINVAL) };
        exchange(&mut timer, new, old, self.origin(clock, flags)?)?;
        self.object(fd)?.kind = Kind::Timer { clock, timer, count: if new.is_null() { count } else { 0 } };
        Ok(())
    }

    pub(crate) fn create_timer(&mut self, clock: u32, event: Ptr<SignalEvent>, to: Ptr<u32>) -> Answer<()> {
        self.clock(clock)?;
        if counts_cpu_time(clock) {
            return self.unsupported(format_args!("timer_create for CPU time"), EOPNOTSUPP);
        }
        require(self.process().timers.len() < MAX_PENDING, EAGAIN)?;

        let id = self.process().timers.last_key_value().map_or(0, |(last, _)| last + 1);
        let event = event.optional()?.unwrap_or(SignalEvent { value: id.into(), signal: SIGALRM, ..zeroed() });
        let has_signal = (1..=LAST_SIGNAL).contains(&event.signal);
        let is_valid = match event.notify {
            SIGEV_SIGNAL | SIGEV_THREAD => has_signal,
            SIGEV_THREAD_ID => has_signal && self.threads_of(self.process_id()).contains(&event.thread),
            other => other == SIGEV_NONE,
        };
        require(is_valid, EINVAL)?;

        to.write(id)?;
        self.process().timers.insert(id, SignalTimer { clock, event, timer: None, overruns: 0 });
        Ok(())
    }

    pub(crate) fn signal_timer(&mut self, id: u32) -> Answer<&mut SignalTimer> {
        self.process().timers.get_mut(&id).ok_or(EINVAL)
    }

    pub(crate) fn set_timer(
        &mut self,
        id: u32,
        flags: u32,
        new: Setting<timespec>,
        old: Setting<timespec>,
    ) -> Answer<()> {
        let clock = self.signal_timer(id)?.clock;
        let origin = self.origin(clock, flags)?;
        exchange(&mut self.signal_timer(id)?.timer, new, old, origin)
    }

    pub(crate) fn delete_timer(&mut self, id: u32) -> Answer<()> {
        self.process().timers.remove(&id).map(drop).ok_or(EINVAL)
    }

    /// Returns when the next timer expires.
    pub(crate) fn fire_timers(&mut self) -> u64 {
        let (now, mut next, mut signals) = (clock::now(), NEVER, Vec::new());
        for (id, process) in &mut self.processes {
            if expire(&mut process.alarm, now, &mut next) > 0 {
                signals.push((*id, None, SignalInfo::new(SIGALRM, SI_KERNEL as i32, 0)));
            }
            for (number, SignalTimer { event, timer, .. }) in &mut process.timers {
                let count = expire(timer, now, &mut next);
                if count > 0 && event.notify != SIGEV_NONE {
                    let info = SignalInfo {
                        user: (count - 1) as u32,
                        value: event.value,
                        ..SignalInfo::new(event.signal, SI_TIMER, *number)
                    };
                    signals.push((*id, (event.notify == SIGEV_THREAD_ID).then_some(event.thread), info));
                }
            }
        }
        for (process, thread, info) in signals {
            let _ = match thread {
                Some(thread) => self.signal_thread(thread, info),
                None => self.signal_process(process, info),
            };
        }

        self.objects.update_observers(|kind| {
            let Kind::Timer { timer, count, .. } = kind else { return false };
            let more = expire(timer, now, &mut next);
            *count += more;
            more > 0
        });
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_timer_counts_each_period_and_keeps_its_rhythm() {
        let (mut timer, mut soonest) = (Some(Timer { next: 10, every: 4 }), NEVER);
        assert_eq!((expire(&mut timer, 19, &mut soonest), soonest), (3, 22));
        assert_eq!(expire(&mut timer, 21, &mut soonest), 0);
    }
}
