//! Limits the bytes that replicas outside the ISR copy (KIP-73).
//!
//! Topics list the throttled replicas, and a broker has one rate for all that it leads and one for all that it follows. The size
//! of a fetch is known only afterwards, so a fetch may overdraw the rate. The next one waits until that debt is paid.

use crate::metadata::{MetadataImage, TopicConfigs, listed_replica};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{BrokerId, MonoTime, TopicId, TopicIdPartition, TopicName};
use broker_wire::records::metadata::ConfigResourceType;
use std::collections::BTreeMap;
use std::time::Duration;

/// Unused rate is saved for this long. That covers a fetch that waits for other partitions.
const SAVED: Duration = Duration::from_secs(1);
/// The longest wait, after which a changed rate is noticed.
const LONGEST_HOLD: Duration = Duration::from_millis(500);
const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// The end of a fetch that a throttle is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    Leader,
    Follower,
}

/// The follower that records of a throttled replica go to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Traffic {
    /// It is in the ISR. It never waits, but uses up the rate.
    InSync,
    CatchingUp,
}

/// One side of one broker.
#[derive(Debug, Default)]
pub struct Throttle {
    bytes_per_second: u64,
    /// The throttled partitions of each topic; `None` for all. Empty without a rate.
    listed: LeanMap<TopicId, Option<LeanSet<i32>>>,
    /// What may be copied at the time `at`, in billionths of a byte.
    balance: i128,
    at: MonoTime,
}

impl Throttle {
    /// Reads the rate and the lists. `file` is the broker's `server.properties`.
    pub fn configure(&mut self, side: Side, image: &MetadataImage, broker: BrokerId, file: &BTreeMap<String, String>) {
        let (rate_key, list_key) = match side {
            Side::Leader => ("leader.replication.throttled.rate", "leader.replication.throttled.replicas"),
            Side::Follower => ("follower.replication.throttled.rate", "follower.replication.throttled.replicas"),
        };
        let Some(rate) = TopicConfigs::of_broker(image, broker, file).maybe_number(rate_key) else {
            *self = Throttle::default();
            return;
        };
        self.bytes_per_second = u64::try_from(rate).unwrap_or(0);
        let topics = image.configs().iter().filter(|(resource, _)| resource.kind == ConfigResourceType::Topic);
        let listed = topics.filter_map(|(resource, values)| {
            let list = values.get(list_key)?;
            let topic = image.topic_by_name(&TopicName::from(&*resource.name))?.id;
            let own = list.split(',').filter_map(listed_replica).filter(|(_, holder)| *holder == broker.0);
            Some((topic, (list.trim() != "*").then(|| own.map(|(partition, _)| partition).collect())))
        });
        self.listed = listed.collect();
    }

    /// How the records for `follower` count; `None` if this broker's replica of the partition is not throttled.
    #[must_use]
    pub fn traffic(&self, image: &MetadataImage, partition: TopicIdPartition, follower: BrokerId) -> Option<Traffic> {
        let listed = self.listed.get(&partition.topic)?;
        if listed.as_ref().is_some_and(|listed| !listed.contains(&partition.partition)) {
            return None;
        }
        Some(if image.partition(partition)?.isr.contains(&follower) { Traffic::InSync } else { Traffic::CatchingUp })
    }

    /// When a replica that catches up may ask again; `None` if it may copy now.
    #[must_use]
    pub fn held_until(&self, now: MonoTime) -> Option<MonoTime> {
        let debt = Some(-self.balance_at(now)).filter(|debt| *debt > 0)?;
        let nanos = debt.checked_div(self.bytes_per_second.into()).and_then(|nanos| u64::try_from(nanos + 1).ok());
        Some(now + nanos.map_or(LONGEST_HOLD, Duration::from_nanos).min(LONGEST_HOLD))
    }

    /// Counts copied bytes.
    pub fn record(&mut self, now: MonoTime, traffic: Traffic, bytes: usize) {
        let before = self.balance_at(now);
        let after = before - bytes as i128 * NANOS_PER_SECOND;
        self.balance = match traffic {
            // These cannot be slowed down, so their debt would grow without a bound.
            Traffic::InSync => after.max(before.min(-self.earned_in(SAVED))),
            Traffic::CatchingUp => after,
        };
        self.at = now;
    }

    fn balance_at(&self, now: MonoTime) -> i128 {
        self.balance.saturating_add(self.earned_in(now.since(self.at))).min(self.earned_in(SAVED))
    }

    fn earned_in(&self, time: Duration) -> i128 {
        i128::try_from(time.as_nanos()).unwrap_or(i128::MAX).saturating_mul(self.bytes_per_second.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::TopicKey;

    fn throttle(bytes_per_second: u64) -> Throttle {
        Throttle { bytes_per_second, ..Throttle::default() }
    }

    /// Copies pieces of this size as fast as it may. Returns the bytes.
    fn copy(throttle: &mut Throttle, piece: usize, seconds: std::ops::Range<u64>) -> usize {
        let (mut now, mut copied) = (MonoTime::from_millis(seconds.start * 1000), 0);
        while now < MonoTime::from_millis(seconds.end * 1000) {
            if let Some(later) = throttle.held_until(now) {
                now = later;
            } else {
                throttle.record(now, Traffic::CatchingUp, piece);
                copied += piece;
            }
        }
        copied
    }

    #[test]
    fn the_rate_is_kept_with_pieces_of_any_size() {
        for piece in [100, 9_000, 50_000] {
            // A long idle time before it saves only one second.
            let copied = copy(&mut throttle(10_000), piece, 3600..3700);
            assert!((1_000_000..=1_010_000 + piece).contains(&copied), "{piece}: {copied}");
        }
    }

    #[test]
    fn a_higher_rate_pays_an_old_debt_sooner() {
        let mut throttle = throttle(0);
        assert_eq!(copy(&mut throttle, 1_000_000, 0..100), 1_000_000);
        throttle.bytes_per_second = i64::MAX as u64;
        assert_eq!(throttle.held_until(MonoTime::from_millis(100_000)), None);
    }

    #[test]
    fn replicas_in_sync_use_up_the_rate_for_at_most_a_second() {
        let mut throttle = throttle(1000);
        throttle.record(MonoTime(0), Traffic::InSync, 1_000_000);
        assert!(throttle.held_until(MonoTime::from_millis(999)).is_some());
        assert_eq!(throttle.held_until(MonoTime::from_millis(1000)), None);
    }

    #[test]
    fn a_list_has_pairs_or_one_star() {
        let key = TopicKey::find("leader.replication.throttled.replicas").unwrap();
        for valid in ["", "*", " * ", "0:1", "0:1, 2:3", "0:1,"] {
            assert_eq!(key.check(valid, 1), Ok(()), "{valid}");
        }
        for invalid in ["0", "a:1", "0:1:2", "-1:1", "*,0:1", "0:", "0:99999999999"] {
            assert!(key.check(invalid, 1).is_err(), "{invalid}");
        }
    }
}
