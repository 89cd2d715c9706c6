//! ListGroups, DescribeGroups and DeleteGroups.

use super::consumer::state_name;
use super::state::{Group, with_roster};
use super::{GroupCoordinator, Output};
use crate::coordinator::Call;
use broker_types::observation::GroupChanged;
use broker_types::{ErrorCode, GroupId, GroupState};
use broker_wire::messages::groups::*;
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};
use std::sync::Arc;

const CLASSIC: &str = "classic";

impl Group {
    /// Kafka's name of its state. `None` for a classic group.
    pub(super) fn state_name(&self) -> Option<&'static str> {
        Some(match with_roster!(self, |roster| roster.state())? {
            GroupState::Empty => "Empty",
            _ if self.share().is_some() => "Stable",
            _ if self.streams().is_some_and(|group| group.own.validated.is_none()) => "NotReady",
            state => state_name(state),
        })
    }
}

impl GroupCoordinator {
    pub(super) fn list_groups(&self, body: &ListGroupsRequest) -> Response {
        let is_wanted = |filter: &[Arc<str>], name: &str| {
            filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
        };
        let groups = self.log.committed().groups().iter().map(|(name, group)| {
            if let Some((protocol, state)) = group.protocol().zip(group.state_name()) {
                return ListedGroup {
                    group: name.clone(),
                    protocol_type: protocol.into(),
                    state: state.into(),
                    group_type: protocol.into(),
                };
            }
            let live = self.classic.get(name);
            ListedGroup {
                group: name.clone(),
                protocol_type: live.and_then(|live| live.protocol_type.clone()).unwrap_or_default(),
                state: live.map_or("Empty", |live| live.phase.name()).into(),
                group_type: CLASSIC.into(),
            }
        });
        let groups =
            groups.filter(|group| is_wanted(&body.states, &group.state) && is_wanted(&body.types, &group.group_type));
        let groups = groups.collect();
        Response::ListGroups(ListGroupsResponse { throttle_time_ms: 0, error: ErrorCode::None, groups })
    }

    pub(super) fn describe_groups(&self, version: i16, body: &DescribeGroupsRequest) -> Response {
        let groups = body.groups.iter().map(|name| self.describe_group(version, name)).collect();
        Response::DescribeGroups(DescribeGroupsResponse { throttle_time_ms: 0, groups })
    }

    fn describe_group(&self, version: i16, name: &GroupId) -> DescribedGroup {
        let live = self.classic.get(name);
        // The other types of groups have their own requests.
        let exists = live.is_some() || self.log.committed().get(name).is_some_and(|group| group.protocol().is_none());
        // Before version 6, a missing group is described as dead.
        let (error, error_message) = match exists {
            false if version >= 6 => (ErrorCode::GroupIdNotFound, Some(format!("Group {name} not found.").into())),
            _ => (ErrorCode::None, None),
        };
        let state = match live {
            Some(live) => live.phase.name(),
            None if exists => "Empty",
            None => "Dead",
        };
        DescribedGroup {
            error,
            error_message,
            group: name.clone(),
            state: state.into(),
            protocol_type: live.and_then(|live| live.protocol_type.clone()).unwrap_or_default(),
            protocol: live.filter(|live| live.is_stable()).and_then(|live| live.protocol.clone()).unwrap_or_default(),
            members: live.map(|live| live.described_members()).unwrap_or_default(),
            authorized_operations: i32::MIN,
        }
    }

    pub(super) fn delete_groups(&mut self, call: &Call, body: DeleteGroupsRequest, out: &mut Vec<Output>) {
        let mut results = Vec::new();
        for name in &body.groups {
            let error = match self.log.latest().get(name) {
                None => ErrorCode::GroupIdNotFound,
                Some(group)
                    if self.classic.get(name).is_some_and(|live| live.empty_since().is_none()) || group.size() > 0 =>
                {
                    ErrorCode::NonEmptyGroup
                }
                // A share group needs a request of its own, because its states are deleted first.
                Some(group) if group.share().is_some() => ErrorCode::InvalidRequest,
                Some(_) => {
                    self.delete_group(name, out);
                    ErrorCode::None
                }
            };
            results.push(DeleteGroupsResult { group: name.clone(), error });
        }
        let response = Response::DeleteGroups(DeleteGroupsResponse { throttle_time_ms: 0, results });
        self.park(call, Request::DeleteGroups(body), response, out);
    }

    /// Deletes a group without members, and its offsets.
    pub(super) fn delete_group(&mut self, name: &GroupId, out: &mut Vec<Output>) {
        let Some(group) = self.log.latest().get(name) else { return };
        let mut records: Vec<_> = group
            .partitions()
            .map(|(topic, partition)| GroupRecord::OffsetCommit {
                group: name.clone(),
                topic: topic.clone(),
                partition: *partition,
                value: None,
            })
            .collect();
        let epoch = group.epoch().unwrap_or(0);
        records.extend(with_roster!(group, |roster| roster.tombstones(name)).unwrap_or_default());
        if group.classic.is_some() {
            records.push(GroupRecord::GroupMetadata { group: name.clone(), value: None });
        }
        let (coordinator_epoch, is_classic, state) = (self.log.epoch(), group.protocol().is_none(), GroupState::Dead);
        let fact = GroupChanged { group: name.clone(), coordinator_epoch, is_classic, epoch, state };
        self.write(records, vec![fact.into()], out);
        self.drop_classic(name, out);
        self.has_current_metadata.remove(name);
    }
}
