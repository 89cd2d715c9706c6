//! Subscriptions by regular expression. Kafka matches the topics in the background, so the first heartbeat with a new
//! expression gets no partitions. Here, that is a second write after the heartbeat, with the same effect.

use super::draft::Draft;
use super::target::{is_within, metadata_hash};
use crate::coordinator::compile;
use crate::group::{GroupCoordinator, Now, Output};
use broker_types::{GroupId, TopicName};
use broker_wire::records::groups::ConsumerGroupRegularExpressionValue;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The shortest time between two resolutions of a group.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

impl GroupCoordinator {
    /// Matches the expressions of a group again if one is new, topics were created, or the last time was long ago.
    pub(super) fn maybe_resolve_regexes(&mut self, now: Now, name: &GroupId, out: &mut Vec<Output>) {
        let Some(group) = self.consumer_group(name) else { return };
        let used: BTreeSet<_> = group.used_regexes().cloned().collect();
        let last = group.regexes.values().map(|resolved| resolved.timestamp).max();
        let was_within = |interval| last.is_some_and(|last| is_within(interval, last, now.wall));
        if used.is_empty() || was_within(MIN_INTERVAL) {
            return;
        }
        let is_current = |regex| {
            group.regexes.get(regex).is_some_and(|resolved| resolved.metadata_version >= self.topics_created_at)
        };
        if used.iter().all(is_current) && was_within(self.config.consumer.regex_refresh_interval) {
            return;
        }
        let mut draft = Draft::new(name, group.clone());
        self.resolve(now, &mut draft, used);
        self.write_draft(now, draft, out);
    }

    fn resolve(&self, now: Now, draft: &mut Draft, regexes: BTreeSet<Arc<str>>) {
        let mut has_changed = false;
        for regex in regexes {
            // Kafka may have accepted an expression that this broker does not support.
            let compiled = compile(&regex).inspect_err(|problem| tracing::warn!(group = %draft.name, "{problem}")).ok();
            let matches = |name: &&TopicName| compiled.as_ref().is_some_and(|regex| regex.is_match(name.as_str()));
            let topics: Vec<_> = self.image.topic_ids().keys().filter(matches).cloned().collect();
            let former = draft.group.regexes.get(&regex);
            has_changed |= former.map_or(&[][..], |former| &former.topics) != topics;
            let metadata_version = self.image.last_offset().map_or(-1, |offset| offset.0);
            let timestamp = now.wall;
            let value = ConsumerGroupRegularExpressionValue { topics, metadata_version, timestamp };
            draft.set_regex(&regex, Some(value));
        }
        if has_changed {
            let (epoch, hash) = (draft.group.epoch() + 1, metadata_hash(&draft.group, &self.image));
            draft.set_epoch(epoch, hash);
        }
    }
}
