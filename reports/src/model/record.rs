//! What happened in a run, as data. Every text about a run is generated from its [`RunRecord`].

use super::waits::Waits;
use super::{FaultLine, Traffic};
use crate::model::guests::Downtime;
use crate::model::guests::Guests;
use crate::model::kafka::Kafka;
use crate::model::scenery::Scenery;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{CoordinatorKind, LeaderEpoch, NodeId, Observation, TopicId, TopicIdPartition};
use checker::{Context, GroupGaps, History};
use serde::{Deserialize, Serialize};
use serde_with::{As, Same, Seq};
use std::collections::BTreeMap;
use std::time::Duration;

/// The events of a run. Times are simulated and count from the start of the traffic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunRecord {
    /// What nodes reported, in order of time.
    pub events: Vec<Event>,
    /// The number of later events, which were not kept.
    pub events_dropped: u64,
    /// Everything that nodes observed about themselves, in order of time. What happened before the traffic has the time 0.
    pub observed: Vec<Observed>,
    /// The number of later observations, which were not kept.
    pub observed_dropped: u64,
    /// In a long run, observations of several batches are merged if they are this close. Zero if all are kept.
    pub resolution: Duration,
    /// When the processes of nodes started and ended, in order of time.
    pub processes: Vec<ProcessChange>,
    /// The errors with which nodes have ended or failed to start, unless they have started since.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_errors: Vec<(Duration, String)>,
    /// What clients did, in order.
    pub history: History,
    /// Empty in the records of releases up to 0.5.0.
    pub waits: Waits,
    /// Faults, in order of their start.
    pub faults: Vec<FaultLine>,
    /// When all replicas were in sync at the end, with nothing left to copy; `None` if not in time.
    pub in_sync: Option<Duration>,
    /// The cluster never got ready, so there was no traffic and no fault.
    pub boot_failed: bool,
    /// What clients requested and got.
    pub clients: ClientResults,
    /// The names of nodes: `broker-1`.
    pub nodes: BTreeMap<NodeId, String>,
    /// The names of topics, deleted ones included.
    pub topics: BTreeMap<TopicId, String>,
    /// The partition that holds the state of each group and transactional id.
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    pub coordinated: BTreeMap<(CoordinatorKind, String), TopicIdPartition>,
    /// The rules of partitions, the names of clients, and the ledger of losses.
    pub context: Context,

    /// The command, if it ran inside the simulated world.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guests: Option<Guests>,
    /// When the instances of a simulated application had no process.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub downtimes: Vec<Downtime>,
    /// When no external client had a connection to a served cluster, after the first one had connected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub disconnections: Vec<(Duration, Option<Duration>)>,
    /// `None` if our own broker ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<Kafka>,
    /// The file that describes the brokers, if they are neither ours nor Apache Kafka. `guests` has their output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// When `min.insync.replicas` of a partition changed, and its value before. `context` has the last value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_min_isr: Vec<(Duration, TopicIdPartition, u32)>,
    /// The voters of the metadata quorum.
    pub voters: Vec<NodeId>,
    /// A sample of the messages between hosts.
    pub traffic: Traffic,
    #[serde(default)]
    pub scenery: Scenery,
}

/// One observation of a node.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Observed {
    pub at: Duration,
    pub node: NodeId,
    pub fact: Observation,
}

/// The process of a node started or ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProcessChange {
    pub at: Duration,
    pub node: NodeId,
    pub is_running: bool,
}

/// One event that a node reported.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Event {
    pub at: Duration,
    /// The node that reported it.
    pub node: NodeId,
    /// The partition that it is about.
    pub partition: Option<TopicIdPartition>,
    pub what: What,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum What {
    /// The controller gave the partition another leader, or none.
    LeaderChanged {
        from: Option<NodeId>,
        to: Option<NodeId>,
        /// The new leader epoch.
        leader_epoch: LeaderEpoch,
        /// The new leader was not in the ISR.
        unclean: bool,
    },
    /// The controller changed the partition's ISR.
    IsrChanged { from: Vec<NodeId>, to: Vec<NodeId> },
    /// Something that the node observed about itself.
    Observed(Observation),
    /// A client got a fatal error. No node reported this event.
    ClientFailed(checker::ClientFailure),
    /// A reassignment is complete or cancelled, and has left these replicas.
    MoveEnded { replicas: Vec<NodeId> },
}

/// What clients requested and got.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientResults {
    /// Records sent, by outcome.
    pub sends: Outcomes,
    /// Requests to create, extend or delete topics, by outcome.
    pub topic_requests: Outcomes,
    /// Records returned to consumers.
    pub read: u64,
    /// Transactions that were committed, whether or not their producers learned of it.
    pub committed: u64,
    /// Transactions that producers or coordinators aborted.
    pub aborted: u64,
    /// Records that `read_committed` readers found in the end, and that clients had made from other records.
    pub copied: u64,
    /// Errors that producers got, by name.
    pub errors: BTreeMap<String, u64>,
    /// The largest lag of a consumer; `None` if there was none.
    pub lag: Option<Lag>,
    /// When partitions of groups had no consumer.
    pub groups: Vec<GroupGaps>,
}

