//! A KIP-848 group whose members join, leave and change their subscriptions. Some of them use the classic protocol.
//!
//! After each change, all members do their part until the partitions are spread evenly over those that subscribe to the topic.

use super::OPERATIONS;
use crate::admin_requests::groups::{classic_group, consumer_group};
use crate::admin_requests::round::Round;
use crate::admin_requests::topics::TIMEOUT_MS;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_wire::consumer_protocol::ConsumerProtocolAssignment;
use broker_wire::messages::CreatePartitionsRequest;
use broker_wire::messages::convert::to_topic_name;
use broker_wire::messages::create_partitions_request::CreatePartitionsTopic;
use broker_wire::messages::groups::{
    ConsumerGroupHeartbeatRequest as Beat, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, LeavingMember,
    LeavingMembers, SyncGroupRequest, TopicPartitions,
};

const MAX_MEMBERS: usize = 4;

/// The next request of a member.
enum Protocol {
    Consumer(Beat),
    /// With its generation; `None` if it has to join.
    Classic(JoinGroupRequest, Option<i32>),
}

struct Member {
    protocol: Protocol,
    subscribes: bool,
    owned: Vec<i32>,
}

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    let count = round.caller.pick(&[4, 5, 7])?;
    let classic = classic_group::begin(round).await?;
    let mut first = consumer_group::begin(round).await?;
    let more = CreatePartitionsTopic::default()
        .with_name(to_topic_name(&round.topic))
        .with_count(count)
        .with_assignments(None);
    let body = CreatePartitionsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![more]);
    ask!(round, CreatePartitions, body).results.pop().filter(|result| result.error_code == 0)?;
    (round.number("group.consumer.max.size", u64::MAX) > MAX_MEMBERS as u64).then_some(())?;
    round.end_before(classic.session_timeout);
    if round.setting("group.consumer.assignors").is_none() {
        first.server_assignor = round.caller.pick(&["uniform", "uniform", "range"]).map(Into::into);
    }
    let may_mix = round.setting("group.consumer.migration.policy").is_none();
    // The first member stays, and so the group keeps its protocol.
    let mut members = vec![Member::new(Protocol::Consumer(first.clone()))];
    for number in 0..OPERATIONS / 2 {
        settle(round, &mut members, count).await?;
        let (name, chosen) = (format!("member-{number}"), 1 + round.caller.below(members.len() - 1));
        let instance = (round.caller.below(2) == 0).then(|| name.as_str().into());
        match round.caller.below(7) {
            kind if chosen < members.len() && (kind == 0 || members.len() == MAX_MEMBERS) => {
                members.remove(chosen).leave(round).await?;
            }
            1 if chosen < members.len() => members[chosen].subscribe(round),
            2 | 3 if may_mix => members.push(Member::new(Protocol::Classic(
                JoinGroupRequest { group_instance: instance, ..classic.clone() },
                None,
            ))),
            _ => members.push(Member::new(Protocol::Consumer(Beat {
                member: name.as_str().into(),
                instance,
                ..first.clone()
            }))),
        }
    }
    settle(round, &mut members, count).await?;
    for member in members.split_off(1) {
        member.leave(round).await?;
    }
    if may_mix {
        settle(round, &mut members, count).await?;
        downgrade(round, first, classic, count).await?;
    }
    Some(())
}

/// A classic member takes the instance id of the only one. The group was stable, so it gets all partitions without a rebalance.
async fn downgrade(round: &mut Round<'_>, last: Beat, classic: JoinGroupRequest, count: i32) -> Option<()> {
    consumer_group::beat(round, "that leaves for a while", Beat { member_epoch: -2, ..last }, E::None).await?;
    let mut member = Member::new(Protocol::Classic(classic, None));
    member.take_turn(round).await?;
    round.caller.expect(
        "the partitions of a classic member that replaces the last other one",
        member.owned.len() as i32,
        count,
    )?;
    member.leave(round).await
}

