//! Queries about the groups and transactions of the other workloads.

use crate::client::{Caller, ask};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{CoordinatorKind, ErrorCode, GroupId, TopicIdPartition, TopicPartition};
use broker_wire::consumer_protocol::ConsumerProtocolAssignment;
use broker_wire::messages::groups::{DescribedAssignment, DescribedConsumerGroup};
use broker_wire::messages::streams::StreamsGroupDescribeRequest;
use broker_wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeTransactionsRequest, ListGroupsRequest,
    ListTransactionsRequest,
};
use checker::{Answer, DescribedGroup, DescribedMember, SessionId};
use scenarios_file::GroupProtocol;
use std::collections::BTreeSet;

/// Draws a group and one of its topics. Mostly directs the next request to its coordinator.
fn draw_group(caller: &mut Caller) -> Option<(GroupId, String)> {
    let all: Vec<_> = caller
        .scenario
        .memberships()
        .filter(|(_, one)| one.protocol.can_mix())
        .map(|(topic, one)| (one.group, topic.to_owned()))
        .collect();
    let (group, topic) = caller.pick(&all)?;
    if caller.below(4) > 0 {
        caller.call.broker = caller.scene.shared.view(|view| view.coordinator(CoordinatorKind::Group, &group))?;
    }
    Some((group.as_str().into(), topic))
}

fn report_group(caller: &Caller, group: GroupId, error: ErrorCode, described: DescribedGroup) -> Option<()> {
    let answer =
        Answer::Group { group, is_classic: described.epoch.is_none(), found: error.is_none().then_some(described) };
    matches!(error, ErrorCode::None | ErrorCode::GroupIdNotFound).then(|| caller.report(answer))
}

pub(super) async fn classic_group(caller: &mut Caller) -> Option<()> {
    let (group, _) = draw_group(caller)?;
    let body = DescribeGroupsRequest { groups: vec![group.clone()], include_authorized_operations: false };
    let found = ask!(caller, DescribeGroups, body).groups.pop()?;
    let mut members = Vec::new();
    for member in found.members {
        let mut owned = BTreeSet::new();
        for one in ConsumerProtocolAssignment::decode(&member.assignment).into_iter().flat_map(|all| all.partitions) {
            let topic = caller.only_id(one.topic.as_str())?;
            owned.extend(one.partitions.iter().map(|&partition| TopicIdPartition { topic, partition }));
        }
        members.push(DescribedMember { id: member.member, epoch: None, target: owned.clone(), owned });
    }
    report_group(caller, group, found.error, DescribedGroup { state: found.state.to_string(), epoch: None, members })
}

pub(super) async fn consumer_group(caller: &mut Caller) -> Option<()> {
    let (group, _) = draw_group(caller)?;
    let body = ConsumerGroupDescribeRequest { groups: vec![group.clone()], include_authorized_operations: false };
    let found = ask!(caller, ConsumerGroupDescribe, body).groups.pop()?;
    let partitions = |of: &DescribedAssignment| {
        let topics = of.partitions.iter();
        topics
            .flat_map(|one| one.partitions.iter().map(|&partition| TopicIdPartition { topic: one.topic, partition }))
            .collect()
    };
    let members = found.members.iter().map(|member| DescribedMember {
        id: member.member.clone(),
        epoch: Some(member.member_epoch).filter(|epoch| *epoch >= 0),
        owned: partitions(&member.assignment),
        target: partitions(&member.target),
    });
    let described =
        DescribedGroup { state: found.state.to_string(), epoch: Some(found.epoch), members: members.collect() };
    report_group(caller, group, found.error, described)?;
    balance(caller, &found)
}

