//! The user's own check: when it runs, and what its result means.

use crate::activity::Outcome;
use crate::{Activity, Goal, Judged, Order, Output};
use checker::CheckResult;
use reports::guests::CHECK_PASSED;
use reports::text::{counted, moment};
use scenarios_runner::cluster::mailbox::BridgeMailbox;
use scenarios_system::Exit;
use sim::SimTime;
use std::time::Duration;

/// The pauses between its tries, in seconds. They add up to a minute.
const PAUSES: [u64; 4] = [2, 6, 16, 36];
/// A run without faults that serves as a reference or a control has only one try, so it waits this long for late
/// results.
const LATE_RESULTS: Duration = Duration::from_secs(60);
const LATE_RESULTS_IN_REAL_TIME: Duration = Duration::from_secs(3);
/// The time that the withheld record of a control run gets to reach its topic.
const WRITE_TIME: Duration = Duration::from_secs(1);
/// One try may take this long.
pub(crate) const CHECK_TIME: Duration = Duration::from_secs(300);
/// This many of its last bytes are kept.
pub(crate) const MAX_CHECK_OUTPUT: usize = 64 << 10;
/// A report shows this many of its last lines, and this many characters of each.
const SHOWN: (usize, usize) = (20, 300);
/// After a pass, it shows fewer.
const SHOWN_AFTER_PASS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The application still works.
    Waiting,
    /// It starts at this time, or later if the cluster has not recovered.
    Due(SimTime),
    Running(SimTime),
    /// All tries have failed. One more follows when the application has been started once more.
    AwaitingStart,
    Over,
}

pub(crate) struct Check {
    /// The index of its process.
    index: usize,
    state: State,
    tries: usize,
    /// Of the first try.
    delay: Duration,
    not_before: SimTime,
    has_one_try: bool,
}

impl Check {
    pub(crate) fn new(index: usize, goal: &Goal, is_simulated: bool) -> Self {
        let is_reference = goal.comparison().is_some_and(|check| check.reads_stores && check.reference.is_none());
        let has_one_try = is_reference || goal.withheld.is_some();
        let delay = if is_simulated { LATE_RESULTS } else { LATE_RESULTS_IN_REAL_TIME };
        Check {
            index,
            state: if goal.has_check_process() { State::Waiting } else { State::Over },
            tries: 0,
            delay: if has_one_try { delay } else { Duration::ZERO },
            not_before: scenarios_runner::history::START + goal.variation.read_at,
            has_one_try,
        }
    }

    pub(crate) fn is_imminent(&self, now: SimTime) -> bool {
        matches!(self.state, State::Due(at) if at <= now + WRITE_TIME)
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.state, State::Running(_))
    }

    pub(crate) fn is_over(&self) -> bool {
        self.state == State::Over
    }

    /// From then on, it has its own limits of time.
    pub(crate) fn has_begun(&self) -> bool {
        self.tries > 0
    }

    pub(crate) fn awaits_start(&self) -> bool {
        self.state == State::AwaitingStart
    }

    /// `is_done`: the application has caught up, or has ended by itself.
    pub(crate) fn advance(
        &mut self,
        (now, is_done): (SimTime, bool),
        mailbox: &mut BridgeMailbox,
        activity: &mut Activity,
        out: &mut Vec<Output>,
    ) {
        match self.state {
            State::Waiting | State::AwaitingStart if is_done => {
                self.state = State::Due(self.not_before.max(now + std::mem::take(&mut self.delay)));
                mailbox.ends_faults = true;
            }
            State::Due(at) if at <= now && (self.has_begun() || mailbox.is_calm && !mailbox.ends_faults) => {
                (self.state, self.tries) = (State::Running(now), self.tries + 1);
                (activity.is_checking, activity.check_output) = (true, Vec::new());
                out.push(Output::Order(self.index, Order::Start));
            }
            State::Running(since) if now >= since + CHECK_TIME => {
                self.cancel(out);
                self.conclude(now, None, activity);
            }
            _ => {}
        }
    }

    /// `can_change`: the application still has a process, so a later try can have another result. `may_restart`: it can be started
    /// once more.
    pub(crate) fn exited(
        &mut self,
        now: SimTime,
        exit: Exit,
        (can_change, may_restart): (bool, bool),
        activity: &mut Activity,
    ) {
        let State::Running(_) = self.state else { return };
        let can_pass_later = can_change && !self.has_one_try && exit != Exit::Code(0) && !exit.is_refusal_of_shell();
        if can_pass_later && let Some(pause) = PAUSES.get(self.tries - 1) {
            self.state = State::Due(now + Duration::from_secs(*pause));
            return;
        }

        self.conclude(now, Some(exit), activity);
        if can_pass_later && may_restart {
            self.state = State::AwaitingStart;
        }
    }

    pub(crate) fn cancel(&mut self, out: &mut Vec<Output>) {
        if let State::Running(_) = std::mem::replace(&mut self.state, State::Over) {
            out.push(Output::Order(self.index, Order::Kill));
        }
    }

    fn conclude(&mut self, now: SimTime, exit: Option<Exit>, activity: &mut Activity) {
        let output =
            scenarios_system::log::printed_output::plain_text(&String::from_utf8_lossy(&activity.check_output))
                .into_owned();
        let lines = output.lines().map(str::trim_end).filter(|line| !line.is_empty()).rev().take(SHOWN.0);
        let mut lines: Vec<String> = lines
            .map(|line| format!("{line:.*}{}", SHOWN.1, if line.chars().count() > SHOWN.1 { "…" } else { "" }))
            .collect();
        lines.reverse();

        self.state = State::Over;
        let slot = if activity.check.is_none() { &mut activity.check } else { &mut activity.last_check };
        *slot = Some(Outcome { exit, tries: self.tries, at: scenarios_runner::history::moment(now), lines });
    }
}

