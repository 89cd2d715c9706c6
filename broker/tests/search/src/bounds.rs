//! The limits of a search, and the cluster in which it starts.

use broker_types::{BrokerId, NodeId};
use std::fmt;

/// The largest value of [`Bounds::records`].
pub const MAX_RECORDS: u8 = 3;

/// The brokers, in the order of the partition's assignment. Broker 1 leads first.
pub(crate) const BROKERS: [BrokerId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The position of a broker in [`BROKERS`].
pub(crate) fn index(broker: BrokerId) -> usize {
    broker.0 as usize - 1
}

/// What a search covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// The number of different records. A producer may retry its record any number of times.
    pub records: u8,
    /// The most faults in one trace.
    pub faults: u8,
    /// The most actions in one trace; `None` searches until no new state appears.
    pub depth: Option<usize>,
    /// The topic's `min.insync.replicas` at the start.
    pub min_isr: u8,
    /// Whether broker 3 starts outside the ISR, which would otherwise take a fault.
    pub starts_shrunk: bool,
    /// Whether the topic has `flush.messages=1`. Otherwise no record is ever synced.
    pub flushes: bool,
    /// Whether the high watermark stands still below `min.insync.replicas`, as it does since Kafka 3.7.
    pub hw_needs_min_isr: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds {
            records: 1,
            faults: 1,
            depth: None,
            min_isr: 2,
            starts_shrunk: false,
            flushes: false,
            hw_needs_min_isr: true,
        }
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count: u8| if count == 1 { "" } else { "s" };
        let Bounds { records, faults, min_isr, .. } = *self;
        write!(f, "{records} record{}, {faults} fault{}, ", plural(records), plural(faults))?;
        match self.depth {
            Some(depth) => write!(f, "depth {depth}")?,
            None => write!(f, "any depth")?,
        }

        let in_sync = if self.starts_shrunk { 2 } else { 3 };
        write!(f, "; starts with {in_sync} of 3 replicas in sync, min.insync.replicas={min_isr}")?;
        if self.flushes {
            write!(f, ", flush.messages=1")?;
        }
        if !self.hw_needs_min_isr {
            write!(f, ", the high watermark of Kafka 3.6")?;
        }
        Ok(())
    }
}