/// Numbers of requests by outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Outcomes {
    /// Acknowledged.
    pub ok: u64,
    /// Failed, certainly without effect.
    pub failed: u64,
    /// Failed or unanswered, perhaps with an effect.
    pub unknown: u64,
}

impl Outcomes {
    #[must_use]
    pub fn total(self) -> u64 {
        self.ok + self.failed + self.unknown
    }
}

/// How far a consumer was behind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lag {
    /// How long the record that it requested had been acknowledged.
    pub behind: Duration,
    pub partition: TopicIdPartition,
    /// When it sent the request.
    pub at: Duration,
}

impl RunRecord {
    pub(crate) fn min_isr_at(&self, partition: TopicIdPartition, at: Duration) -> u32 {
        let former = self.former_min_isr.iter().find(|(until, id, _)| *id == partition && at < *until);
        former.map_or(self.context.rules(partition).min_isr, |(.., minimum)| *minimum)
    }

    pub(crate) fn is_user_topic(&self, partition: TopicIdPartition) -> bool {
        self.topics
            .get(&partition.topic)
            .is_some_and(|name| !broker_types::TopicName::from(name.as_str()).is_internal())
    }

    pub(crate) fn topic_name(&self, topic: TopicId) -> String {
        self.topics.get(&topic).cloned().unwrap_or_else(|| topic.to_string())
    }

    /// The sessions that prepare and check a run. They are not the user's clients.
    pub(crate) fn runners_sessions(&self) -> LeanSet<checker::SessionId> {
        let own = self.context.sessions.iter().filter(|(id, name)| self.context.is_probe(**id) || *name == "input");
        own.map(|(session, _)| *session).collect()
    }

    /// The name of a group's member. The instances of a service have the same `client.id`, so their hosts tell them apart.
    pub(crate) fn member_name(&self, session: checker::SessionId) -> String {
        let outside = self.context.outside_members.iter().find(|(other, _)| *other == session);
        outside.and_then(|(_, member)| member.host.clone()).unwrap_or_else(|| self.context.session_name(session))
    }

    /// The client that a session belongs to. Its later sessions have a number after that name.
    pub(crate) fn host_of(&self, session: checker::SessionId) -> String {
        let mut name = self.member_name(session);
        if !self.context.is_from_wire {
            name.truncate(name.find('#').unwrap_or(name.len()));
        }
        name
    }

    /// What a successful send was. With `acks=0`, no broker has acknowledged it.
    pub(crate) fn success(&self) -> &'static str {
        let is_blind =
            |op: &checker::Op| matches!(&op.kind, checker::OpKind::Send(send) if send.acks == checker::Acks::None);
        if self.history.ops.iter().any(is_blind) { "sent" } else { "acknowledged" }
    }

    /// `broker-1`.
    #[must_use]
    pub fn node_name(&self, node: NodeId) -> String {
        self.nodes.get(&node).cloned().unwrap_or_else(|| format!("node {node}"))
    }

    /// `orders-0`.
    #[must_use]
    pub fn partition_name(&self, partition: TopicIdPartition) -> String {
        if partition == TopicIdPartition::METADATA {
            return "__cluster_metadata-0".to_owned();
        }
        match self.topics.get(&partition.topic) {
            Some(name) => format!("{name}-{}", partition.partition),
            None => partition.to_string(),
        }
    }
}

/// The partition that had this name at `at_ns`, or else at the end: `orders-0`. A deleted topic keeps its name until another one gets it.
pub(crate) fn partition(run: &RunRecord, name: &str, at_ns: Option<u64>) -> Option<TopicIdPartition> {
    if name == run.partition_name(TopicIdPartition::METADATA) {
        return Some(TopicIdPartition::METADATA);
    }
    let (topic, index) = name.rsplit_once('-')?;
    let index: i32 = index.parse().ok()?;
    let is_it =
        |id: &TopicIdPartition| id.partition == index && run.topics.get(&id.topic).is_some_and(|name| name == topic);
    // In the order of their first facts, because a late broker can still report a deleted topic.
    let mut bearers = Vec::new();
    for one in &run.observed {
        if !bearers.is_empty() && at_ns.is_some_and(|at| one.at > Duration::from_nanos(at)) {
            break;
        }
        bearers.extend(one.fact.partition().filter(|id| !bearers.contains(id) && is_it(id)));
    }
    bearers.pop()
}

/// The offsets of each value that the final reads returned.
pub(crate) fn finally_read(
    run: &RunRecord,
) -> LeanMap<(TopicIdPartition, checker::ValueId), LeanSet<broker_types::Offset>> {
    let mut found = LeanMap::<_, LeanSet<_>>::new();
    for op in &run.history.ops {
        if let checker::OpKind::Poll(poll) = &op.kind
            && poll.is_final
        {
            for read in &poll.records {
                if let Some(value) = read.value {
                    found.entry((poll.partition, value)).or_default().insert(read.offset);
                }
            }
        }
    }
    found
}
