//! Lets all members of a consumer group do their part, until each owns its share of the partitions (KIP-848).

use super::super::model::{Participant, Timing};
use super::super::operations::{Protocol, Topics};
use super::super::steps::{Member, Reply, Step, Success, describe};
use super::groups::CLASSIC_REBALANCE;
use super::progress::{Progress, Stop};
use super::session::Session;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, MonoTime};
use std::time::Duration;

/// The longest pause between two rounds. Classic members must return well within [`CLASSIC_REBALANCE`].
const MAX_PAUSE: Duration = Duration::from_millis(200);

/// The last turn of a member that the coordinator has accepted.
#[derive(Clone, Copy)]
struct Turn {
    began: MonoTime,
    /// False if a rebalance has interrupted the SyncGroup of a classic member.
    has_assignment: bool,
}

impl Progress {
    /// Repeats rounds of heartbeats until the group is stable with an even spread. Leaves other groups alone.
    pub(super) async fn reconcile(&mut self, session: &mut Session<'_>, version: u16) -> Result<(), Stop> {
        let began = session.now();
        let mut turns = LeanMap::new();
        let mut pause = Duration::from_millis(5);
        loop {
            let asked = session.now();
            let members = self.round(session, &mut turns, version).await?;
            if members.is_empty() {
                return Ok(());
            }

            let why = match self.models[0].check_spread(&members) {
                Ok(()) if session.view(|view| view.is_stable(&session.group)) => {
                    let timing = Timing { sent: asked, returned: session.now(), overlaps: false };
                    return self.compare(session, timing, false).await;
                }
                Ok(()) => "the group is not stable".to_owned(),
                Err(why) => why,
            };
            if session.is_overdue(began, asked)? {
                let seconds = asked.since(began).as_secs();
                return Err(Stop::Differs(format!("all members have done their part for {seconds} s, but {why}")));
            }
            session.driver.caller.env.sleep(pause).await;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }

    /// Gives each member a turn, and returns the members that remain. There are none unless the group is a consumer
    /// group.
    async fn round(
        &mut self,
        session: &mut Session<'_>,
        turns: &mut LeanMap<String, Turn>,
        version: u16,
    ) -> Result<Vec<(Member, Topics)>, Stop> {
        let mut members = Vec::new();
        for participant in self.models[0].participants() {
            let Participant { member, subscription, is_away } = &participant;
            // In a classic group, the members choose the assignment themselves.
            if member.protocol == Protocol::Classic && members.is_empty() {
                break;
            }

            if !is_away {
                let began = session.now();
                let last = turns.remove(&member.id);
                let reply = self.take_turn(session, &participant, last, version).await?;
                if let Ok(Success::Members(accepted)) = &reply
                    && let [(member, has_assignment)] = &accepted[..]
                {
                    turns.insert(member.id.clone(), Turn { began, has_assignment: *has_assignment });
                    members.push((member.clone(), subscription.topics));
                    continue;
                }
                // The model excuses a classic member's removal in any rebalance, but this member was in time.
                let is_punctual = |last: Turn| session.now().since(last.began) < CLASSIC_REBALANCE / 2;
                if member.protocol == Protocol::Classic && last.is_some_and(is_punctual) {
                    return Err(Stop::Differs(format!("{member} has done its part, but got {}", describe(&reply))));
                }
            }
            // A member that takes no turn would keep its partitions until its session ends.
            let leave = Step::Leave { member: member.clone(), is_temporary: false };
            let _ = self.apply(session, &leave, version).await?;
        }
        Ok(members)
    }

    /// Reports what a member owns, and returns the response with its assignment.
    async fn take_turn(
        &mut self,
        session: &mut Session<'_>,
        Participant { member, subscription, .. }: &Participant,
        last: Option<Turn>,
        version: u16,
    ) -> Result<Reply, Stop> {
        if member.protocol == Protocol::Consumer {
            return Ok(self.apply(session, &Step::Subscribe(member.clone(), *subscription), version).await?.1);
        }
        if last.is_some_and(|last| last.has_assignment) {
            let (_, reply) = self.apply(session, &Step::Heartbeat(member.clone()), version).await?;
            if reply != Err(ErrorCode::RebalanceInProgress) {
                return Ok(reply);
            }
        }
        let member = Member { epoch: 0, owned: Vec::new(), ..member.clone() };
        Ok(self.apply(session, &Step::Join { member, others: Some(Vec::new()) }, version).await?.1)
    }
}
