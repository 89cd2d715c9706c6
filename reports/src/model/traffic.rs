//! A bounded sample of the messages between hosts, for the picture of the cluster.

use broker_types::lean::LeanMap;
use broker_types::{NodeId, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The most messages that a timeline keeps.
const KEPT: usize = 20_000;
/// The first length of the time slots. It doubles as often as needed.
const FIRST_SLOT: Duration = Duration::from_millis(1);
/// Beyond this, later messages are dropped.
const LAST_SLOT: Duration = Duration::from_secs(3600);
/// Rare messages have slots that are this many times shorter.
const RARE: u32 = 64;

/// What a message is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MessageKind {
    Produce,
    /// By a consumer or a follower.
    Fetch,
    /// A fetch of the metadata log, by a broker or a controller.
    MetadataFetch,
    BrokerHeartbeat,
    MemberHeartbeat,
    /// Votes and pre-votes of controllers.
    Vote,
    /// AlterPartition.
    IsrChange,
    /// JoinGroup and SyncGroup.
    Join,
    /// Any bytes between two services of a system.
    Service,
}

/// Messages that differ only in their times. Hosts are indexes in [`Traffic::hosts`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Flow {
    pub from: u32,
    pub to: u32,
    pub kind: MessageKind,
    pub is_response: bool,
}

/// One request or response, as the simulated network carried it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Message {
    /// When it was sent.
    pub at_us: u64,
    /// `None` if it was lost, or waited behind a cut link.
    pub took_us: Option<u64>,
    pub flow: Flow,
}

/// The first message of each flow in each time slot, and the first one that does not arrive.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// The names of nodes and clients.
    pub hosts: Vec<String>,
    /// In order of time.
    pub messages: Vec<Message>,
    /// Of all heartbeats of brokers and all answers to fetches of metadata, not only of the sample.
    #[serde(default)]
    contacts: Vec<Contact>,
    /// In order of time. Only our own clients report their routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    routes: Vec<Route>,
    #[serde(skip)]
    heartbeat_interval: Option<Duration>,
    #[serde(skip)]
    slots: Slots,
}

/// The broker that a client uses for a partition, from a given time on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Route {
    pub at_us: u64,
    pub client: String,
    pub partition: TopicIdPartition,
    /// True for Produce requests, and false for Fetch requests.
    pub is_write: bool,
    pub broker: NodeId,
    /// The name of the error in the broker's latest response.
    pub error: Option<String>,
}

const MOST_ROUTES: usize = 5_000;

/// A time in which the messages of a flow arrived without a long pause.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Contact {
    pub(crate) flow: Flow,
    pub(crate) from_us: u64,
    pub(crate) to_us: u64,
}

const MOST_CONTACTS: usize = 500;

#[derive(Clone, Debug, Default)]
struct Slots {
    doublings: u32,
    /// The last slot in which a flow had a message that arrives, and one that does not.
    used: LeanMap<(Flow, bool), u128>,
}

impl MessageKind {
    pub(crate) fn is_rare(self) -> bool {
        matches!(self, MessageKind::Vote | MessageKind::IsrChange | MessageKind::Join)
    }
}

impl Slots {
    fn length(&self) -> Duration {
        FIRST_SLOT * (1 << self.doublings)
    }

    /// Returns whether the slot of a message was free.
    fn take(&mut self, message: &Message) -> bool {
        let length = if message.flow.kind.is_rare() { self.length() / RARE } else { self.length() };
        let slot = u128::from(message.at_us) / length.as_micros();
        self.used.insert((message.flow, message.took_us.is_some()), slot) != Some(slot)
    }
}

impl Traffic {
    /// None are known if there were too many.
    pub(crate) fn contacts(&self) -> &[Contact] {
        if self.contacts.len() < MOST_CONTACTS { &self.contacts } else { &[] }
    }

    /// Returns no routes if there were too many to keep.
    pub(crate) fn routes(&self) -> &[Route] {
        if self.routes.len() < MOST_ROUTES { &self.routes } else { &[] }
    }

    pub fn add_route(&mut self, route: Route) {
        if self.routes.len() < MOST_ROUTES {
            self.routes.push(route);
        }
    }

    /// Sets `broker.heartbeat.interval.ms`, so that a single missing heartbeat is noticed.
    pub fn expect_heartbeats(&mut self, interval: Duration) {
        self.heartbeat_interval = Some(interval);
    }

    fn add_contact(&mut self, Message { at_us, took_us, flow }: Message) {
        // A little more than the usual intervals.
        let pause_us = match (flow.kind, flow.is_response) {
            (MessageKind::BrokerHeartbeat, false) => {
                self.heartbeat_interval.map_or(2_000_000, |interval| interval.as_micros() as u64) + 500_000
            }
            (MessageKind::MetadataFetch, true) => 800_000,
            _ => return,
        };
        let Some(arrival) = took_us.filter(|_| self.contacts.len() < MOST_CONTACTS).map(|took| at_us + took) else {
            return;
        };
        match self.contacts.iter_mut().rfind(|contact| contact.flow == flow) {
            Some(last) if arrival < last.to_us + pause_us => last.to_us = last.to_us.max(arrival),
            _ => self.contacts.push(Contact { flow, from_us: arrival, to_us: arrival }),
        }
    }

    /// Offers the next message to the sample.
    pub fn add(&mut self, message: Message) {
        self.add_contact(message);
        while self.messages.len() >= KEPT && self.slots.length() < LAST_SLOT {
            self.slots = Slots { doublings: self.slots.doublings + 1, used: LeanMap::new() };
            self.messages.retain(|kept| self.slots.take(kept));
        }
        if self.messages.len() < KEPT && self.slots.take(&message) {
            self.messages.push(message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_thinned_evenly_and_keeps_votes_and_lost_messages() {
        let flow = |kind| Flow { from: 0, to: 1, kind, is_response: false };
        let mut traffic = Traffic::default();
        for at_ms in 0..500_000 {
            let took_us = (at_ms != 70_001).then_some(300);
            traffic.add(Message { at_us: at_ms * 1000, took_us, flow: flow(MessageKind::Produce) });
            if (1000..1003).contains(&at_ms) {
                traffic.add(Message { at_us: at_ms * 1000, took_us, flow: flow(MessageKind::Vote) });
            }
        }
        let count = |wanted: fn(&Message) -> bool| traffic.messages.iter().filter(|one| wanted(one)).count();
        assert!((KEPT / 2..=KEPT).contains(&traffic.messages.len()));
        assert_eq!(count(|one| one.flow.kind == MessageKind::Vote), 3);
        assert_eq!(count(|one| one.took_us.is_none()), 1);
        assert!(traffic.messages.windows(2).all(|pair| pair[1].at_us - pair[0].at_us <= 32_000));
        assert!(traffic.messages.last().is_some_and(|last| last.at_us > 499_900_000));
    }
}
