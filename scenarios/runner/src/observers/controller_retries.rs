//! Notices a node that asks the controller for the same change without end.

use crate::node_names::node_name;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use bytes::Bytes;
use sim::SimTime;
use std::time::Duration;

/// The requests by which a node changes the metadata. A recovered cluster has no need of them.
const CHANGES: &[ApiKey] = &[
    ApiKey::AllocateProducerIds,
    ApiKey::AlterPartition,
    ApiKey::AssignReplicasToDirs,
    ApiKey::BrokerRegistration,
    ApiKey::ControllerRegistration,
];
/// A loop has at least this many equal answers, and no longer pause.
const REPEATS: u64 = 10;
const PAUSE: Duration = Duration::from_secs(2);

struct Streak {
    answer: Bytes,
    count: u64,
    last: SimTime,
}

#[derive(Default)]
pub(crate) struct Retries(LeanMap<(NodeId, ApiKey), Streak>);

impl Retries {
    pub(crate) fn answered(&mut self, now: SimTime, node: NodeId, api: ApiKey, response: &Bytes) {
        if CHANGES.contains(&api) {
            // It begins with the correlation id.
            let answer = response.slice(response.len().min(4)..);
            let former =
                self.0.get(&(node, api)).filter(|streak| streak.answer == answer && now <= streak.last + PAUSE);
            let count = former.map_or(1, |streak| streak.count + 1);
            self.0.insert((node, api), Streak { answer, count, last: now });
        }
    }

    /// Describes a loop that still goes on.
    pub(crate) fn ongoing(&self, now: SimTime) -> Option<(NodeId, String)> {
        let ((node, api), streak) = self.0.iter().find(|(_, one)| one.count >= REPEATS && now <= one.last + PAUSE)?;
        Some((*node, format!("{} still repeated {api:?} after {} equal answers", node_name(*node), streak.count)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_answers_to_a_change_are_a_loop_and_only_until_they_stop() {
        let after = |api, body: fn(u8) -> u8, seconds| {
            let mut retries = Retries::default();
            for id in 0..12 {
                retries.answered(SimTime::from_secs(id.into()), NodeId(1), api, &vec![0, 0, 0, id, body(id)].into());
            }
            retries.ongoing(SimTime::from_secs(seconds)).map(|(_, what)| what)
        };
        let found = after(ApiKey::AlterPartition, |_| 7, 12);
        assert_eq!(found.unwrap(), "broker-1 still repeated AlterPartition after 12 equal answers");
        assert_eq!(after(ApiKey::AlterPartition, |_| 7, 14), None);
        assert_eq!(after(ApiKey::AlterPartition, |id| id, 12), None);
        assert_eq!(after(ApiKey::BrokerHeartbeat, |_| 7, 12), None);
    }
}