/// `doubt`: why the application may not be at fault.
pub(crate) fn judge(activity: &Activity, doubt: Option<&str>, out: &mut Judged) {
    let mut check = CheckResult::new(reports::OWN_CHECK);
    let unchecked = |why: String| checker::RequirementKind::Application.missing(reports::OWN_CHECK, &why);
    // The last start can also destroy evidence, such as a state in memory.
    let outcome = if activity.is_cured() { &activity.last_check } else { &activity.check };
    let Some(Outcome { exit, tries, at, lines }) = outcome else {
        out.requirements.add(unchecked("the run ended before the check had a result".to_owned()));
        return out.checks.push(check);
    };
    let last = |count| {
        if lines.is_empty() {
            String::new()
        } else {
            format!(": {}", lines[lines.len().saturating_sub(count)..].join(" · "))
        }
    };

    match (exit, activity.processes.notices.own_gaps()) {
        (None, _) => out.requirements.add(unchecked(format!("the check did not end within {CHECK_TIME:?}{}", last(1)))),
        (Some(Exit::Code(0)), _) => {
            check.opportunity(1);
            out.lines.insert(0, format!("{CHECK_PASSED}{}.", last(SHOWN_AFTER_PASS).trim_end_matches('.')));
        }
        (Some(Exit::NotStarted(why)), _) => {
            out.requirements.add(unchecked(format!("the check could not start: {why}")));
        }
        (Some(exit), _) if exit.is_refusal_of_shell() => {
            out.requirements.add(unchecked(format!("the check could not start{}", last(1))));
        }
        (Some(exit), Some(why)) => {
            out.requirements.add(unchecked(format!(
                "the check {}{}. The simulation may be why: {why}",
                exit.phrase(),
                last(1)
            )));
        }
        (Some(exit), None) => {
            let first = format!("the check {}{}", exit.phrase(), last(1));
            check.opportunity(1);
            let mut proof = checker::Proof::from(vec![first]);
            if lines.len() > 1 {
                proof.evidence.extend_from_slice(lines);
            }
            proof.facts.quoted.extend_from_slice(lines);
            check.violate("The application's own check passes.", proof, Some(at.0));

            let times = counted(*tries as u64, "time");
            if let Some(Outcome { exit: Some(_), lines: later, .. }) = &activity.last_check {
                let news = later.last().filter(|line| Some(*line) != lines.last());
                let news = news.map(|line| format!(": {}", line.trim_end_matches('.'))).unwrap_or_default();
                out.lines.push(format!("The check failed {times}, and again after a restart{news}."));
            } else if *tries > 1 {
                let at = moment(Duration::from_nanos(at.0));
                out.lines.push(format!("The check failed {times}, the last time at {at}."));
            }
            out.lines.extend(doubt.map(|doubt| format!("Before the check, {doubt}.")));
        }
    }
    out.checks.push(check);
}
