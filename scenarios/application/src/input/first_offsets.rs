//! Gives the groups of an application a position before its input, as they have in production.
//!
//! Otherwise a consumer with `auto.offset.reset=latest` would skip the input. Nothing is committed for that, because only a group's
//! request for offsets shows which partitions it reads. The answer "no offset" becomes the start of the log.

use crate::Goal;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{GroupId, OneLine, TopicId, TopicIdPartition};
use broker_wire::messages::groups::TopicRef;
use broker_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};
use reports::{Note, NoteKind};
use scenarios_runner::cluster::View;

const GIVEN: &str = "A new group got the start of its topics as its position, as if it had run before the input came. auto.offset.reset was not used for that.";

#[derive(Default)]
pub(crate) struct FirstOffsets {
    /// Those that existed at the start. In a later one, a group has no position in production either.
    partitions: LeanSet<TopicIdPartition>,
    groups: LeanSet<GroupId>,
    /// The instances whose new groups get a position.
    instances: LeanSet<usize>,
    /// In production, these have no position after a restart.
    without_commits: Vec<String>,
    has_restarted: bool,
    /// The topic of the input. Without one, all count as input.
    input: Option<TopicId>,
    /// The groups that have got a position in it, and whether they have after a restart.
    readers: LeanMap<GroupId, bool>,
    were_given: bool,
}

impl FirstOffsets {
    pub(crate) fn new(goal: &Goal, view: &View, instances: usize) -> Self {
        let partitions = view.partitions.keys().copied().collect();
        FirstOffsets {
            partitions,
            without_commits: goal.groups_without_commits.clone(),
            input: goal.feed().and_then(|feed| view.topic_id(&feed.input)),
            instances: (0..instances).collect(),
            ..Self::default()
        }
    }

    /// A process that has fetched has ended. If the next one makes up another group, that is new in production too.
    pub(crate) fn consumer_ended(&mut self, instance: usize) {
        self.instances.remove(&instance);
        self.has_restarted = true;
    }

    /// Ends the run. Returns the groups that have got a position in the input, and have never committed.
    pub(crate) fn finish(&mut self, view: &View) -> Vec<String> {
        self.readers.retain(|group, _| !view.has_committed(group));
        self.readers.keys().map(ToString::to_string).collect()
    }

    pub(crate) fn notes(&self) -> Vec<Note> {
        let mut all = Vec::from_iter(self.were_given.then(|| NoteKind::Detail.note(GIVEN)));
        for group in &self.without_commits {
            let text = format!("Group {} never commits, so it has no position after a restart.", OneLine(group));
            all.push(NoteKind::Remark.note(text));
        }
        all
    }

    /// Why the run cannot pass. In production, a group that never commits has no position after a restart, and can skip
    /// records with `auto.offset.reset=latest`.
    pub(crate) fn gap(&self) -> Option<String> {
        let (group, _) = self.readers.iter().find(|(_, after_restart)| **after_restart)?;
        let group = OneLine(group.as_str());
        Some(format!(
            "group {group} committed nothing, but got its first position again after a restart; if it never commits, \
             add --never-commits {group}"
        ))
    }

    /// Returns `None` if the response stays as it is.
    pub(crate) fn give(
        &mut self,
        view: &View,
        instance: usize,
        request: &OffsetFetchRequest,
        response: &OffsetFetchResponse,
    ) -> Option<OffsetFetchResponse> {
        if self.instances.contains(&instance) {
            self.groups.extend(request.groups.0.iter().map(|asked| asked.group.clone()));
        }

        let mut response = response.clone();
        let mut has_changed = false;
        for result in response.groups.0.iter_mut().filter(|result| result.error.is_none()) {
            // Old versions have one group, and do not repeat its name.
            let group = if result.group.as_str().is_empty() { &request.groups.0.first()?.group } else { &result.group };
            // A partition that a group's commits have left out has no offset in production either.
            let is_known = view.has_committed(group) || self.without_commits.iter().any(|name| name == group.as_str());
            let has_lost_it = self.has_restarted && is_known;
            if has_lost_it || !self.groups.contains(group) {
                continue;
            }

            for data in &mut result.topics {
                let topic = match &data.topic {
                    TopicRef::Id(id) => Some(*id),
                    TopicRef::Name(name) => view.topic_id(name.as_str()),
                };
                for one in data.partitions.iter_mut().filter(|one| one.error.is_none() && one.offset.is_none()) {
                    let partition = topic.map(|topic| TopicIdPartition { topic, partition: one.partition });
                    if let Some(partition) = partition.filter(|partition| self.partitions.contains(partition)) {
                        one.offset = Some(view.log_starts.get(&partition).copied().unwrap_or_default());
                        has_changed = true;
                        if self.input.is_none_or(|input| input == partition.topic) {
                            self.readers.insert(group.clone(), self.has_restarted);
                        }
                    }
                }
            }
        }
        self.were_given |= has_changed;
        has_changed.then_some(response)
    }
}
