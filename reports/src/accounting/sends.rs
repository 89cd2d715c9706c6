//! The entries about records that never left their producer.

use super::{Entry, Kind};
use crate::Timeline;
use crate::text::{counted, seconds};
use broker_types::ErrorCode;
use broker_types::lean::LeanCollect;
use checker::{Op, OpKind};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Recognizes the sends that found `buffer.memory` used up.
pub(super) fn is_full_buffer(timeline: &Timeline) -> impl Fn(&Op) -> bool {
    // The records of a transaction that is given up get the same error. On the wire, each error is a broker's.
    let begins = timeline.history.ops.iter().filter(|op| matches!(op.kind, OpKind::Begin));
    let transactional: BTreeSet<_> = begins.map(|op| op.session).lean_collect();
    move |op| {
        let OpKind::Send(send) = &op.kind else { return false };
        let is_refused = send.error.as_deref() == Some(ErrorCode::OperationNotAttempted.name());
        is_refused && !transactional.contains(&op.session) && !timeline.context.is_from_wire
    }
}

pub(super) fn entries(timeline: &Timeline) -> impl Iterator<Item = Entry> {
    let (mut topics, is_full_buffer) = (BTreeMap::new(), is_full_buffer(timeline));
    for op in &timeline.history.ops {
        if let OpKind::Send(send) = &op.kind
            && is_full_buffer(op)
            && let Some(topic) = timeline.topics.get(&send.partition.topic)
        {
            let at = Duration::from_nanos(op.invoked.0);
            let (count, _, last) = topics.entry(topic).or_insert((0, at, at));
            (*count, *last) = (*count + 1, at);
        }
    }

    topics.into_iter().map(|(topic, (count, first, last))| {
        let (records, first, last) = (counted(count, "record"), seconds(first), seconds(last));
        let sentence = format!("Producers never sent {records} for {topic} ({first} to {last}).");
        Entry::new(Kind::NeverSent, Some(topic), count, sentence)
            .because("Unanswered records had filled buffer.memory.", None)
    })
}
