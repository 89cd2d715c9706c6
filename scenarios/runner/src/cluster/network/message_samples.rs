//! Collects the messages that the picture of the cluster shows. It only listens, so a run is the same without it.

use crate::cluster::CONTROLLER_PORT;
use crate::history::START;
use broker_wire::ApiKey;
use reports::{Flow, Message, MessageKind, Traffic};
use sim::{Sent, SimTime};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A live page gets a new message of a flow at most this often.
const LIVE_GAP_US: u64 = 700_000;

#[derive(Default)]
pub struct Messages {
    pub traffic: Traffic,
    /// A recent message of each flow. `None` until a live page asks for them.
    pub latest: Option<BTreeMap<Flow, Message>>,
}

#[derive(Clone, Default)]
pub struct Sample(Arc<Mutex<Messages>>);

impl Sample {
    pub fn lock(&self) -> MutexGuard<'_, Messages> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, at: SimTime, arrival: Option<SimTime>, flow: Flow) {
        let Some(since_start) = at.0.checked_sub(START.0) else { return };
        let message = Message { at_us: since_start / 1000, took_us: arrival.map(|end| (end.0 - at.0) / 1000), flow };
        let mut messages = self.lock();
        messages.traffic.add(message);
        if let Some(latest) = &mut messages.latest
            && latest.get(&flow).is_none_or(|last| last.at_us + LIVE_GAP_US <= message.at_us)
        {
            latest.insert(flow, message);
        }
    }
}

/// The flow of a message that begins in this write. `None` for the APIs that the picture leaves out.
pub(crate) fn flow(sent: &Sent<'_>, api_key: i16) -> Option<Flow> {
    let kind = match ApiKey::from_code(api_key)? {
        ApiKey::Produce => MessageKind::Produce,
        ApiKey::Fetch
            if [CONTROLLER_PORT, crate::cluster::config::node_settings::MOVED_CONTROLLER_PORT].contains(&sent.port) =>
        {
            MessageKind::MetadataFetch
        }
        ApiKey::Fetch | ApiKey::ShareFetch => MessageKind::Fetch,
        ApiKey::BrokerHeartbeat => MessageKind::BrokerHeartbeat,
        ApiKey::Heartbeat
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::StreamsGroupHeartbeat => MessageKind::MemberHeartbeat,
        ApiKey::Vote => MessageKind::Vote,
        ApiKey::AlterPartition => MessageKind::IsrChange,
        ApiKey::JoinGroup | ApiKey::SyncGroup => MessageKind::Join,
        _ => return None,
    };
    Some(Flow { from: sent.from.0, to: sent.to.0, kind, is_response: !sent.by_initiator })
}

/// What the pictures of a run need to know about its scenario.
pub fn scenery(scenario: &scenarios_file::Scenario) -> reports::scenery::Scenery {
    let (mut scenery, cluster) = (reports::scenery::Scenery::default(), &scenario.cluster);
    scenery.racks.extend(cluster.node_ids().filter_map(|node| Some((node, cluster.rack_of(node)?.to_owned()))));
    scenery.session_ms = crate::time_limits::millis(scenario, "broker.session.timeout.ms", 9000);
    scenery.heartbeat_ms = crate::time_limits::millis(scenario, "broker.heartbeat.interval.ms", 2000);
    scenery.fetch_timeout_ms = crate::time_limits::millis(scenario, "controller.quorum.fetch.timeout.ms", 2000);
    scenery
}
