//! Clocks and sleeps.

use crate::kernel::prelude::*;
use crate::real::layouts::Packed;

/// Longer spans count as this one, of about 70 years.
const LONGEST: u64 = 1 << 61;

/// Seconds and parts of a second.
pub(crate) trait Span: Packed + Copy {
    /// The nanoseconds of a part.
    const UNIT: u64;

    fn parts(self) -> (i64, i64);
    fn of(nanoseconds: u64) -> Self;

    fn nanoseconds(self) -> Answer {
        let (seconds, parts) = self.parts();
        require(seconds >= 0 && (parts as u64) < SECOND / Self::UNIT, EINVAL)?;
        Ok((seconds as u64).saturating_mul(SECOND).saturating_add(parts as u64 * Self::UNIT).min(LONGEST))
    }
}

impl Span for timespec {
    const UNIT: u64 = 1;

    fn parts(self) -> (i64, i64) {
        (self.tv_sec, self.tv_nsec)
    }

    fn of(nanoseconds: u64) -> Self {
        timespec { tv_sec: (nanoseconds / SECOND) as i64, tv_nsec: (nanoseconds % SECOND) as i64 }
    }
}

impl Span for timeval {
    const UNIT: u64 = 1000;

    fn parts(self) -> (i64, i64) {
        (self.tv_sec, self.tv_usec)
    }

    fn of(nanoseconds: u64) -> Self {
        timeval { tv_sec: (nanoseconds / SECOND) as i64, tv_usec: (nanoseconds % SECOND / Self::UNIT) as i64 }
    }
}

/// The deadline for a timeout, which may be null.
pub(crate) fn after<T: Span>(timeout: Ptr<T>) -> Answer {
    timeout.optional()?.map_or(Ok(NEVER), |timeout| Ok(clock::now() + timeout.nanoseconds()?))
}

pub(crate) fn after_milliseconds(timeout: i32) -> u64 {
    u64::try_from(timeout).map_or(NEVER, |milliseconds| clock::now() + milliseconds * 1_000_000)
}

pub(crate) fn counts_cpu_time(id: u32) -> bool {
    (id as i32) < 0 || matches!(id, CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID)
}

pub(crate) fn time_of_day(to: Ptr<timeval>, zone: Ptr<u64>) -> Answer<()> {
    zone.write_optional(0)?;
    to.write_optional(Span::of(clock::wall()))
}

pub(crate) fn seconds(to: Ptr<u64>) -> Answer {
    to.write_optional(clock::wall() / SECOND).map(|()| clock::wall() / SECOND)
}

pub(crate) fn usage(cpu: u64) -> rusage {
    let (tv_sec, tv_usec) = timeval::of(cpu).parts();
    rusage { ru_utime: __kernel_old_timeval { tv_sec, tv_usec }, ..zeroed() }
}

impl Kernel {
    pub(crate) fn cpu_of(&self, process: Id) -> Option<u64> {
        let living = self.threads.iter().filter(|(_, thread)| thread.process == process);
        Some(self.processes.get(&process)?.former_cpu + living.map(|(_, thread)| thread.cpu).sum::<u64>())
    }

    pub(crate) fn clock(&self, id: u32) -> Answer {
        const OF_THREAD: u32 = 4;
        let (is_thread, owner) = match id {
            CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID => (id == CLOCK_THREAD_CPUTIME_ID, 0),
            // A negative id contains that of a thread or process.
            _ if counts_cpu_time(id) => (id & OF_THREAD != 0, !id >> 3),
            _ if id == CLOCK_SGI_CYCLE || id > CLOCK_TAI => return Err(EINVAL),
            _ if clock::WALL_CLOCKS >> id & 1 != 0 => return Ok(clock::wall()),
            _ => return Ok(clock::now() + clock::UPTIME),
        };
        let thread = self.threads.get(if owner == 0 { self.current } else { owner }).ok_or(EINVAL)?;
        if is_thread { Ok(thread.cpu) } else { self.cpu_of(thread.process).ok_or(EINVAL) }
    }

    /// The deadline for a time of a clock, which may be null.
    pub(crate) fn at(&self, id: u32, time: Ptr<timespec>) -> Answer {
        let Some(time) = time.optional()? else { return Ok(NEVER) };
        Ok(clock::now() + time.nanoseconds()?.saturating_sub(self.clock(id)?))
    }

    pub(crate) fn read_clock(&self, id: u32, to: Ptr<timespec>) -> Answer<()> {
        to.write(Span::of(self.clock(id)?))
    }

    pub(crate) fn report_resolution(&self, id: u32, to: Ptr<timespec>) -> Answer<()> {
        self.clock(id)?;
        to.write_optional(Span::of(1))
    }

    pub(crate) fn times(&mut self, to: Ptr<[u64; 4]>) -> Answer {
        let times = [self.clock(CLOCK_PROCESS_CPUTIME_ID)?, 0, self.process().children_cpu, 0];
        to.write_optional(times.map(|time| time / CLOCK_TICK))?;
        Ok((clock::now() + clock::UPTIME) / CLOCK_TICK)
    }

    pub(crate) fn report_usage(&mut self, whose: i32, to: Ptr<rusage>) -> Answer<()> {
        to.write(usage(match whose as u32 {
            RUSAGE_SELF => self.clock(CLOCK_PROCESS_CPUTIME_ID)?,
            RUSAGE_THREAD => self.thread().cpu,
            _ if whose == RUSAGE_CHILDREN => self.process().children_cpu,
            _ => return Err(EINVAL),
        }))
    }

    pub(crate) fn sleep(&mut self, id: u32, flags: u32, time: Ptr<timespec>) -> Answer {
        self.clock(id)?;
        require(!time.is_null(), EFAULT)?;
        if counts_cpu_time(id) {
            return self.unsupported(format_args!("clock_nanosleep for CPU time"), EOPNOTSUPP);
        }
        let deadline = if flags & TIMER_ABSTIME == 0 { after(time) } else { self.at(id, time) }?;
        self.wait_until(Wait::Sleep, deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_is_valid_bounded_and_not_negative() {
        let span = |tv_sec, tv_usec| timeval { tv_sec, tv_usec }.nanoseconds();
        assert_eq!([span(1, 2), span(i64::MAX, 0)], [Ok(SECOND + 2000), Ok(LONGEST)]);
        assert_eq!([span(-1, 0), span(0, -1), span(0, 1_000_000)], [Err(EINVAL); 3]);
    }
}
