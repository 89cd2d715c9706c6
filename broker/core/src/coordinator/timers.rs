//! The deadlines of one coordinator. Each timer is set at most once at a time.

use broker_types::MonoTime;
use broker_types::lean::{LeanMap, LeanSet};
use std::time::Duration;

/// The delay of a timer that would otherwise be due in the wakeup that sets it.
const MIN_DELAY: Duration = Duration::from_millis(1);

/// Timers that are identified by a `T`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Timers<T: Ord> {
    due: LeanSet<(MonoTime, T)>,
    times: LeanMap<T, MonoTime>,
    /// When the last timer fired.
    fired_at: Option<MonoTime>,
}

impl<T: Ord> Default for Timers<T> {
    fn default() -> Self {
        Timers { due: LeanSet::new(), times: LeanMap::new(), fired_at: None }
    }
}

impl<T: Ord + Clone> Timers<T> {
    /// Sets a timer, always for a later time than that at which the last one fired. A loop over [`pop`](Self::pop) therefore
    /// ends, even if a timer repeats with a timeout of zero.
    pub(crate) fn set(&mut self, timer: T, at: MonoTime) {
        let at = self.fired_at.filter(|fired| at <= *fired).map_or(at, |fired| fired + MIN_DELAY);
        self.cancel(&timer);
        self.due.insert((at, timer.clone()));
        self.times.insert(timer, at);
    }

    pub(crate) fn cancel(&mut self, timer: &T) {
        if let Some((timer, at)) = self.times.remove_entry(timer) {
            self.due.remove(&(at, timer));
        }
    }

    pub(crate) fn contains(&self, timer: &T) -> bool {
        self.times.contains_key(timer)
    }

    pub(crate) fn next(&self) -> Option<MonoTime> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Removes the first timer that is due.
    pub(crate) fn pop(&mut self, now: MonoTime) -> Option<T> {
        if self.next()? > now {
            return None;
        }
        let (_, timer) = self.due.pop_first()?;
        self.times.remove(&timer);
        self.fired_at = Some(now);
        Some(timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_that_is_set_during_a_wakeup_waits_for_the_next_one() {
        let (past, now) = (MonoTime::from_millis(3), MonoTime::from_millis(5));
        let mut timers = Timers::default();
        timers.set('a', past);
        timers.set('b', now);
        for (timer, again) in [('a', past), ('b', now)] {
            assert_eq!(timers.pop(now), Some(timer));
            timers.set(timer, again);
        }
        assert_eq!((timers.pop(now), timers.next()), (None, Some(MonoTime::from_millis(6))));
    }
}
