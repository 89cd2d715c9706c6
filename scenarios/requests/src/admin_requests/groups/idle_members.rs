//! Members that keep their sessions, and do not do their part in a rebalance. Only the rebalance timeout gets rid of them.

use super::{classic_group, consumer_group};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{ErrorCode as E, MonoTime};
use broker_wire::messages::groups::{
    ConsumerGroupHeartbeatRequest as Beat, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);

/// A timeout of the coordinator, as far as a client can measure it. No clock is twice as fast as another.
struct Countdown {
    earliest: MonoTime,
    latest: MonoTime,
    /// The answers after `latest`. A coordinator that was paused may give one before it looks at its timers.
    late_answers: u32,
}

impl Countdown {
    /// It began between `asked` and now.
    fn since(round: &Round<'_>, asked: MonoTime) -> Self {
        Countdown { earliest: asked + TIMEOUT / 2, latest: round.caller.env.mono() + TIMEOUT * 2, late_answers: 0 }
    }

    fn has_ended(&self, round: &Round<'_>, what: &str) -> Option<()> {
        let is_early = round.caller.env.mono() < self.earliest;
        round.caller.expect(&format!("whether {what} was removed before its rebalance timeout"), is_early, false)
    }

    async fn goes_on(&mut self, round: &mut Round<'_>, what: &str) -> Option<()> {
        // The removal of a member is a write.
        round.has_min_isr().then_some(())?;
        self.late_answers += u32::from(round.caller.env.mono() > self.latest);
        round.caller.expect(&format!("whether {what} outlasts its rebalance timeout"), self.late_answers > 2, false)?;
        round.pause().await;
        Some(())
    }
}

/// Gets a member id, and joins with it.
async fn join(round: &mut Round<'_>, first: &JoinGroupRequest) -> Option<JoinGroupResponse> {
    let member = classic_group::join(round, "without a member id", first.clone(), E::MemberIdRequired).await?.member;
    let joined = ask!(round, JoinGroup, JoinGroupRequest { member, ..first.clone() });
    // The search for expired groups deletes an empty one, and with it the ids that it has given out.
    let may_expire = round.setting("offsets.retention.check.interval.ms").is_some()
        || round.caller.scenario.run.duration.0.as_secs() > 500;
    (joined.error != E::UnknownMemberId || !may_expire).then_some(())?;
    round.expect("JoinGroup with a new member id", joined.error, E::None).map(|()| joined)
}

pub(crate) async fn in_classic_group(round: &mut Round<'_>) -> Option<()> {
    let first = JoinGroupRequest {
        rebalance_timeout: Some(TIMEOUT),
        group_instance: None,
        ..classic_group::begin(round).await?
    };
    let mut asked = round.caller.env.mono();
    let mut joined = join(round, &first).await?;
    if round.caller.below(2) == 0 && round.number("group.max.size", 3) > 2 {
        if round.caller.below(2) == 0 {
            classic_group::join(round, "of a member that never uses its id", first.clone(), E::MemberIdRequired)
                .await?;
        }
        joined = join(round, &first).await?;
        Countdown::since(round, asked).has_ended(round, "a member that does not join again")?;
        let members = joined.members.iter().map(|one| &one.member).collect();
        round.caller.expect("the members after one did not join again", members, vec![&joined.member])?;
        asked += TIMEOUT / 2;
    }
    let (mut countdown, what) = (Countdown::since(round, asked), "a leader that never assigns");
    let body = HeartbeatRequest {
        group: first.group,
        generation: joined.generation,
        member: joined.member,
        group_instance: None,
    };
    loop {
        match ask!(round, Heartbeat, body.clone()).error {
            E::UnknownMemberId => return countdown.has_ended(round, what),
            error => round.expect(&format!("Heartbeat of {what}"), error, E::None)?,
        }
        countdown.goes_on(round, what).await?;
    }
}

pub(crate) async fn in_consumer_group(round: &mut Round<'_>) -> Option<()> {
    let first = Beat { rebalance_timeout: Some(TIMEOUT), instance: None, ..consumer_group::begin(round).await? };
    let member_epoch =
        consumer_group::join(round, first.clone()).await.filter(|_| round.number("group.consumer.max.size", 2) > 1)?;
    let (idle, mut second) =
        (Beat { member_epoch, owned: None, ..first.clone() }, Beat { member: "second".into(), ..first });
    let (mut countdown, what, asked) = (None::<Countdown>, "a member that never revokes", round.caller.env.mono());
    loop {
        let waiting = consumer_group::beat(round, "of a waiting member", second.clone(), E::None).await?;
        second.member_epoch = waiting.member_epoch;
        let result = ask!(round, ConsumerGroupHeartbeat, idle.clone());
        if let (E::UnknownMemberId, Some(countdown)) = (result.error, &countdown) {
            countdown.has_ended(round, what)?;
            return consumer_group::beat(round, "that leaves", Beat { member_epoch: -1, ..second }, E::None)
                .await
                .map(drop);
        }
        round.expect(&format!("ConsumerGroupHeartbeat of {what}"), result.error, E::None)?;
        let taken = waiting.assignment.0.map(|assignment| assignment.partitions).unwrap_or_default();
        round.caller.expect(&format!("the partitions that were taken from {what}"), taken, Vec::new())?;
        match &mut countdown {
            Some(countdown) => countdown.goes_on(round, what).await?,
            None if result.assignment.0.is_some() => countdown = Some(Countdown::since(round, asked)),
            None => round.pause().await,
        }
    }
}
