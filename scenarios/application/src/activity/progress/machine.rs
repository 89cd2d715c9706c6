//! The state machine that ends the application's part of a run.
//!
//! Silence proves nothing. If the result is incomplete, the faults end, and the application gets time to finish. A simulated
//! application is then started once more. What that start delivers was only stuck, and what it does not read again is lost.

use super::quiet::Quiet;
use super::{Observation, Rules};
use broker_types::MonoTime;
use std::time::Duration;

/// How long an application may stand still after the faults. Checkpoints often come each minute.
const TO_FINISH: Duration = Duration::from_secs(70);
/// How long it may stand still in real time, where the user has to wait.
const TO_FINISH_IN_REAL_TIME: Duration = Duration::from_secs(5);
/// How long it may stand still while its requests or transactions are open. Clients give up after at most five minutes.
const TO_GIVE_UP: Duration = Duration::from_secs(330);
/// The least time after the last start, for work that is not from the input, such as that of an outbox.
const TO_RESUME: Duration = Duration::from_secs(35);
/// The most time without a step after the last start. The session and the transaction of the former process must end first.
const TO_TAKE_OVER: Duration = Duration::from_secs(130);
/// At the time limit, an application counts as slow if its last step is not this old.
const STUCK: Duration = Duration::from_secs(30);

/// Why an application has failed already before its last start. That start only shows whether it can continue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Overdue {
    TimeLimit,
    /// After a fault, the application has left its input unfinished, and has stopped talking to Kafka.
    Silence,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Input {
    Observed(Observation),
    /// A simulated application has used up its `--time-limit`. This input repeats until the run ends.
    PastTimeLimit,
    /// The run ends, for whatever reason, and the processes are about to receive SIGTERM.
    RunEnds,
}