async fn settle(round: &mut Round<'_>, members: &mut [Member], count: i32) -> Option<()> {
    let (since, began) = (round.caller.scene.now(), round.caller.env.mono());
    loop {
        for index in (0..members.len()).chain(0..members.len()) {
            members[index].take_turn(round).await?;
        }
        let shares: Vec<_> = members.iter().filter(|one| one.subscribes).map(|one| one.owned.len()).collect();
        let is_even =
            shares.iter().sum::<usize>() == count as usize && shares.iter().max()? - shares.iter().min()? <= 1;
        let is_stable = round.caller.scene.shared.view(|view| view.is_stable(&round.group));
        if is_even && is_stable {
            round.renew(began);
            return (!*round.caller.scene.stop.borrow()).then_some(());
        }
        round.wait_for(&format!("an even spread of {count} partitions, from {shares:?},"), since).await?;
    }
}

impl Member {
    fn new(protocol: Protocol) -> Self {
        Member { protocol, subscribes: true, owned: Vec::new() }
    }

    /// Changes between a topic that does not exist and a pattern for the round's.
    fn subscribe(&mut self, round: &Round<'_>) {
        let Protocol::Consumer(beat) = &mut self.protocol else { return };
        self.subscribes = !self.subscribes;
        beat.subscribed_topics = Some(vec!["round.none".into()]);
        beat.subscribed_regex = Some(if self.subscribes { round.topic.as_str() } else { "" }.into());
    }

    async fn take_turn(&mut self, round: &mut Round<'_>) -> Option<()> {
        match &mut self.protocol {
            Protocol::Consumer(beat) => {
                let result =
                    consumer_group::beat(round, "of a member that does its part", beat.clone(), E::None).await?;
                if let Some(assignment) = result.assignment.0 {
                    self.owned = assignment.partitions.into_iter().flat_map(|topic| topic.partitions).collect();
                }
                beat.member_epoch = result.member_epoch;
                beat.owned = Some(vec![TopicPartitions { topic: round.topic_id, partitions: self.owned.clone() }]);
            }
            Protocol::Classic(join, known @ Some(_)) => {
                let JoinGroupRequest { group, member, group_instance, .. } = join.clone();
                match ask!(round, Heartbeat, HeartbeatRequest { group, generation: (*known)?, member, group_instance })
                    .error
                {
                    E::RebalanceInProgress => (*known, self.owned) = (None, Vec::new()),
                    error => round.expect("Heartbeat of a classic member that does its part", error, E::None)?,
                }
            }
            Protocol::Classic(join, known) => {
                if join.member.as_str().is_empty() && join.group_instance.is_none() {
                    join.member = classic_group::join(round, "without a member id", join.clone(), E::MemberIdRequired)
                        .await?
                        .member;
                }
                let joined = classic_group::join(round, "into a KIP-848 group", join.clone(), E::None).await?;
                join.member = joined.member;
                let (JoinGroupRequest { group, member, group_instance, .. }, generation) =
                    (join.clone(), joined.generation);
                let body = SyncGroupRequest {
                    group,
                    generation,
                    member,
                    group_instance,
                    protocol_type: None,
                    protocol: None,
                    assignments: Vec::new(),
                };
                let synced = ask!(round, SyncGroup, body, 3);
                if synced.error != E::RebalanceInProgress {
                    round.expect("SyncGroup in a KIP-848 group", synced.error, E::None)?;
                    let topics = ConsumerProtocolAssignment::decode(&synced.assignment)
                        .map(|own| own.partitions)
                        .unwrap_or_default();
                    (*known, self.owned) =
                        (Some(generation), topics.into_iter().flat_map(|topic| topic.partitions).collect());
                }
            }
        }
        Some(())
    }

    async fn leave(self, round: &mut Round<'_>) -> Option<()> {
        match self.protocol {
            Protocol::Consumer(beat) => {
                consumer_group::beat(round, "that leaves", Beat { member_epoch: -1, ..beat }, E::None).await.map(drop)
            }
            Protocol::Classic(JoinGroupRequest { group, member, group_instance, .. }, _) => {
                let members = LeavingMembers(vec![LeavingMember { member, group_instance, reason: None }]);
                let result = ask!(round, LeaveGroup, LeaveGroupRequest { group, members });
                round.expect("LeaveGroup", result.members.first().map_or(result.error, |one| one.error), E::None)
            }
        }
    }
}
