//! A run for ShiViz, which draws which events caused others: one log line per event, with a vector clock.
//!
//! A clock moves from one host to another with records and decisions: a producer's record is appended by a leader and copied by
//! followers, and a leader follows a decision of the controller.

use broker_types::lean::LeanMap;
use broker_types::observation::{Appended, PartitionChanged, ReplicaRole};
use broker_types::{LeaderEpoch, Observation, Offset, TopicIdPartition};
use checker::{OpKind, Outcome};
use reports::RunRecord;
use reports::text::moment;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// How ShiViz finds the parts of a line. Enter this as the log parsing expression.
const EXPRESSION: &str = r"(?<host>\S+) (?<clock>\{.*\}) (?<event>.*)";

type Clock = BTreeMap<String, u64>;

/// Renders the events between two moments. ShiViz becomes slow with more than a few hundred.
#[must_use]
pub fn shiviz(run: &RunRecord, from: Duration, to: Duration) -> String {
    let mut hosts: LeanMap<String, Clock> = LeanMap::new();
    // The clock at which each record was written and each leader was chosen. Hosts that receive these merge it into their own.
    let mut records: LeanMap<(TopicIdPartition, Offset), Clock> = LeanMap::new();
    let mut decisions: LeanMap<(TopicIdPartition, LeaderEpoch), Clock> = LeanMap::new();
    let mut text = format!("{EXPRESSION}\n\n");
    for event in events(run).into_iter().filter(|event| event.at >= from && event.at <= to) {
        let learned = match &event.cause {
            Cause::None => None,
            Cause::Record(partition, offset) => records.get(&(*partition, *offset)),
            Cause::Decision(partition, epoch) => decisions.get(&(*partition, *epoch)),
        };
        let clock = hosts.entry(event.host.clone()).or_default();
        for (host, time) in learned.into_iter().flatten() {
            let known = clock.entry(host.clone()).or_default();
            *known = (*known).max(*time);
        }
        *clock.entry(event.host.clone()).or_default() += 1;
        match event.gives {
            Cause::None => {}
            Cause::Record(partition, offset) => {
                records.insert((partition, offset), clock.clone());
            }
            Cause::Decision(partition, epoch) => {
                decisions.insert((partition, epoch), clock.clone());
            }
        }
        let json = serde_json::to_string(clock).unwrap_or_default();
        let _ = writeln!(text, "{} {json} {} {}", event.host, moment(event.at), event.what);
    }
    text
}

/// What connects the events of two hosts.
#[derive(Clone, Copy)]
enum Cause {
    None,
    /// The first record of a batch.
    Record(TopicIdPartition, Offset),
    /// The controller's choice of a leader.
    Decision(TopicIdPartition, LeaderEpoch),
}

struct Event {
    at: Duration,
    host: String,
    what: String,
    cause: Cause,
    gives: Cause,
}

fn events(run: &RunRecord) -> Vec<Event> {
    let mut events = Vec::new();
    for op in &run.history.ops {
        let (OpKind::Send(send), Outcome::Ok, Some(offset)) = (&op.kind, op.outcome, sent_at(&op.kind)) else {
            continue;
        };
        let (host, record) = (format!("client-{}", op.session.0), Cause::Record(send.partition, offset));
        let name = run.partition_name(send.partition);
        let (sent, acked) = (op.invoked, op.returned.unwrap_or(op.invoked));
        let event = |at: checker::SimTime, what: &str, cause, gives| Event {
            at: Duration::from_nanos(at.0),
            host: host.clone(),
            what: format!("{what} {name}@{offset}"),
            cause,
            gives,
        };
        events.push(event(sent, "sends", Cause::None, record));
        events.push(event(acked, "gets the acknowledgement of", record, Cause::None));
    }
    for one in &run.observed {
        let (cause, gives) = match &one.fact {
            Observation::Appended(Appended { partition, base, role, .. }) => {
                let record = Cause::Record(*partition, *base);
                (record, if *role == ReplicaRole::Leader { record } else { Cause::None })
            }
            Observation::PartitionChanged(PartitionChanged { partition, leader_epoch, .. }) => {
                (Cause::None, Cause::Decision(*partition, *leader_epoch))
            }
            Observation::BecameLeader(fact) => (Cause::Decision(fact.partition, fact.leader_epoch), Cause::None),
            Observation::BecameFollower(fact) => (Cause::Decision(fact.partition, fact.leader_epoch), Cause::None),
            Observation::Truncated(_) => (Cause::None, Cause::None),
            _ => continue,
        };
        let partition = one.fact.partition().map(|partition| run.partition_name(partition)).unwrap_or_default();
        let host = run.node_name(one.node).replace(' ', "-");
        let what = format!("{partition}: {}", one.fact);
        events.push(Event { at: one.at, host, what, cause, gives });
    }
    events.sort_by_key(|event| event.at);
    events
}

fn sent_at(kind: &OpKind) -> Option<Offset> {
    if let OpKind::Send(send) = kind { send.offset } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{NodeId, TopicId, Uuid};
    use reports::Observed;

    #[test]
    fn a_follower_knows_what_the_leader_knew_when_it_wrote_the_record() {
        let partition = TopicIdPartition { topic: TopicId::from(Uuid(7)), partition: 0 };
        let appended = |ms, node, base, role| Observed {
            at: Duration::from_millis(ms),
            node: NodeId(node),
            fact: Observation::Appended(Appended {
                partition,
                base: Offset(base),
                last: Offset(base),
                leader_epoch: LeaderEpoch(0),
                size: 70,
                crc: 1,
                producer: None,
                is_transactional: false,
                is_control: false,
                role,
            }),
        };
        let observed = vec![
            appended(1, 1, 0, ReplicaRole::Leader),
            appended(2, 1, 1, ReplicaRole::Leader),
            appended(3, 2, 0, ReplicaRole::Follower),
        ];
        let text = shiviz(&RunRecord { observed, ..RunRecord::default() }, Duration::ZERO, Duration::MAX);
        let last = text.lines().last().expect("there are events");
        assert!(last.contains(r#"{"node-1":1,"node-2":1}"#), "{text}");
    }
}