/// Members with the same subscription get equal shares: of each topic with `range`, and of all partitions with `uniform`.
fn balance(caller: &Caller, group: &DescribedConsumerGroup) -> Option<()> {
    let subscriptions: LeanSet<_> =
        group.members.iter().map(|one| (&one.subscribed_topics, &one.subscribed_regex)).collect();
    let may_lack_topics = caller.scenario.memberships().any(|(topic, _)| caller.scenario.deletes(topic));
    if &*group.state != "Stable"
        || subscriptions.len() != 1
        || may_lack_topics
        || group.members.iter().any(|one| one.member_type != 1)
    {
        return None;
    }
    let mut shares: LeanMap<_, Vec<usize>> = LeanMap::new();
    for (index, member) in group.members.iter().enumerate() {
        for one in &member.target.partitions {
            let key = (&*group.assignor == "range").then_some(one.topic);
            shares.entry(key).or_insert_with(|| vec![0; group.members.len()])[index] += one.partitions.len();
        }
    }
    shares.values().try_for_each(|shares| {
        let what = format!("whether the {} shares {shares:?} of group {} are even", group.assignor, group.group);
        caller.expect(&what, shares.iter().max()? - shares.iter().min()? <= 1, true)
    })
}

/// The members of one process share their state directory, so it gets each task once at most, in either role (KIP-1071).
pub(super) async fn streams_group(caller: &mut Caller) -> Option<()> {
    let own = caller.scenario.memberships().filter(|(_, one)| one.protocol == GroupProtocol::Streams);
    let group = caller.pick(&Vec::from_iter(own.map(|(_, one)| one.group)))?;
    caller.call.broker = caller.scene.shared.view(|view| view.coordinator(CoordinatorKind::Group, &group))?;
    let body =
        StreamsGroupDescribeRequest { groups: vec![group.as_str().into()], include_authorized_operations: false };
    let found = ask!(caller, StreamsGroupDescribe, body).groups.pop()?;

    let mut places = LeanSet::new();
    for member in &found.members {
        for tasks in member.assignment.active.iter().chain(&member.assignment.standby) {
            let is_once =
                tasks.partitions.iter().all(|task| places.insert((&member.process, &tasks.subtopology, task)));
            caller.expect(&format!("whether {} of group {group} has each task once", member.process), is_once, true)?;
        }
    }
    Some(())
}

pub(super) async fn groups(caller: &mut Caller) -> Option<()> {
    draw_group(caller)?;
    let listed = ask!(caller, ListGroups, ListGroupsRequest { states: Vec::new(), types: Vec::new() });
    listed
        .error
        .is_none()
        .then(|| caller.report(Answer::Groups(listed.groups.into_iter().map(|one| one.group).collect())))
}

/// Reads committed offsets into the history, whose checks compare them with the commits.
pub(super) async fn offsets(caller: &mut Caller, session: SessionId) -> Option<()> {
    let (group, topic) = draw_group(caller)?;
    let count = caller.scene.shared.view(|view| view.partition_count(&topic)) as i32;
    let partitions: Vec<_> = (0..count).map(|index| TopicPartition::new(topic.as_str(), index)).collect();
    let (wanted, is_stable) = ((caller.below(2) == 0).then_some(&partitions[..]), caller.below(2) == 0);
    let asked = caller.scene.now();
    caller.count_request();
    let mut found = caller.client.admin().committed_offsets(&group, wanted, is_stable).await.ok()?;
    found.offsets.retain(|(owned, _)| caller.only_id(owned.partition.topic.as_str()).is_some());
    caller.scene.recorder.found_offsets(session, asked, caller.scene.now(), &found);
    Some(())
}

/// Lists the transactional ids of a broker, and describes them.
pub(super) async fn transactions(caller: &mut Caller) -> Option<()> {
    caller.only_id(CoordinatorKind::Transaction.topic())?;
    let body =
        ListTransactionsRequest { states: Vec::new(), producer_ids: Vec::new(), min_duration_ms: None, pattern: None };
    let listed = Some(ask!(caller, ListTransactions, body)).filter(|listed| listed.error.is_none())?.transactions;
    let transactional_ids = listed.iter().map(|one| one.transactional_id.clone()).collect();
    caller.report(Answer::Transactions(
        listed.into_iter().map(|one| (one.transactional_id, one.producer_id, one.state.to_string())).collect(),
    ));
    for one in ask!(caller, DescribeTransactions, DescribeTransactionsRequest { transactional_ids }).transactions {
        if matches!(one.error, ErrorCode::None | ErrorCode::TransactionalIdNotFound) {
            let found = one.error.is_none().then(|| (one.producer_id, one.producer_epoch, one.state.to_string()));
            caller.report(Answer::Transaction { id: one.transactional_id, found });
        }
    }
    Some(())
}
