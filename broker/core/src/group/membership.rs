//! What the heartbeats of share groups and streams groups have in common, and the rule that a group has one type.

use super::refusal::{Refusal, refuse};
use super::roster::{Draft, Protocol, Roster};
use super::state::{Groups, Stored};
use super::{GroupCoordinator, Now, Output};
use crate::coordinator::Call;
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, GroupId, MemberId};
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};
use std::time::Duration;

/// The epoch with which a member leaves.
pub(super) const LEAVING: i32 = -1;

impl Groups {
    pub(super) fn roster<P: Stored>(&self, name: &GroupId) -> Result<&Roster<P>, Refusal> {
        match self.get(name).map(P::of) {
            Some(Some(roster)) => Ok(roster),
            Some(None) => wrong_type(name, P::NAME),
            None => refuse(ErrorCode::GroupIdNotFound, format!("Group {name} not found.")),
        }
    }
}

fn wrong_type<T>(name: &GroupId, expected: &str) -> Result<T, Refusal> {
    refuse(ErrorCode::GroupIdNotFound, format!("Group {name} is not a {expected} group."))
}

impl GroupCoordinator {
    /// Refuses the requests of consumers for a share group or a streams group. A classic member replaces an empty streams group.
    pub(super) fn check_type(&mut self, now: Now, request: &Request, out: &mut Vec<Output>) -> Result<(), Refusal> {
        let Some((name, group)) = request.group().and_then(|name| Some((name, self.log.latest().get(name)?))) else {
            return Ok(());
        };
        match (request, group.streams()) {
            (_, None) if group.share().is_none() => Ok(()),
            (Request::JoinGroup(_), Some(streams)) if streams.size() == 0 => {
                let mut draft = Draft::new(name, streams.clone());
                draft.delete();
                self.write_draft(now, draft, out);
                self.streams.remove(name);
                Ok(())
            }
            (Request::JoinGroup(_), _) => refuse(ErrorCode::InconsistentGroupProtocol, ""),
            (Request::ConsumerGroupHeartbeat(_), _)
            | (Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) | Request::OffsetDelete(_), None) => {
                wrong_type(name, "consumer")
            }
            _ => Ok(()),
        }
    }

    pub(super) fn conclude(
        &mut self,
        call: &Call,
        request: Request,
        result: Result<Response, Refusal>,
        out: &mut Vec<Output>,
    ) {
        // That error ends the client, and the change that causes it may never be committed.
        let waits = matches!(result, Ok(_) | Err(Refusal(ErrorCode::GroupIdNotFound, _)));
        let response = result.unwrap_or_else(|refusal| refusal.response(&request));
        if waits { self.park(call, request, response, out) } else { out.push(Output::Reply { id: call.id, response }) }
    }

    /// A group setting such as `share.session.timeout.ms`, by the part after the protocol.
    pub(super) fn setting<P: Protocol>(&self, name: &GroupId, key: &str) -> Duration {
        self.config.settings.duration(&self.image, name, &format!("{}.{key}", P::NAME))
    }

    /// The group of this name, or a new one. `replaces_classic`: it can take over the offsets of an empty classic group.
    pub(super) fn existing_or_new<P: Stored>(
        &self,
        name: &GroupId,
        replaces_classic: bool,
    ) -> Result<Draft<P>, Refusal> {
        let (group, live) = (self.log.latest().get(name), self.classic.get(name));
        if group.is_some_and(|group| group.protocol().is_some()) {
            return Ok(Draft::new(name, self.log.latest().roster(name)?.clone()));
        }
        if live.is_some_and(|live| live.size() > 0) || !replaces_classic && (group.is_some() || live.is_some()) {
            return wrong_type(name, P::NAME);
        }
        let mut draft = Draft::new(name, Roster::default());
        if group.is_some_and(|group| group.classic.is_some()) {
            draft.push(GroupRecord::GroupMetadata { group: name.clone(), value: None });
        }
        Ok(draft)
    }

    /// The group of a member that continues or leaves.
    pub(super) fn of_member<P: Stored>(
        &self,
        name: &GroupId,
        id: &MemberId,
        epoch: i32,
        owned: Option<&LeanSet<P::Item>>,
    ) -> Result<Draft<P>, Refusal> {
        let group = self.log.latest().roster::<P>(name)?;
        if !group.members.contains_key(id) {
            return refuse(ErrorCode::UnknownMemberId, format!("Member {id} is not a member of the group."));
        }
        match group.check_epoch(id, epoch, owned) {
            Err(error) if epoch != LEAVING => {
                refuse(error, format!("The member epoch is {}, not {epoch}.", group.member_epoch(id)))
            }
            _ => Ok(Draft::new(name, group.clone())),
        }
    }

    pub(super) fn remove_from<P: Stored>(
        &mut self,
        now: Now,
        mut draft: Draft<P>,
        id: &MemberId,
        out: &mut Vec<Output>,
    ) {
        draft.remove_member(id);
        draft.next_epoch(draft.hash());
        if draft.group.size() == 0 {
            self.streams.remove(&draft.name);
        }
        self.write_draft(now, draft, out);
    }
}

impl<P: Protocol> Draft<P> {
    /// Takes over what a member reports. Returns whether that has changed.
    pub(super) fn admit(&mut self, id: &MemberId, member: P::Member, max_size: usize) -> Result<bool, Refusal> {
        let former = self.group.members.get(id);
        if former.is_none() && self.group.size() >= max_size {
            return refuse(
                ErrorCode::GroupMaxSizeReached,
                format!("The {} group has reached its limit of {max_size} members.", P::NAME),
            );
        }
        let has_changed = former.is_none_or(|former| **former != member);
        if has_changed {
            self.set_member(id, member);
        }
        Ok(has_changed)
    }
}
