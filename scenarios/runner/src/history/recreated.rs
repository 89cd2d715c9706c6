//! Records that were sent while their topic was deleted and created again.
//!
//! An application names a topic, and the history has its id. Only the requests show which of the topics got a record.

use super::Recorder;
use broker_types::TopicId;
use broker_types::lean::LeanMap;
use checker::{Op, OpId, OpKind, Outcome, ValueId};

/// The topics that each value was sent to, the latest one last.
pub(super) type Attempts = LeanMap<ValueId, Vec<TopicId>>;

impl Recorder {
    /// Coordinators delete a topic's offsets with it, so later lookups of them prove nothing and are left out.
    pub(crate) fn deleting(&self, topic: TopicId) {
        self.with(|inner| inner.deleted.push(topic));
    }

    /// Records that a request has these values for this topic.
    pub(crate) fn attempted(&self, topic: TopicId, values: Vec<ValueId>) {
        self.with(|inner| {
            for value in values {
                let topics = inner.attempts.entry(value).or_default();
                topics.retain(|other| *other != topic);
                topics.push(topic);
            }
        });
    }
}

/// Gives each send the topic of its last attempt. Each other topic gets a send with an unknown outcome.
pub(super) fn assign(attempts: &Attempts, ops: &mut Vec<Op>) {
    if attempts.is_empty() {
        return;
    }
    for op in std::mem::take(ops) {
        let OpKind::Send(send) = &op.kind else {
            ops.push(op);
            continue;
        };
        let topics = attempts.get(&send.value).map_or(std::slice::from_ref(&send.partition.topic), Vec::as_slice);
        for topic in topics {
            let (mut send, mut outcome) = (send.clone(), op.outcome);
            send.partition.topic = *topic;
            if topics.last() != Some(topic) {
                (send.offset, outcome) = (None, Outcome::Unknown);
            }
            ops.push(Op { outcome, kind: OpKind::Send(send), ..op });
        }
    }
    for (id, op) in (0..).zip(ops) {
        op.id = OpId(id);
    }
}
