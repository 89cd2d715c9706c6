//! Each partition of a consumer gets its turn, however much the others have and however slow the consumer is (KIP-74).

use super::{Calm, Case, between};
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::findings::Findings;
use crate::registry::FETCH_PROGRESS;
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::{NodeId, Offset, TopicIdPartition};
use std::time::Duration;

/// How often a partition may be first in a request in vain: one fetch starts a read of the store, and a later one takes it.
const TURNS: usize = 2;
/// A fast consumer sends many fetches during one read of the store.
const LEAST_TIME: Duration = Duration::from_secs(10);

/// The partitions that each consumer has asked each broker for in vain.
pub(super) type Waiting = LeanMap<(String, NodeId), LeanMap<TopicIdPartition, PassedOver>>;

#[derive(Clone, Copy, Debug)]
pub(super) struct PassedOver {
    position: Offset,
    /// When a response first showed that there are records at `position`.
    since: SimTime,
    /// The responses after that one.
    fetches: usize,
}

impl Calm {
    pub(super) fn is_in_store(&self, partition: TopicIdPartition, position: Offset) -> bool {
        self.offloaded.get(&partition).is_some_and(|end| position < *end)
    }

    pub(super) fn check_turns(&mut self, case: Case<'_>, out: &mut Findings) {
        let Case { ctx, call, reply, .. } = case;
        let Some(consumer) = &reply.consumer else { return };
        let key = (consumer.clone(), call.broker);
        let (former, mut waiting) = (self.waiting.remove(&key).unwrap_or_default(), LeanMap::new());
        let is_complete = reply.is_answered && reply.results.iter().all(|(_, code)| code.is_none());
        if !is_complete || !self.was_calm(case) {
            return;
        }

        let has_prompt_store =
            ctx.pace.is_some_and(|pace| pace.reads_store_at_once) && !self.bad_stores.contains(&call.broker);
        for wanted in &reply.wanted {
            let (partition, position) = (wanted.partition, wanted.position);
            if self.is_in_store(partition, position) && !has_prompt_store {
                out.lacks_evidence(FETCH_PROGRESS);
                continue;
            }
            if wanted.is_served {
                out.opportunity(FETCH_PROGRESS, 1);
                continue;
            }

            // Within a fetch session, a response leaves out the partitions that have not changed.
            let known = former.get(&partition).filter(|known| known.position == position);
            let passed = match (known, wanted.readable_end) {
                (_, Some(end)) if end <= position => continue,
                (Some(known), _) => PassedOver { fetches: known.fetches + 1, ..*known },
                (None, Some(_)) => PassedOver { position, since: call.ended, fetches: 0 },
                (None, None) => continue,
            };
            if passed.fetches <= TURNS * reply.wanted.len() || between(passed.since, call.sent) < LEAST_TIME {
                waiting.insert(partition, passed);
                continue;
            }

            out.opportunity(FETCH_PROGRESS, 1);
            out.find(FETCH_PROGRESS, ctx, None, Some(call.ended), || {
                let (name, broker) = (ctx.partition_name(partition), ctx.node_name(call.broker));
                let (since, until, fetches) = (seconds(passed.since), seconds(call.ended), passed.fetches);
                let lines = vec![
                    format!("{name}: {consumer} stayed at offset {position} from {since} to {until}"),
                    format!("{broker} had later records, and answered {fetches} fetches without them or an error"),
                    self.since(),
                ];
                about(ctx, partition, Some(position), lines)
            });
        }
        if !waiting.is_empty() {
            self.waiting.insert(key, waiting);
        }
    }
}
