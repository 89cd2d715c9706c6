//! The usual mistakes of a first try, where the requests show them.

use super::subject;
use crate::Feed;
use crate::{Activity, Seen};
use broker_types::lean::LeanMap;
use broker_types::{TopicIdPartition, TopicName};
use checker::{Isolation, OpKind, Poll};
use reports::text::list;

impl Feed {
    /// The application's fetches of the input.
    fn polls<'a>(&'a self, seen: &'a Seen<'_>) -> impl Iterator<Item = &'a Poll> {
        seen.history.ops.iter().filter_map(|op| match &op.kind {
            OpKind::Poll(poll) if !poll.is_final && seen.ctx.topics.get(&poll.partition.topic) == Some(&self.input) => {
                Some(poll)
            }
            _ => None,
        })
    }

    pub(super) fn reads_uncommitted(&self, seen: &Seen<'_>) -> bool {
        self.polls(seen).any(|poll| poll.isolation == Isolation::ReadUncommitted)
    }

    /// Why no copy may have arrived.
    pub(crate) fn hint(&self, outputs: &[String], seen: &Seen<'_>, activity: &Activity) -> Option<String> {
        let input = &self.input;
        let output = subject(outputs);
        let mut firsts = LeanMap::<TopicIdPartition, &Poll>::new();
        self.polls(seen).for_each(|poll| _ = firsts.entry(poll.partition).or_insert(poll));
        let is_at_end =
            |poll: &&Poll| poll.position > self.first_offset() && Some(poll.position) == poll.high_watermark;
        if firsts.values().any(is_at_end) && self.polls(seen).all(|poll| poll.records.is_empty()) {
            return Some(format!(
                "Its consumer started at the end of {input}, without the position of a group; set auto.offset.reset=earliest"
            ));
        }
        let mut written = Vec::new();
        let mut has_keyed_copy = false;
        for op in seen.history.ops.iter().filter(|op| op.outcome == checker::Outcome::Ok) {
            if let OpKind::Send(send) = &op.kind
                && activity.has_client(&seen.ctx.session_name(op.session))
            {
                let topic = seen.ctx.topics.get(&send.partition.topic);
                has_keyed_copy |= send.key.is_some() && topic.is_some_and(|name| outputs.contains(name));
                written.extend(topic.filter(|name| *name != input && !written.contains(*name)).cloned());
            }
        }
        let is_other =
            |name: &&String| *name != input && !outputs.contains(name) && !TopicName::from(name.as_str()).is_internal();
        let asked: Vec<String> = activity.topics.iter().filter(is_other).cloned().collect();
        match () {
            () if outputs.is_empty() => firsts.is_empty().then(|| format!("No client fetched from {input}")),
            () if written.iter().any(|name| outputs.contains(name)) => {
                let has_keys = (0..self.records.len()).any(|index| self.key(index).is_some());
                (has_keys && !has_keyed_copy).then(|| {
                    format!(
                        "Its clients wrote only records without a key to {output}, but a copy must keep its key. \
                     For an input without keys, use --input-format json"
                    )
                })
            }
            () if !written.is_empty() => {
                Some(format!("Its clients wrote to {}, but --copies expects {output}", list(&written)))
            }
            () if !asked.is_empty() && !activity.backlog.has_begun() => {
                Some(format!("Its clients asked for {}, but --copies has {input} and {output}", list(&asked)))
            }
            () if activity.requests.contains_key(&broker_wire::ApiKey::ShareFetch) => None,
            () => {
                (firsts.is_empty() && !activity.requests.is_empty()).then(|| format!("No client fetched from {input}"))
            }
        }
    }
}
