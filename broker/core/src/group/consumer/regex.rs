//! Subscriptions by regular expression. Kafka matches the topics in the background, so the first heartbeat with a new
//! expression gets no partitions. Here, that is a second write after the heartbeat, with the same effect. If matching
//! takes more than one slice of work, it continues on a timer, and requests are answered in between.

use super::ConsumerGroup;
use super::draft::Draft;
use super::target::{is_within, metadata_hash};
use crate::authorizer::Rights;
use crate::coordinator::{Alphabet, Pattern};
use crate::group::timers::Timer;
use crate::group::{GroupCoordinator, Now, Output};
use crate::metadata::MetadataImage;
use broker_types::{GroupId, TopicName};
use broker_wire::records::groups::ConsumerGroupRegularExpressionValue;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

/// The shortest time between two resolutions of a group.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The work of one slice, in the units of [`Pattern`].
const SLICE: usize = 250_000;
/// The time from the start of one slice to that of the next.
const SLICE_INTERVAL: Duration = Duration::from_millis(10);
/// The most unfinished resolutions of a coordinator. Other groups try again with their next heartbeat.
const MAX_UNFINISHED: usize = 16;

/// The progress of matching all expressions of a group against the topics of one metadata image.
#[derive(Clone, PartialEq, Debug)]
pub(in crate::group) struct Resolution {
    group: GroupId,
    image: MetadataImage,
    /// Those of the member whose heartbeat began it, as in Kafka.
    rights: Option<Arc<Rights>>,
    waiting: Vec<Arc<str>>,
    current: Option<Search>,
    /// Without topics if the expression is invalid.
    done: Vec<(Arc<str>, Option<Vec<TopicName>>)>,
}

#[derive(Clone, PartialEq, Debug)]
struct Search {
    regex: Arc<str>,
    pattern: Pattern,
    next: Bound<TopicName>,
    found: Vec<TopicName>,
}

impl Resolution {
    /// Does one slice of work. Returns whether all expressions are resolved.
    fn advance(&mut self) -> bool {
        let mut budget = SLICE;
        loop {
            if let Some(search) = &mut self.current {
                for (name, _) in self.image.topic_ids().range((search.next.clone(), Bound::Unbounded)) {
                    let Some(is_match) = search.pattern.matches(name.as_str(), &mut budget) else {
                        search.next = Bound::Included(name.clone());
                        return false;
                    };
                    let is_visible = |rights: &Arc<Rights>| rights.may_describe(self.image.security(), name.as_str());
                    search
                        .found
                        .extend((is_match && self.rights.as_ref().is_none_or(is_visible)).then(|| name.clone()));
                }
            }
            self.done.extend(self.current.take().map(|search| (search.regex, Some(search.found))));
            let Some(regex) = self.waiting.pop_if(|_| budget > 0) else { return self.waiting.is_empty() };
            match Pattern::new(&regex, Alphabet::Ascii) {
                Ok(pattern) => {
                    budget = budget.saturating_sub(pattern.compile_work);
                    self.current = Some(Search { regex, pattern, next: Bound::Unbounded, found: Vec::new() });
                }
                Err(problem) => {
                    tracing::warn!(group = %self.group, "{problem}");
                    self.done.push((regex, None));
                    budget = 0;
                }
            }
        }
    }
}

impl GroupCoordinator {
    /// Matches the expressions of a group again if one is new, topics were created, or the last time was long ago.
    pub(super) fn maybe_resolve_regexes(
        &mut self,
        now: Now,
        name: &GroupId,
        rights: Option<Arc<Rights>>,
        out: &mut Vec<Output>,
    ) {
        let Some(group) = self.consumer_group(name) else { return };
        let used: Vec<_> = group.used_regexes().cloned().collect();
        let last = group.own.regexes.values().map(|resolved| resolved.timestamp).max();
        let was_within = |interval| last.is_some_and(|last| is_within(interval, last, now.wall));
        if used.is_empty() || was_within(MIN_INTERVAL) || self.resolutions.iter().any(|one| one.group == *name) {
            return;
        }
        let is_current = |regex| {
            group.own.regexes.get(regex).is_some_and(|resolved| resolved.metadata_version >= self.topics_created_at)
        };
        if used.iter().all(is_current) && was_within(self.config.consumer.regex_refresh_interval) {
            return;
        }
        let (group, image) = (name.clone(), self.image.clone());
        self.resolve(now, Resolution { group, image, rights, waiting: used, current: None, done: Vec::new() }, out);
    }

    /// The timer of the unfinished resolutions, which take turns.
    pub(in crate::group) fn continue_resolving(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(resolution) = self.resolutions.pop_front() {
            let is_needed = |group: &ConsumerGroup| {
                resolution.current.as_ref().is_none_or(|search| group.uses_regex(&search.regex))
            };
            if self.consumer_group(&resolution.group).is_some_and(is_needed) {
                return self.resolve(now, resolution, out);
            }
        }
    }

    fn resolve(&mut self, now: Now, mut resolution: Resolution, out: &mut Vec<Output>) {
        if resolution.advance() {
            self.write_resolution(now, resolution, out);
        } else if self.resolutions.len() < MAX_UNFINISHED {
            self.resolutions.push_back(resolution);
        }
        if !self.resolutions.is_empty() && !self.timers.contains(&Timer::Regexes) {
            self.timers.set(Timer::Regexes, now.mono + SLICE_INTERVAL);
        }
    }

    fn write_resolution(&mut self, now: Now, resolution: Resolution, out: &mut Vec<Output>) {
        let Some(group) = self.consumer_group(&resolution.group) else { return };
        let mut draft = Draft::new(&resolution.group, group.clone());
        let mut has_changed = false;
        for (regex, topics) in resolution.done.into_iter().filter(|(regex, _)| group.uses_regex(regex)) {
            let former = group.own.regexes.get(&regex).map_or(&[][..], |former| &former.topics);
            // Kafka or an older release may have accepted an expression that is invalid here. Its members keep their topics.
            let topics = topics.unwrap_or_else(|| former.to_vec());
            has_changed |= former != topics;
            let metadata_version = resolution.image.last_offset().map_or(-1, |offset| offset.0);
            let timestamp = now.wall;
            let value = ConsumerGroupRegularExpressionValue { topics, metadata_version, timestamp };
            draft.set_regex(&regex, Some(value));
        }
        if has_changed {
            let (epoch, hash) = (draft.group.epoch() + 1, metadata_hash(&draft.group, &self.image));
            draft.set_epoch(epoch, hash);
        }
        self.write_draft(now, draft, out);
    }
}
