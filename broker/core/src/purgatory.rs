//! Requests that wait for an offset, or for time.
//!
//! A fetch that found too few bytes is parked. For each partition it watches the end that limits it (for consumers the high
//! watermark) and remembers where that end was. When the end moves ([`Output::Moved`](crate::partition::Output::Moved)) or
//! the deadline comes, the request is released and read again. If there are still too few bytes, it is parked again.
//!
//! Produce requests with acks=all wait inside the replica instead, which decides when their records are committed.

use crate::log::{Ends, ReadLimit};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{MonoTime, Offset};

/// One condition that releases a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Watch<P> {
    pub partition: P,
    /// The end to watch.
    pub limit: ReadLimit,
    /// Release the request when the end is greater than this.
    pub beyond: Offset,
}

/// Waiting requests `R` that watch partitions `P`. The caller limits how many there are.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Purgatory<R, P> {
    waiting: LeanMap<R, Waiting<P>>,
    /// The watchers of each partition, in the order they were parked. The map makes removing one cheap: when a record
    /// arrives, ten thousand requests that watch the same partition leave together.
    watchers: LeanMap<(P, u64), (R, ReadLimit, Offset)>,
    deadlines: LeanSet<(MonoTime, R)>,
    /// Greater than the turn of every watch; 0 if there is none.
    next_turn: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Waiting<P> {
    deadline: MonoTime,
    /// The turn of its first watch. Requests are released in the order of their turns.
    turn: u64,
    watches: Vec<Watch<P>>,
}

impl<R, P> Default for Purgatory<R, P> {
    fn default() -> Self {
        Purgatory { waiting: LeanMap::new(), watchers: LeanMap::new(), deadlines: LeanSet::new(), next_turn: 0 }
    }
}

impl<R: Ord + Copy, P: Ord + Copy> Purgatory<R, P> {
    /// Parks `request` until one of `watches` is met or `deadline` comes. Replaces the request if it is parked already.
    pub fn park(&mut self, request: R, deadline: MonoTime, watches: impl IntoIterator<Item = Watch<P>>) {
        self.cancel(request);
        let watches: Vec<_> = watches.into_iter().collect();
        let turn = self.next_turn;
        for watch in &watches {
            self.watchers.insert((watch.partition, self.next_turn), (request, watch.limit, watch.beyond));
            self.next_turn += 1;
        }
        self.deadlines.insert((deadline, request));
        self.waiting.insert(request, Waiting { deadline, turn, watches });
    }

    /// Releases the requests that waited for `partition` to reach `ends`, or with `all` every request that watches it.
    /// Appends them to `ready` in the order they were parked.
    pub fn moved(&mut self, partition: P, ends: &Ends, all: bool, ready: &mut Vec<R>) {
        let watchers = self.watchers.range((partition, 0)..).take_while(|((watched, _), _)| *watched == partition);
        let first = ready.len();
        for (_, (request, limit, beyond)) in watchers {
            if (all || ends.at(*limit) > *beyond) && ready[first..].last() != Some(request) {
                ready.push(*request);
            }
        }
        for request in &ready[first..] {
            self.cancel(*request);
        }
    }

    /// Releases the requests whose deadline has come. Appends them to `ready`, earliest deadline first.
    pub fn expire(&mut self, now: MonoTime, ready: &mut Vec<R>) {
        while let Some((deadline, request)) = self.deadlines.first().copied()
            && deadline <= now
        {
            self.cancel(request);
            ready.push(request);
        }
    }

