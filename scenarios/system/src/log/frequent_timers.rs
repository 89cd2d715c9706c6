//! Finds a simulated process whose timers fire very often. Simulating such a process takes much CPU time.

use broker_types::lean::LeanMap;
use sim::SimTime;

/// An idle Kafka client stays far below this many wakeups per second, and a timer of 1 ms exceeds it.
const FREQUENT: u64 = 500;
const SECOND: u64 = 1_000_000_000;

#[derive(Default)]
struct Counts {
    /// The simulated second of the latest wakeup, and the wakeups in that second.
    second: u64,
    current: u64,
    /// The earlier seconds with frequent wakeups, and the wakeups in those seconds.
    frequent_seconds: u64,
    frequent_wakeups: u64,
}

/// An instance that has woken up very often.
#[derive(PartialEq, Eq, Debug)]
pub struct Frequent {
    pub instance: usize,
    pub seconds: u64,
    /// The average of those seconds.
    pub per_second: u64,
}

#[derive(Default)]
pub struct Wakeups(LeanMap<usize, Counts>);

impl Wakeups {
    pub fn count(&mut self, instance: usize, now: SimTime) {
        let second = now.0 / SECOND;
        let counts = self.0.entry(instance).or_default();
        if counts.second != second {
            if counts.current >= FREQUENT {
                counts.frequent_seconds += 1;
                counts.frequent_wakeups += counts.current;
            }
            counts.second = second;
            counts.current = 0;
        }
        counts.current += 1;
    }

    /// The instance with the most frequent wakeups in all, if there is one.
    pub fn most_frequent(&self) -> Option<Frequent> {
        let (&instance, counts) = self.0.iter().max_by_key(|(_, counts)| counts.frequent_wakeups)?;
        let per_second = counts.frequent_wakeups.checked_div(counts.frequent_seconds)?;
        Some(Frequent { instance, seconds: counts.frequent_seconds, per_second })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_seconds_with_frequent_wakeups_count() {
        let mut wakeups = Wakeups::default();
        (0..6000).step_by(10).for_each(|millis| wakeups.count(0, SimTime(millis * 1_000_000)));
        assert_eq!(wakeups.most_frequent(), None);

        (0..3000).chain([4000, 5000]).for_each(|millis| wakeups.count(1, SimTime(millis * 1_000_000)));
        assert_eq!(wakeups.most_frequent(), Some(Frequent { instance: 1, seconds: 3, per_second: 1000 }));
    }
}
