//! Members that have missed the response with their new epoch. They may go on, unless they claim more than they have.

use super::share_groups;
use crate::admin_requests::groups::consumer_group::{beat, begin, join};
use crate::admin_requests::groups::streams_group;
use crate::admin_requests::round::Round;
use broker_types::{CoordinatorKind, ErrorCode as E, Uuid};
use broker_wire::messages::groups::{ConsumerGroupHeartbeatRequest as Beat, TopicPartitions};
use broker_wire::messages::share::ShareGroupHeartbeatRequest as ShareBeat;
use broker_wire::messages::streams::{StreamsGroupHeartbeatRequest as StreamsBeat, TaskIds};

/// A subscription that gives the member a new epoch, but no other partitions.
fn with_absent_topic(round: &Round<'_>) -> Option<Vec<broker_types::TopicName>> {
    Some(vec![round.topic.clone(), format!("{}-absent", round.topic).as_str().into()])
}

pub(super) async fn in_consumer_group(round: &mut Round<'_>) -> Option<()> {
    let first = Beat { instance: None, ..begin(round).await? };
    let previous = join(round, first.clone()).await?;
    let topic = round.topic_id;
    let owning = |topic, partitions: &[i32]| Some(vec![TopicPartitions { topic, partitions: partitions.to_vec() }]);
    let subscribed_topics = with_absent_topic(round);
    let late = Beat { member_epoch: previous, subscribed_topics, owned: owning(topic, &[0, 1]), ..first };

    let since = round.caller.scene.now();
    while beat(round, "with a further topic", late.clone(), E::None).await?.member_epoch == previous {
        round.wait_for("the next epoch", since).await?;
    }
    for (what, owned, error) in [
        ("some of its partitions", owning(topic, &[0]), E::None),
        ("no list of partitions", None, E::FencedMemberEpoch),
        ("a partition of another topic", owning(Uuid::ZERO, &[0]), E::FencedMemberEpoch),
        ("a partition that it lacks", owning(topic, &[0, 7]), E::FencedMemberEpoch),
    ] {
        beat(round, &format!("with the previous epoch and {what}"), Beat { owned, ..late.clone() }, error).await?;
    }
    beat(round, "that leaves", Beat { member_epoch: -1, ..late }, E::None).await.map(drop)
}

pub(super) async fn in_share_group(round: &mut Round<'_>) -> Option<()> {
    share_groups::begin(round).await?;
    let first = share_groups::first_heartbeat(round);
    let mut previous = share_groups::beat(round, "that joins", first.clone(), E::None).await?.member_epoch;
    let mut late = ShareBeat { member_epoch: previous, subscribed_topics: with_absent_topic(round), ..first };

    let since = round.caller.scene.now();
    while late.member_epoch == previous {
        previous = late.member_epoch;
        late.member_epoch =
            share_groups::beat(round, "with a further topic", late.clone(), E::None).await?.member_epoch;
        round.wait_for("the next epoch", since).await?;
    }
    let future = ShareBeat { member_epoch: late.member_epoch + 100, ..late.clone() };
    share_groups::beat(round, "with a future epoch", future, E::FencedMemberEpoch).await?;
    share_groups::beat(round, "with the previous epoch", ShareBeat { member_epoch: previous, ..late.clone() }, E::None)
        .await?;
    share_groups::beat(round, "that leaves", ShareBeat { member_epoch: -1, ..late }, E::None).await.map(drop)
}

pub(super) async fn in_streams_group(round: &mut Round<'_>) -> Option<()> {
    round.use_coordinator(CoordinatorKind::Group).await?;
    round.end_before(round.time("group.streams.session.timeout.ms", 45_000));
    if !streams_group::expect_join(round, "that joins", E::None).await? {
        return Some(());
    }
    let previous = streams_group::join(round).await?;
    let tasks = |partitions: &[i32]| Some(vec![TaskIds { subtopology: "0".into(), partitions: partitions.to_vec() }]);
    let bare =
        StreamsBeat { rack: Some("other".into()), ..StreamsBeat::new(round.group.clone(), "first".into(), previous) };
    let late =
        StreamsBeat { active: tasks(&[0, 1]), standby: Some(Vec::new()), warmup: Some(Vec::new()), ..bare.clone() };

    let since = round.caller.scene.now();
    while streams_group::beat(round, "with another rack", late.clone(), E::None).await?.member_epoch == previous {
        round.wait_for("the next epoch", since).await?;
    }
    for (what, body, error) in [
        ("its tasks", late.clone(), E::None),
        ("no lists of tasks", bare, E::FencedMemberEpoch),
        (
            "a standby task that it lacks",
            StreamsBeat { active: tasks(&[0]), standby: tasks(&[1]), ..late },
            E::FencedMemberEpoch,
        ),
    ] {
        streams_group::beat(round, &format!("with the previous epoch and {what}"), body, error).await?;
    }
    streams_group::leave(round).await
}