    /// Returns the earliest deadline.
    #[must_use]
    pub fn wakeup(&self) -> Option<MonoTime> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Removes `request`. Returns whether it was parked.
    pub fn cancel(&mut self, request: R) -> bool {
        let Some(Waiting { deadline, turn, watches }) = self.waiting.remove(&request) else { return false };
        self.deadlines.remove(&(deadline, request));
        for (turn, watch) in (turn..).zip(&watches) {
            self.watchers.remove(&(watch.partition, turn));
        }
        if self.waiting.is_empty() {
            self.next_turn = 0;
        }
        true
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(log_end: i64, high_watermark: i64) -> Ends {
        Ends {
            log_end: Offset(log_end),
            high_watermark: Offset(high_watermark),
            last_stable_offset: Offset(high_watermark),
        }
    }

    fn watch(partition: u8, limit: ReadLimit, beyond: i64) -> Watch<u8> {
        Watch { partition, limit, beyond: Offset(beyond) }
    }

    #[test]
    fn a_request_leaves_when_the_end_it_waits_for_moves_and_only_once() {
        let mut purgatory = Purgatory::default();
        purgatory.park(1, MonoTime(100), [watch(0, ReadLimit::LogEnd, 5), watch(1, ReadLimit::LogEnd, 9)]);
        purgatory.park(2, MonoTime(100), [watch(0, ReadLimit::HighWatermark, 5)]);
        let mut ready = Vec::new();
        purgatory.moved(0, &ends(5, 5), false, &mut ready);
        assert!(ready.is_empty());
        purgatory.moved(0, &ends(6, 5), false, &mut ready);
        assert_eq!(ready, [1]);
        purgatory.moved(1, &ends(50, 50), false, &mut ready);
        purgatory.moved(0, &ends(6, 6), false, &mut ready);
        assert_eq!(ready, [1, 2]);
        assert!(purgatory.is_empty() && purgatory == Purgatory::default());
    }

    #[test]
    fn a_changed_role_releases_everyone_who_watches_in_the_order_they_parked() {
        let mut purgatory = Purgatory::default();
        for request in [3, 1, 2] {
            purgatory.park(
                request,
                MonoTime(100),
                [watch(0, ReadLimit::LogEnd, 5), watch(0, ReadLimit::HighWatermark, 5)],
            );
        }
        purgatory.park(9, MonoTime(100), [watch(1, ReadLimit::LogEnd, 5)]);
        let mut ready = vec![77];
        purgatory.moved(0, &ends(0, 0), true, &mut ready);
        assert_eq!(ready, [77, 3, 1, 2]);
        assert_eq!(purgatory.len(), 1);
    }

    #[test]
    fn a_partition_watched_twice_for_the_same_end_counts_where_it_is_met_first() {
        let mut purgatory = Purgatory::default();
        purgatory.park(1, MonoTime(100), [watch(0, ReadLimit::LogEnd, 7), watch(0, ReadLimit::LogEnd, 5)]);
        purgatory.park(2, MonoTime(100), [watch(0, ReadLimit::LogEnd, 5), watch(0, ReadLimit::LogEnd, 7)]);
        let mut ready = Vec::new();
        purgatory.moved(0, &ends(6, 0), false, &mut ready);
        assert_eq!(ready, [1, 2]);
        assert!(purgatory == Purgatory::default());
    }

    #[test]
    fn ten_thousand_who_wait_for_one_partition_leave_together_and_soon() {
        let mut purgatory = Purgatory::default();
        let mut ready = Vec::new();
        for end in 1..20 {
            for request in 0..10_000 {
                purgatory.park(request, MonoTime(100), [watch(0, ReadLimit::LogEnd, end - 1)]);
            }
            purgatory.moved(0, &ends(end, 0), false, &mut ready);
            assert_eq!(ready.len(), 10_000);
            assert!(purgatory.is_empty());
            ready.clear();
        }
    }

    #[test]
    fn deadlines_come_in_order_and_a_cancelled_request_never_returns() {
        let mut purgatory = Purgatory::default();
        purgatory.park(1, MonoTime(30), [watch(0, ReadLimit::LogEnd, 5)]);
        purgatory.park(2, MonoTime(20), [watch(0, ReadLimit::LogEnd, 5)]);
        purgatory.park(3, MonoTime(10), [watch(0, ReadLimit::LogEnd, 5)]);
        assert!(purgatory.cancel(3) && !purgatory.cancel(3));
        assert_eq!(purgatory.wakeup(), Some(MonoTime(20)));
        let mut ready = Vec::new();
        purgatory.expire(MonoTime(30), &mut ready);
        assert_eq!(ready, [2, 1]);
        assert_eq!(purgatory.wakeup(), None);
    }
}
