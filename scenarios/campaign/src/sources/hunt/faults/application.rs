//! The faults that hit an application, or its requests.

use super::durations::{
    BEYOND_DELIVERY, BEYOND_SESSION, DOWN, GRACE, LONG_OUTAGE, QUICK_RESTART, SHORT, WITHIN_TRANSACTION,
};
use super::timing::Moment::{Request, Response};
use super::timing::{COMMITS, Draw, Episode, WORK, WRITES};
use crate::steps::{self, command_down, command_pause};
use broker_types::ErrorCode::{NotEnoughReplicas, NotLeaderOrFollower, RebalanceInProgress, UnknownServerError};
use broker_wire::ApiKey::{self, *};
use scenarios_file::{
    API_ERRORS, Action, CommandDelays, NoArguments, RefuseRequests, RequestFault, SimDuration, Step, Target,
};

/// A kind of episode. `draw` returns `None` if the application sends no request that the episode needs.
struct Kind {
    draw: fn(&mut Draw<'_>) -> Option<Episode>,
    /// The command must be able to start again.
    needs_restart: bool,
}

const fn survivable(draw: fn(&mut Draw<'_>) -> Option<Episode>) -> Kind {
    Kind { draw, needs_restart: false }
}

const fn with_restart(draw: fn(&mut Draw<'_>) -> Option<Episode>) -> Kind {
    Kind { draw, needs_restart: true }
}

const EPISODES: [Kind; 21] = [
    survivable(|draw| draw.lose(Action::DropResponse, &WRITES)),
    with_restart(|draw| draw.kill_with_unsent_records(false)),
    with_restart(|draw| draw.refuse(&WRITES, Refusal::Fatal)),
    // Three in a row get each kind of traffic, which decides what a commit covers.
    with_restart(|draw| draw.after(&COMMITS, kill())),
    with_restart(|draw| draw.after(&COMMITS, kill())),
    with_restart(|draw| draw.after(&COMMITS, kill())),
    with_restart(|draw| draw.after(&WRITES, kill())),
    with_restart(|draw| draw.kill_before_commit()),
    survivable(|draw| draw.refuse_each(Refusal::AfterEffect)),
    // These three have a rebalance, so each kind of traffic gets one. Only a backlog fills the buffers of an application.
    survivable(|draw| draw.lose_request_and_pause().map(|steps| draw.add_rebalance(steps))),
    with_restart(|draw| draw.rebalance()),
    survivable(|draw| draw.refuse_each(Refusal::Passing).map(|steps| draw.add_rebalance(steps))),
    with_restart(|draw| draw.refuse_each(Refusal::Unexpected)),
    with_restart(|draw| draw.refuse(&COMMITS, Refusal::Fatal)),
    survivable(|draw| draw.lose(Action::DropResponse, &COMMITS)),
    with_restart(|draw| draw.before(&WORK, Action::SkipTime(scenarios_file::SkipTime { by: DOWN }))),
    with_restart(|draw| draw.before(&WORK, Action::RestartCommand(command_down(DOWN)))),
    with_restart(|draw| draw.kill_with_unsent_records(true)),
    with_restart(|draw| draw.refuse_other_request()),
    with_restart(|draw| draw.during_work(kill())),
    with_restart(|draw| draw.before(&[], kill())),
];

/// Further episodes inside the simulated world. One at a request hits the instance that has sent it.
const OF_GUESTS: [Kind; 13] = [
    survivable(|draw| draw.slow(true, false)),
    with_restart(|draw| draw.after(&COMMITS, power_off())),
    with_restart(|draw| draw.outlast_delivery()),
    survivable(|draw| draw.slow(false, true)),
    with_restart(|draw| draw.stop_with_unsent_records()),
    with_restart(|draw| draw.pause_in_transaction()),
    survivable(|draw| draw.slow(true, true)),
    with_restart(|draw| draw.during_work(power_off())),
    with_restart(|draw| draw.after(&WORK, Action::PauseCommand(command_pause(BEYOND_SESSION)))),
    with_restart(|draw| draw.before(&WORK, Action::IsolateCommand(command_pause(BEYOND_SESSION)))),
    with_restart(|draw| draw.after(&WORK, power_off())),
    with_restart(|draw| draw.before(&WORK, Action::IsolateCommand(command_pause(WITHIN_TRANSACTION)))),
    with_restart(|draw| draw.during_work(Action::KillCommand(command_down(QUICK_RESTART)))),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// Clients retry it.
    Passing,
    /// They retry it too, but the broker has handled the request.
    AfterEffect,
    /// They pass it on to the application, or join their group again.
    Fatal,
    /// The broker had an unexpected exception. Some clients stop for good, without ending their process.
    Unexpected,
}

/// Whether the step returns an error that clients do not retry.
pub(crate) fn is_fatal(step: &Step) -> bool {
    matches!(&step.action, Action::RefuseRequests(fault) if !fault.error.is_retriable())
}

pub(crate) fn kill() -> Action {
    Action::KillCommand(command_down(DOWN))
}

fn power_off() -> Action {
    Action::PowerOffCommand(command_down(DOWN))
}

fn hold_writes(lasts: SimDuration) -> Action {
    Action::HoldRequests(scenarios_file::HoldRequests { api: steps::api(Produce), lasts: Some(lasts) })
}

/// The request that has fired the step.
fn this_request(api: ApiKey) -> RequestFault {
    RequestFault { api: steps::api(api), node: Target::EventNode, nth: 1 }
}

impl Draw<'_> {
    /// Draws each episode that fits the application. Their number does not depend on the seed.
    pub(crate) fn episodes(&mut self) -> Vec<Episode> {
        let subject = self.subject;
        let all = EPISODES.iter().chain(if subject.is_simulated { &OF_GUESTS[..] } else { &[] });
        all.filter(|kind| subject.may_restart || !kind.needs_restart).filter_map(|kind| (kind.draw)(self)).collect()
    }

    fn lose(&mut self, loss: fn(RequestFault) -> Action, apis: &[ApiKey]) -> Option<Episode> {
        let (api, nth) = self.request(apis)?;
        Some(vec![Request(api, nth).step(loss(this_request(api)))])
    }

    fn refuse(&mut self, apis: &[ApiKey], kind: Refusal) -> Option<Episode> {
        let is_fatal = matches!(kind, Refusal::Fatal | Refusal::Unexpected);
        let after_effect = kind == Refusal::AfterEffect;
        let mut pairs = Vec::new();
        for api in apis.iter().filter(|api| self.subject.uses(**api)) {
            let Some(row) = API_ERRORS.iter().find(|row| row.api == api.name()) else { continue };
            if kind == Refusal::Unexpected {
                // Writes get this error in another episode.
                pairs.extend((*api != Produce).then_some((*api, UnknownServerError)));
                continue;
            }
            // A producer without a transactional id has no coordinator that could move.
            let in_doubt = if *api == InitProducerId && !self.subject.uses(EndTxn) { &[] } else { row.in_doubt };
            let errors = in_doubt.iter().chain(if after_effect { &[] } else { row.without_effect });
            let errors = errors.filter(|error| self.subject.can_get(*api, **error));
            // Only the classic protocol stops a whole group for a rebalance.
            let errors = errors.filter(|error| **error != RebalanceInProgress || self.subject.uses(JoinGroup));
            pairs.extend(errors.filter(|error| error.is_retriable() != is_fatal).map(|error| (*api, *error)));
        }

        let (api, error) = self.in_turn(&pairs)?;
        let times = if is_fatal { 1 } else { self.dice.between(1, 4) as u32 };
        let mut refusal = RefuseRequests::new(steps::api(api), error, times);
        refusal.after_effect = after_effect;
        self.before(&[api], Action::RefuseRequests(refusal))
    }

    /// Writes and commits get their fatal errors in episodes of their own.
    fn refuse_other_request(&mut self) -> Option<Episode> {
        self.refuse(&Vec::from_iter(ApiKey::ALL.iter().copied().filter(|api| !WORK.contains(api))), Refusal::Fatal)
    }

    /// An error for each API in one run, because a hunt has fewer runs than Kafka has errors.
    fn refuse_each(&mut self, kind: Refusal) -> Option<Episode> {
        let each = self.subject.apis().into_iter().filter_map(|api| self.refuse(&[api], kind));
        Some(each.flatten().collect::<Episode>()).filter(|steps| !steps.is_empty())
    }

    /// From the first request on, because a race can be anywhere.
    fn slow(&mut self, has_timers: bool, has_stalls: bool) -> Option<Episode> {
        self.moment()?;
        let timer_micros = if has_timers { self.dice.of([50, 1000, 20_000]) } else { 0 };
        let stall_millis = if has_stalls { self.dice.of([2, 20, 100]) } else { 0 };
        let timers = SimDuration::from_nanos(timer_micros * 1000);
        let delays = CommandDelays::new(Some(timers), Some(SimDuration::from_millis(stall_millis)), None);
        Some(vec![steps::at(SimDuration::default(), Action::SlowCommand(delays))])
    }

    /// The pause begins before the transaction has offsets, because pending offsets would hold the successor back.
    fn pause_in_transaction(&mut self) -> Option<Episode> {
        let pause = Action::PauseCommand(command_pause(WITHIN_TRANSACTION));
        match self.request(&[ApiKey::AddOffsetsToTxn]) {
            Some((api, nth)) => Some(vec![Request(api, nth).step(pause)]),
            None => self.after(&WRITES, pause),
        }
    }

    /// The producer's retries fail until it gives up.
    fn outlast_delivery(&mut self) -> Option<Episode> {
        let error =
            if self.subject.can_get(Produce, NotEnoughReplicas) { NotEnoughReplicas } else { NotLeaderOrFollower };
        let (api, nth) = self.request(&WRITES)?;
        let mut refusal = RefuseRequests::new(steps::api(api), error, 1_000_000);
        refusal.lasts = Some(BEYOND_DELIVERY);
        Some(vec![Request(api, nth).step(Action::RefuseRequests(refusal))])
    }

    /// Records wait for longer than a framework's own grace period, which ends before the platform's.
    fn stop_with_unsent_records(&mut self) -> Option<Episode> {
        let (api, nth) = self.request(&WRITES)?;
        let mut restart = command_down(SimDuration::from_secs(80));
        restart.grace = Some(GRACE);
        let actions = [hold_writes(LONG_OUTAGE.into()), Action::RestartCommand(restart)];
        Some(actions.map(|action| Request(api, nth).step(action)).into())
    }

    /// Early, because the application notices it only with its next heartbeat.
    fn rebalance(&mut self) -> Option<Episode> {
        self.request(&[JoinGroup, ConsumerGroupHeartbeat])?;
        // At a commit, the work is done.
        let (api, nth) = self.request(&WRITES).or_else(|| self.request(&WORK)).or_else(|| self.request(&[Fetch]))?;
        Some(vec![Request(api, nth.div_ceil(3)).step(Action::Rebalance(NoArguments {}))])
    }

    fn add_rebalance(&mut self, mut steps: Episode) -> Episode {
        if self.subject.may_restart {
            steps.extend(self.rebalance().unwrap_or_default());
        }
        steps
    }

    fn lose_request_and_pause(&mut self) -> Option<Episode> {
        let lost = self.lose(Action::DropRequest, &WORK).unwrap_or_default();
        Some([lost, self.after(&WORK, Action::PauseCommand(command_pause(SHORT.into())))?].concat())
    }

    /// The work is done, but the commit never arrives. Without its loss, the request would still leave the kernel's buffer.
    fn kill_before_commit(&mut self) -> Option<Episode> {
        let (api, nth) = self.request(&COMMITS)?;
        Some([Action::DropRequest(this_request(api)), kill()].map(|action| Request(api, nth).step(action)).into())
    }

    /// Records wait, and the command dies at the response to a commit.
    fn kill_with_unsent_records(&mut self, is_long: bool) -> Option<Episode> {
        let (api, nth) = self.request(&COMMITS).filter(|_| self.subject.uses(Produce))?;
        // With so few commits, they are automatic ones, which come every five seconds.
        let seconds = if is_long {
            LONG_OUTAGE.as_secs()
        } else if self.subject.profile.requests[&api] <= 3 {
            6
        } else {
            2
        };
        let start = match nth {
            // A producer that lingers sends its records after the commit has left.
            _ if !is_long && self.dice.percent(50) => Request(api, nth),
            1 => Request(Produce, 1),
            _ => Response(api, nth - 1),
        };
        Some(vec![start.step(hold_writes(SimDuration::from_secs(seconds))), Response(api, nth).step(kill())])
    }
}