/// The driver executes these in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Output {
    /// Record the application's state before the first signal changes it. The application has stood still for this long.
    RecordStandstill(Duration),
    /// Heal the active faults, and start no more.
    EndFaults,
    /// Send SIGTERM to the processes that use Kafka, and keep them down.
    StopClients { overdue: Option<Overdue> },
    /// Start the stopped processes for the last time.
    StartClients,
    /// The result is final, so the user's check can run, or the run can end. Each observation repeats this while it holds.
    Finish,
    /// End the run, because the application has not finished in time.
    TimeOut,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Working,
    /// Copies are missing, and the faults have ended.
    Finishing {
        since: MonoTime,
    },
    /// The processes have received SIGTERM before their last start.
    Stopping,
    StartedAgain {
        since: MonoTime,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Completion {
    rules: Rules,
    quiet: Quiet,
    stage: Stage,
    overdue: Option<Overdue>,
    has_run_ended: bool,
}

impl Completion {
    pub(crate) fn new(rules: Rules) -> Self {
        Completion { rules, quiet: Quiet::default(), stage: Stage::Working, overdue: None, has_run_ended: false }
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The longest stall that the application has overcome, if a checkpoint or a session timeout cannot explain it.
    pub(crate) fn longest_stall(&self) -> Option<Duration> {
        Some(self.quiet.longest_stall).filter(|stall| *stall > self.rules.at_least(TO_FINISH))
    }

    /// Whether the last start is still available.
    pub(crate) fn can_start_again(&self) -> bool {
        self.rules.is_simulated && !self.has_stopped_clients()
    }

    pub(crate) fn step(&mut self, now: MonoTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Observed(seen) => self.observe(now, seen, out),
            Input::PastTimeLimit => self.pass_time_limit(now, out),
            Input::RunEnds => {
                self.maybe_record_standstill(now, out);
                self.has_run_ended = true;
            }
        }
    }

    fn observe(&mut self, now: MonoTime, seen: Observation, out: &mut Vec<Output>) {
        let is_quiet = self.quiet.observe(now, seen, &self.rules);
        let can_intervene = self.rules.has_command && !self.has_run_ended;
        let is_final = if can_intervene { self.advance(now, seen, is_quiet, out) } else { is_quiet };
        if is_final {
            out.push(if self.overdue.is_some() { Output::TimeOut } else { Output::Finish });
        }
    }

    /// Moves to the next stage if that is due. Returns whether the result is final.
    fn advance(&mut self, now: MonoTime, seen: Observation, is_quiet: bool, out: &mut Vec<Output>) -> bool {
        let is_simulated = self.rules.is_simulated;
        match self.stage {
            Stage::Working | Stage::Finishing { .. } if seen.check_awaits_start => self.stop_clients(now, out),

            Stage::Working if !is_quiet && self.has_fallen_silent(now, seen) => {
                self.overdue = Some(Overdue::Silence);
                self.stop_clients(now, out);
            }
            Stage::Working if !is_quiet => {}
            Stage::Working if !seen.lacks_copies => return true,
            // There is no fault to end, and no last start.
            Stage::Working if !is_simulated && !seen.has_had_faults => return true,
            Stage::Working => {
                out.push(Output::EndFaults);
                self.stage = Stage::Finishing { since: now };
            }

            Stage::Finishing { .. } if is_quiet && !seen.lacks_copies => return true,
            Stage::Finishing { since } if !is_simulated => {
                return is_quiet && now >= self.deadline(since, TO_FINISH_IN_REAL_TIME);
            }
            Stage::Finishing { since } => {
                if now >= self.deadline(since, if is_quiet { TO_FINISH } else { TO_GIVE_UP }) {
                    self.stop_clients(now, out);
                }
            }

            Stage::Stopping if seen.is_stopping => {}
            Stage::Stopping => {
                out.push(Output::StartClients);
                self.stage = Stage::StartedAgain { since: now };
            }

            Stage::StartedAgain { since } => {
                return now >= self.deadline(since, if is_quiet { TO_RESUME } else { TO_TAKE_OVER });
            }
        }
        false
    }

    /// Whether the application has lost its consumer. A consumer that is only slow still fetches, retries or sends
    /// heartbeats, and gets the whole time limit. So does an application that no fault has hit.
    fn has_fallen_silent(&self, now: MonoTime, seen: Observation) -> bool {
        let patience = self.rules.at_least(TO_GIVE_UP) + self.rules.extra_time;
        let is_suspect = self.rules.is_simulated && seen.has_had_faults && seen.is_unfinished();
        is_suspect && now >= self.quiet.silent_since() + patience
    }

    fn pass_time_limit(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let is_stuck = self.quiet.has_begun() && now >= self.quiet.stands_since() + STUCK;
        match self.stage {
            Stage::Working if is_stuck && !self.has_run_ended => {
                self.overdue = Some(Overdue::TimeLimit);
                self.stop_clients(now, out);
            }
            Stage::Working => out.push(Output::TimeOut),
            // These stages end by themselves, unless the cluster never recovers.
            Stage::Finishing { since } | Stage::StartedAgain { since } => {
                if now >= since + self.rules.quiet_time.unwrap_or_default() + 2 * TO_GIVE_UP {
                    out.push(Output::TimeOut);
                }
            }
            Stage::Stopping => {}
        }
    }

    /// The end of a wait in a stage that began at `since`. Each step of the application and each fault restarts the wait.
    fn deadline(&self, since: MonoTime, wait: Duration) -> MonoTime {
        since.max(self.quiet.stands_since()) + self.rules.at_least(wait)
    }

    fn stop_clients(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        self.maybe_record_standstill(now, out);
        out.extend([Output::EndFaults, Output::StopClients { overdue: self.overdue }]);
        self.stage = Stage::Stopping;
    }

    fn has_stopped_clients(&self) -> bool {
        matches!(self.stage, Stage::Stopping | Stage::StartedAgain { .. })
    }

    fn maybe_record_standstill(&self, now: MonoTime, out: &mut Vec<Output>) {
        if !self.has_run_ended && !self.has_stopped_clients() {
            out.push(Output::RecordStandstill(now - self.quiet.stands_since()));
        }
    }
}
