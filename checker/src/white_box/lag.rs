//! How far the answers of a node may lag behind the facts that it has reported.

use super::WhiteBox;
use crate::evidence::answer::Answer;
use crate::evidence::calls::{Call, Received};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::registry::{CheckInfo, DESCRIBED_STATE, OFFSET_ANSWERS, UNSTABLE_OFFSETS};
use broker_types::{CoordinatorKind, NodeId};
use std::time::Duration;

impl WhiteBox {
    /// Faults let the threads of these nodes sleep now, so a change can take this long from its report to its last step.
    pub fn threads_delayed(&mut self, at: SimTime, lags: &[(NodeId, Duration)]) {
        self.lags.values_mut().for_each(|(until, _)| *until = at.min(*until));
        for (node, lag) in lags {
            let known = self.lags.entry(*node).or_default();
            *known = (SimTime(u64::MAX), known.1.max(*lag));
        }
    }

    /// The call, from the earliest time whose state its answer can show.
    pub(super) fn with_lag(&self, call: Call) -> Call {
        let Some((last, lag)) = self.lags.get(&call.broker) else { return call };
        // Nothing is known about the time before the first nanosecond.
        let sent = SimTime(call.sent.0.saturating_sub(lag.as_nanos() as u64).max(1)).min(call.sent);
        if sent <= *last { Call { sent, ..call } } else { call }
    }

    /// The check that lacks evidence for an answer, because its coordinator may have used only a part of the log that it has loaded.
    pub(super) fn is_from_part_of_log(&self, call: Call, received: &Received) -> Option<&'static CheckInfo> {
        let check = match received {
            _ if self.ctx.requires(Rule::CoordinatorAwaitsItsLog) => return None,
            Received::Offset { .. } => OFFSET_ANSWERS,
            Received::StableOffset { .. } => UNSTABLE_OFFSETS,
            Received::Answer(Answer::Group { .. } | Answer::Groups(_)) => DESCRIBED_STATE,
            _ => return None,
        };
        let homes = self.partitions.all().iter().filter(|set| set.coordinator == Some(CoordinatorKind::Group));
        let mut states = homes.filter_map(|set| set.lineage.find(call.broker)?.past.bounds.since(call.sent)).flatten();
        states.any(|state| state.leads_from > Some(state.high_watermark)).then_some(check)
    }
}
