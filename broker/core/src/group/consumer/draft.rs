//! The changes of a group that one request makes, before they are written.

use super::{AWAY, Assignment, ConsumerGroup, MemberMetadata, Partitions, by_topic};
use broker_types::{GroupId, MemberId, TopicName, WallTime};
use broker_wire::records::groups::{
    ConsumerGroupMetadataValue, ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue, GroupRecord,
};
use std::sync::Arc;

impl ConsumerGroup {
    /// The records that delete the group.
    pub(in crate::group) fn tombstones(&self, name: &GroupId) -> Vec<GroupRecord> {
        let mut draft = Draft::new(name, self.clone());
        draft.delete();
        draft.records
    }
}

/// A group with all changes so far, and the records that make them. If the request fails, the draft is dropped.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) name: GroupId,
    pub(super) group: ConsumerGroup,
    pub(super) records: Vec<GroupRecord>,
}

impl Draft {
    pub(super) fn new(name: &GroupId, group: ConsumerGroup) -> Self {
        Draft { name: name.clone(), group, records: Vec::new() }
    }

    pub(super) fn push(&mut self, record: GroupRecord) {
        self.group.apply(&record);
        self.records.push(record);
    }

    pub(super) fn set_epoch(&mut self, epoch: i32, metadata_hash: i64) {
        let value = Some(ConsumerGroupMetadataValue { epoch, metadata_hash });
        self.push(GroupRecord::ConsumerGroupMetadata { group: self.name.clone(), value });
    }

    pub(super) fn set_member(&mut self, member: &MemberId, value: MemberMetadata) {
        let (group, member, value) = (self.name.clone(), member.clone(), Some(value));
        self.push(GroupRecord::ConsumerGroupMemberMetadata { group, member, value });
    }

    pub(super) fn set_assignment_epoch(&mut self, assignment_epoch: i32, assignment_timestamp: WallTime) {
        let value = Some(ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp });
        self.push(GroupRecord::ConsumerGroupTargetAssignmentMetadata { group: self.name.clone(), value });
    }

    pub(super) fn set_target(&mut self, member: &MemberId, partitions: &Partitions) {
        let value = Some(ConsumerGroupTargetAssignmentMemberValue { partitions: by_topic(partitions) });
        let (group, member) = (self.name.clone(), member.clone());
        self.push(GroupRecord::ConsumerGroupTargetAssignmentMember { group, member, value });
    }

    pub(super) fn set_current(&mut self, member: &MemberId, assignment: &Assignment) {
        let (group, member, value) = (self.name.clone(), member.clone(), Some(assignment.to_value()));
        self.push(GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value });
    }

    pub(super) fn set_regex(&mut self, regex: &Arc<str>, value: Option<ConsumerGroupRegularExpressionValue>) {
        let (group, regular_expression) = (self.name.clone(), regex.clone());
        self.push(GroupRecord::ConsumerGroupRegularExpression { group, regular_expression, value });
    }

    /// Removes a member, whose partitions are free afterwards.
    pub(super) fn remove_member(&mut self, id: &MemberId) {
        let (group, member) = (self.name.clone(), id.clone());
        self.push(GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value: None });
        let (group, member) = (self.name.clone(), id.clone());
        self.push(GroupRecord::ConsumerGroupTargetAssignmentMember { group, member, value: None });
        let (group, member) = (self.name.clone(), id.clone());
        self.push(GroupRecord::ConsumerGroupMemberMetadata { group, member, value: None });
    }

    /// Forgets the topics of regular expressions that no member uses any more.
    pub(super) fn remove_unused_regexes(&mut self) {
        let unused: Vec<_> = self.group.regexes.keys().filter(|regex| !self.group.uses_regex(regex)).cloned().collect();
        for regex in unused {
            self.set_regex(&regex, None);
        }
    }

    /// A static member returns under a new id. It takes over its former target, so that nothing is rebalanced.
    pub(super) fn replace_member(&mut self, former: &MemberId, id: &MemberId) {
        let Some(metadata) = self.group.members.get(former).cloned() else { return };
        let target = self.group.targets.get(former).cloned();
        self.remove_member(former);
        self.set_member(id, (*metadata).clone());
        if let Some(target) = target {
            self.set_target(id, &target);
        }
    }

    /// A static member leaves and will return. It no longer consumes what it had to revoke.
    pub(super) fn set_away(&mut self, id: &MemberId) {
        let current = self.group.current.get(id).cloned().unwrap_or_default();
        let previous_epoch = if current.epoch == AWAY { current.previous_epoch } else { current.epoch };
        let assigned = current.assigned.clone();
        self.set_current(id, &Assignment { epoch: AWAY, previous_epoch, assigned, ..Assignment::default() });
    }

    /// Takes over what a member reports. Returns whether its topics changed.
    pub(super) fn update_member(&mut self, id: &MemberId, value: MemberMetadata) -> bool {
        let former = self.group.members.get(id).cloned();
        if former.as_deref() == Some(&value) {
            return false;
        }
        let no_topics: &[TopicName] = &[];
        let former_topics = former.as_ref().map_or(no_topics, |former| &former.subscribed_topics);
        let former_regex = former.as_ref().and_then(|former| former.subscribed_regex.clone());
        // Without its topics, a regular expression changes nothing yet.
        let is_resolved =
            |regex: &Option<_>| regex.as_ref().is_some_and(|regex| self.group.regexes.contains_key(regex));
        let has_new_regex = former_regex != value.subscribed_regex
            && (is_resolved(&former_regex) || is_resolved(&value.subscribed_regex));
        let has_changed = former_topics != value.subscribed_topics || has_new_regex;
        self.set_member(id, value);
        if former_regex.is_some() {
            self.remove_unused_regexes();
        }
        has_changed
    }

    /// Deletes everything of the group except its offsets.
    pub(super) fn delete(&mut self) {
        let (name, group) = (self.name.clone(), self.group.clone());
        for member in group.current.keys().cloned() {
            let group = name.clone();
            self.push(GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value: None });
        }
        for member in group.targets.keys().cloned() {
            let group = name.clone();
            self.push(GroupRecord::ConsumerGroupTargetAssignmentMember { group, member, value: None });
        }
        if group.target.is_some() {
            self.push(GroupRecord::ConsumerGroupTargetAssignmentMetadata { group: name.clone(), value: None });
        }
        for member in group.members.keys().cloned() {
            let group = name.clone();
            self.push(GroupRecord::ConsumerGroupMemberMetadata { group, member, value: None });
        }
        for regex in group.regexes.keys() {
            self.set_regex(regex, None);
        }
        if group.has_topic_metadata {
            self.push(GroupRecord::ConsumerGroupPartitionMetadata { group: name.clone(), value: None });
        }
        if group.metadata.is_some() {
            self.push(GroupRecord::ConsumerGroupMetadata { group: name, value: None });
        }
    }
}
