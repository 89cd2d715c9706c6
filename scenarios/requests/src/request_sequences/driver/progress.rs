//! Sends the requests of a sequence, and compares each result with the model.

use super::super::model::{Model, Timing};
use super::super::operations::{Drawn, Event, Operation};
use super::super::steps::{Reply, Snapshot, Step, describe};
use super::SETTLING;
use super::session::{Sent, Session};
use crate::client::Unknown;
use broker_types::{MonoTime, NodeId};
use futures_util::future::join;
use std::time::Duration;

/// Why a sequence ends early.
pub(super) enum Stop {
    Unknown,
    Differs(String),
}

impl From<Unknown> for Stop {
    fn from(_: Unknown) -> Self {
        Stop::Unknown
    }
}

/// The part of a sequence that has run.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) operations: usize,
    /// Each request with its result.
    pub(super) requests: Vec<String>,
    /// The broker that got the last request.
    pub(super) broker: Option<NodeId>,
    /// The states that explain all results so far. Overlapping requests can leave more than one.
    pub(super) models: Vec<Model>,
}

impl Progress {
    pub(super) async fn play(
        &mut self,
        session: &mut Session<'_>,
        model: Model,
        sequence: &[Drawn],
        is_over: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), Stop> {
        self.models = vec![model];
        // A request that waits for the next operation, and how much earlier it is sent.
        let mut held: Option<(Step, u16, Duration)> = None;
        for drawn in sequence {
            if is_over() {
                return Err(Stop::Unknown);
            }
            self.operations += 1;
            if let Operation::Event(event) = drawn.operation
                && !session.can_cause(event)
            {
                continue;
            }
            if drawn.operation == Operation::Reconcile {
                if let Some((step, version, _)) = held.take() {
                    self.take(session, &step, version).await?;
                }
                Box::pin(self.reconcile(session, drawn.version)).await?;
            }

            let mut steps = self.plan(&drawn.operation, session.driver.caller.env.wall().0);
            let last = steps.pop();
            for step in steps {
                self.take(session, &step, drawn.version).await?;
            }
            let Some(step) = last else { continue };
            match (held.take(), drawn.overlap) {
                (Some(first), _) if step.can_overlap() => self.take_both(session, first, (step, drawn.version)).await?,
                // The held request is stale after this one.
                (Some(first), _) => {
                    self.take(session, &step, drawn.version).await?;
                    if !matches!(step, Step::Event(_)) {
                        self.take(session, &first.0, first.1).await?;
                    }
                }
                (None, Some(lead)) if step.can_overlap() => held = Some((step, drawn.version, lead)),
                (None, _) => self.take(session, &step, drawn.version).await?,
            }
        }
        match held {
            Some((step, version, _)) => self.take(session, &step, version).await,
            None => Ok(()),
        }
    }

    fn plan(&mut self, operation: &Operation, wall_ms: i64) -> Vec<Step> {
        let Some((planner, others)) = self.models.split_first_mut() else { return Vec::new() };
        let steps = planner.plan(operation, wall_ms);
        others.iter_mut().for_each(|model| model.follow_plans(planner));
        steps
    }

    /// Sends one request or causes one event, and compares the cluster with the models.
    async fn take(&mut self, session: &mut Session<'_>, step: &Step, version: u16) -> Result<(), Stop> {
        let (timing, _) = self.apply(session, step, version).await?;
        let compared = self.compare(session, timing, step.has_late_effect()).await;

        // The wait for the effect of an event ends once an open transaction may time out. A difference that is still
        // there after the timeout is not a late effect, so the sequence must not be abandoned yet.
        let is_cut_short = matches!((step, &compared), (Step::Event(_), Err(Stop::Unknown)))
            && self.models.iter().any(|model| model.may_time_out(session.now()));
        if !is_cut_short || !session.can_cause(Event::Timeouts) {
            return compared;
        }
        let (timing, _) = self.apply(session, &Step::Event(Event::Timeouts), version).await?;
        self.compare(session, timing, true).await
    }

    /// Sends one request or causes one event, and checks only its result.
    pub(super) async fn apply(
        &mut self,
        session: &mut Session<'_>,
        step: &Step,
        version: u16,
    ) -> Result<(Timing, Reply), Stop> {
        let sent = session.now();
        let reply = match step {
            Step::Event(event) => {
                self.requests.push(step.to_string());
                Box::pin(session.cause(*event, &self.models[0].protocols())).await?
            }
            _ => {
                let result = session.send_step(0, step, version).await;
                self.note(step, result, "")?
            }
        };
        let timing = Timing { sent, returned: session.now(), overlaps: false };
        // The timeouts are the purpose of that event, and the model has no open transaction after it.
        let applied = self.models.iter().map(|model| applied(model, &[(step, &reply)], timing)).collect();
        self.keep(session, applied, !matches!(step, Step::Event(_)))?;
        Ok((timing, reply))
    }

