//! The columns of the table of APIs: where a request is served, who answers it, and who may send it.

use super::groups::{OffsetFetchGroup, OffsetFetchGroups};
use crate::Request;
use broker_types::GroupId;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Listeners {
    Broker,
    Controller,
    Both,
}

/// The part of a node that answers a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// A handler of its own, which may ask the replicas, the quorum or the controller.
    Node,
    /// The coordinator of a group.
    Group,
    /// The coordinator of a transactional id.
    Transaction,
    /// The task that hands out the records of this broker to share groups.
    ShareLeader,
    /// The share coordinator of each partition in it.
    ShareState,
}

/// The right that a request needs. Topics in a request about a group need rights of their own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Right {
    Anyone,
    OnCluster(Operation),
    OnGroup(Operation),
    /// The other groups of the request are answered.
    OnEachGroup(Operation),
    /// The server has a rule for this API. Without one, every caller is refused.
    ByContent,
    /// Its handler checks each topic or key, or its response is filtered.
    InHandler,
}

/// An operation of an ACL, with Kafka's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
}

impl Request {
    #[must_use]
    pub fn route(&self) -> Route {
        match self {
            Request::InitProducerId(body) if body.transactional_id.is_none() => Route::Node,
            _ => self.api_key().route(),
        }
    }

    /// Whether the coordinator of a transactional id answers it.
    #[must_use]
    pub fn is_about_transactions(&self) -> bool {
        self.route() == Route::Transaction
    }
}

/// The field of a request that names one group, or a list of them.
pub(super) trait OfGroups: Clone {
    fn group(&self) -> Option<&GroupId>;

    /// Removes entries from a list, and returns each as a list of its own.
    fn take_unless(&mut self, _is_kept: &mut dyn FnMut(&GroupId) -> bool) -> Vec<Self> {
        Vec::new()
    }

    /// Returns the value, and leaves a list empty.
    fn take_all(&mut self) -> Self {
        self.clone()
    }
}

impl OfGroups for GroupId {
    fn group(&self) -> Option<&GroupId> {
        Some(self)
    }
}

impl OfGroups for Option<GroupId> {
    fn group(&self) -> Option<&GroupId> {
        self.as_ref()
    }
}

impl OfGroups for super::share::ShareOffsetsQuery {
    fn group(&self) -> Option<&GroupId> {
        Some(&self.group)
    }
}

impl OfGroups for OffsetFetchGroup {
    fn group(&self) -> Option<&GroupId> {
        Some(&self.group)
    }
}

impl<T: OfGroups> OfGroups for Vec<T> {
    fn group(&self) -> Option<&GroupId> {
        self.first()?.group()
    }

    fn take_unless(&mut self, is_kept: &mut dyn FnMut(&GroupId) -> bool) -> Vec<Self> {
        self.extract_if(.., |entry| !entry.group().is_some_and(&mut *is_kept)).map(|entry| vec![entry]).collect()
    }

    fn take_all(&mut self) -> Self {
        std::mem::take(self)
    }
}

impl OfGroups for OffsetFetchGroups {
    fn group(&self) -> Option<&GroupId> {
        self.0.group()
    }

    fn take_unless(&mut self, is_kept: &mut dyn FnMut(&GroupId) -> bool) -> Vec<Self> {
        self.0.take_unless(is_kept).into_iter().map(OffsetFetchGroups).collect()
    }

    fn take_all(&mut self) -> Self {
        OffsetFetchGroups(self.0.take_all())
    }
}
