//! Totals over the members of a KIP-848 group, so that a request of one member need not visit all others.

use super::MemberMetadata;
use crate::group::roster::count;
use broker_types::{MemberId, TopicName};
use imbl::OrdMap;
use std::sync::Arc;

/// The number of members for each key. No number is zero.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Counts {
    /// Subscriptions by name.
    pub(super) topics: OrdMap<TopicName, isize>,
    pub(super) regexes: OrdMap<Arc<str>, isize>,
    /// Static members. Halfway through a compacted log, two can have the same instance id.
    pub(super) instances: OrdMap<(Arc<str>, MemberId), isize>,
}

impl Counts {
    /// Adds a member if `change` is 1, and removes it if `change` is -1.
    pub(super) fn member(&mut self, id: &MemberId, member: Option<&Arc<MemberMetadata>>, change: isize) {
        let Some(member) = member else { return };
        count(&mut self.topics, member.subscribed_topics.iter().cloned(), change);
        count(&mut self.regexes, member.subscribed_regex.clone(), change);
        count(&mut self.instances, member.instance.clone().map(|instance| (instance, id.clone())), change);
    }
}