    /// Sends two requests on different connections. The cluster may handle them in either order.
    async fn take_both(
        &mut self,
        session: &mut Session<'_>,
        (first, first_version, lead): (Step, u16, Duration),
        (second, second_version): (Step, u16),
    ) -> Result<(), Stop> {
        session.announce_race(&first, &second);
        session.announce_race(&second, &first);
        let sent = session.now();
        let later = async {
            session.driver.caller.env.sleep(lead).await;
            session.send_step(1, &second, second_version).await
        };
        let results = join(session.send_step(0, &first, first_version), later).await;
        let first_reply = self.note(&first, results.0, "")?;
        let second_reply = self.note(&second, results.1, "meanwhile, ")?;

        let timing = Timing { sent, returned: session.now(), overlaps: true };
        let earlier = (&first, &first_reply);
        let other = (&second, &second_reply);
        let orders = self
            .models
            .iter()
            .flat_map(|model| [[earlier, other], [other, earlier]].map(|order| applied(model, &order, timing)));
        self.keep(session, orders.collect(), true)?;
        self.compare(session, timing, first.has_late_effect() || second.has_late_effect()).await
    }

    fn note(&mut self, step: &Step, result: Result<Sent, Unknown>, prefix: &str) -> Result<Reply, Unknown> {
        let sent = result.inspect_err(|unknown| self.requests.push(format!("{prefix}{step}: {unknown}")))?;
        self.requests.push(format!("{prefix}{} v{} {step}: {}", sent.api.name(), sent.version, describe(&sent.reply)));
        self.broker = Some(sent.broker);
        Ok(sent.reply)
    }

    /// Compares the cluster with the models. A late effect is awaited.
    pub(super) async fn compare(
        &mut self,
        session: &mut Session<'_>,
        timing: Timing,
        is_late: bool,
    ) -> Result<(), Stop> {
        let deadline = session.now() + SETTLING;
        let mut pause = Duration::from_millis(5);
        loop {
            let snapshot = Box::pin(session.snapshot(&self.models[0].protocols())).await;
            let timing = Timing { returned: session.now(), ..timing };
            let compared = snapshot.as_ref().map(|snapshot| self.compared(snapshot, timing));
            let is_pending = compared.as_ref().map_or(true, |all| is_late && all.iter().all(Result::is_err));
            if is_pending && session.now() < deadline && self.is_judged(session, session.now()) {
                session.driver.caller.env.sleep(pause).await;
                pause = (pause * 2).min(Duration::from_millis(500));
                continue;
            }
            return match compared {
                // A fault can delay any effect.
                _ if is_pending && !session.driver.controls_cluster => Err(Stop::Unknown),
                Ok(all) => self.keep(session, all, true),
                Err(unknown) => self.keep(
                    session,
                    vec![Err(format!("for {} s, a read has ended with {unknown}", SETTLING.as_secs()))],
                    true,
                ),
            };
        }
    }

    fn compared(&self, snapshot: &Snapshot, timing: Timing) -> Vec<Result<Model, String>> {
        let compare = |mut model: Model| model.compare(snapshot, timing).map(|()| model);
        self.models.iter().cloned().map(compare).collect()
    }

    fn is_judged(&self, session: &Session<'_>, now: MonoTime) -> bool {
        session.is_undisturbed()
            && !self.models.iter().any(|model| model.may_time_out(now) || model.may_lose_transaction())
    }

    /// Keeps the models that agree with the cluster.
    fn keep(
        &mut self,
        session: &Session<'_>,
        results: Vec<Result<Model, String>>,
        needs_no_timeout: bool,
    ) -> Result<(), Stop> {
        if !session.is_undisturbed() || needs_no_timeout && !self.is_judged(session, session.now()) {
            return Err(Stop::Unknown);
        }
        let mut models = Vec::new();
        let mut difference = None;
        for result in results {
            match result {
                Ok(model) if !models.contains(&model) => models.push(model),
                Ok(_) => {}
                Err(why) => difference = difference.or(Some(why)),
            }
        }
        match difference {
            Some(difference) if models.is_empty() => Err(Stop::Differs(difference)),
            _ => {
                self.models = models;
                Ok(())
            }
        }
    }
}

/// The model after these steps.
fn applied(model: &Model, steps: &[(&Step, &Reply)], timing: Timing) -> Result<Model, String> {
    let mut model = model.clone();
    steps.iter().try_for_each(|(step, reply)| model.apply(step, reply, timing))?;
    Ok(model)
}
