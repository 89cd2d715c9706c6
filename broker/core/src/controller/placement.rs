//! Placement of the replicas of new partitions.
//!
//! The brokers of each rack form a ring in random order. The first replica of each partition comes from the next rack,
//! the others from the following racks in turn, so that a partition spans as many racks as possible. Within a rack,
//! unfenced brokers come first. The first replica, which will lead, is always unfenced.

use super::{ErrorCode, Refusal};
use crate::metadata::{MetadataImage, UNASSIGNED_DIRECTORY};
use broker_types::lean::LeanMap;
use broker_types::{BrokerId, DirectoryId, Uuid};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::sync::Arc;

/// Places the partitions of one topic.
pub(super) struct Placer {
    racks: Vec<Rack>,
    /// The rack from which the next partition gets its leader, if that rack has an unfenced broker.
    next_rack: usize,
    brokers: usize,
    unfenced: usize,
    /// Partitions placed since the rings were last shuffled.
    placed: usize,
}

#[derive(Default)]
struct Rack {
    unfenced: Vec<BrokerId>,
    fenced: Vec<BrokerId>,
    /// The number of leaders placed in this rack, which is also the current start of its rings.
    led: usize,
}

impl Rack {
    /// The rack's brokers in order of preference: unfenced first, each ring from its current start.
    fn order(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let ring = |ring: &[BrokerId]| {
            let start = if ring.is_empty() { 0 } else { self.led % ring.len() };
            ring[start..].iter().chain(&ring[..start]).copied().collect::<Vec<_>>()
        };
        ring(&self.unfenced).into_iter().chain(ring(&self.fenced))
    }
}

impl Placer {
    /// Uses every registered broker that is not shutting down. As in Kafka, a shutdown has ended once the broker is fenced.
    pub(super) fn new(image: &MetadataImage, rng: &mut ChaCha8Rng) -> Self {
        let mut racks: LeanMap<Option<Arc<str>>, Rack> = LeanMap::new();
        let (mut brokers, mut unfenced) = (0, 0);
        for registration in image.brokers().values().filter(|r| r.fenced || !r.in_controlled_shutdown) {
            let rack = racks.entry(registration.rack.clone()).or_default();
            brokers += 1;
            unfenced += usize::from(!registration.fenced);
            let ring = if registration.fenced { &mut rack.fenced } else { &mut rack.unfenced };
            ring.push(registration.broker);
        }
        let mut placer = Placer { racks: racks.into_values().collect(), next_rack: 0, brokers, unfenced, placed: 0 };
        placer.shuffle(rng);
        placer
    }

    fn shuffle(&mut self, rng: &mut ChaCha8Rng) {
        shuffle(&mut self.racks, rng);
        for rack in &mut self.racks {
            shuffle(&mut rack.unfenced, rng);
            shuffle(&mut rack.fenced, rng);
        }
        self.placed = 0;
    }

    /// Returns the replicas of one more partition, the future leader first.
    pub(super) fn place(&mut self, replicas: i16, rng: &mut ChaCha8Rng) -> Result<Vec<BrokerId>, Refusal> {
        let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
        let wanted = match usize::try_from(replicas) {
            Ok(wanted) if wanted > 0 => wanted,
            _ => return refuse(format!("replication factor {replicas} is not at least 1")),
        };
        if wanted > self.brokers {
            return refuse(format!(
                "replication factor {wanted} is larger than the {} available brokers",
                self.brokers
            ));
        }
        if self.unfenced == 0 {
            return refuse("all brokers are fenced".to_owned());
        }
        if self.placed == self.unfenced {
            self.shuffle(rng);
        }
        self.placed += 1;
        let racks = self.racks.len();
        let mut leading = self.next_rack % racks;
        while self.racks[leading].unfenced.is_empty() {
            leading = (leading + 1) % racks;
        }
        self.next_rack = (self.next_rack + 1) % racks;
        let mut orders: Vec<_> = self.racks.iter().map(|rack| rack.order().collect::<Vec<_>>().into_iter()).collect();
        let mut chosen = Vec::with_capacity(wanted);
        let mut rack = leading;
        // This ends, because all racks together have at least `wanted` brokers.
        while chosen.len() < wanted {
            chosen.extend(orders[rack].next());
            rack = (rack + 1) % racks;
        }
        drop(orders);
        self.racks[leading].led += 1;
        Ok(chosen)
    }
}

/// The Fisher-Yates shuffle. Its bias towards low indexes is below one part in 2^32.
fn shuffle<T>(items: &mut [T], rng: &mut ChaCha8Rng) {
    for index in (1..items.len()).rev() {
        let draw = (u64::from(rng.next_u32()) * (index as u64 + 1)) >> 32;
        items.swap(index, draw as usize);
    }
}

/// The directory of a replica on a broker that did not register its directories (KIP-858).
const MIGRATING_DIRECTORY: DirectoryId = Uuid::ZERO;

/// The directory of a new replica, if its broker has only one.
pub(super) fn default_directory(image: &MetadataImage, broker: BrokerId) -> DirectoryId {
    match image.broker(broker).map(|registration| registration.log_dirs.as_slice()) {
        Some([]) | None => MIGRATING_DIRECTORY,
        Some([only]) => *only,
        Some(_) => UNASSIGNED_DIRECTORY,
    }
}
