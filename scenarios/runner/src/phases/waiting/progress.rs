//! Waiting for as long as there is progress. Only the time limit of the whole run ends a wait that still has some.

use broker_types::Offset;
use broker_types::lean::LeanMap;
use sim::SimTime;
use std::time::Duration;

/// A deadline that moves whenever one of several offsets gets further than it ever was.
pub(crate) struct Wait<K> {
    patience: Duration,
    pub(crate) deadline: SimTime,
    furthest: LeanMap<K, Offset>,
}

impl<K: Ord> Wait<K> {
    /// `patience` is the longest time without progress.
    pub(crate) fn new(now: SimTime, patience: Duration) -> Self {
        Wait { patience, deadline: now + patience, furthest: LeanMap::new() }
    }

    pub(crate) fn observe(&mut self, now: SimTime, key: K, offset: Offset) {
        let furthest = self.furthest.entry(key).or_insert(offset);
        if offset > *furthest && now <= self.deadline {
            (*furthest, self.deadline) = (offset, now + self.patience);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_highest_offset_before_the_deadline_is_progress() {
        let mut wait = Wait::new(SimTime(0), Duration::from_secs(10));
        for (now, offset, deadline) in [(1, 5, 10), (2, 6, 12), (3, 0, 12), (4, 6, 12), (11, 7, 21), (22, 8, 21)] {
            wait.observe(SimTime::from_secs(now), (), Offset(offset));
            assert_eq!(wait.deadline, SimTime::from_secs(deadline), "at {now} s");
        }
    }
}
