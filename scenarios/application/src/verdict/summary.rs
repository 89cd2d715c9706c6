//! The verdict on outside clients and their command.

use super::copies::{Due, Shortfall};
use super::requirements::COPIES_COMPLETE;
use super::{RESULT, outcome, user_check};
use crate::{Activity, Comparison, Ending, Judged, Seen};
use crate::{ExternalClients, Stop};
use checker::RequirementKind::Application;
use checker::{CheckResult, Reason, Requirement};
use reports::impact::Kind;
use reports::text::{counted, moment};
use scenarios_results::{Outcome, RESULTS_COMPLETE, judge_recovery};
use scenarios_runner::phases::NOT_REPEATABLE;
use scenarios_system::Exit;
use std::sync::Arc;
use std::time::Duration;

const NOT_CHECKED: &str = "the result of the application was not checked; add --check";
const RESTARTS: &str = "If a supervisor would start it again, allow that with --restarts";
const UNPROVEN: &str = "the command was stopped while keys were missing whose input it had not committed";

/// Why the application may not be at fault. A record that was lost or rewritten can make a correct one skip or repeat its input.
fn doubt(seen: &Seen<'_>, cluster_failed: bool) -> Option<&'static str> {
    let has_lost = seen
        .ctx
        .ledger
        .iter()
        .flatten()
        .any(|entry| matches!(entry.reason, Reason::UncleanElection | Reason::LossBeyondBudget));
    match (cluster_failed, has_lost) {
        (true, _) => Some("the cluster failed a check of its own, and that may be why"),
        (_, true) => Some("the cluster lost committed records to these faults, and that may be why"),
        _ => None,
    }
}

impl ExternalClients {
    pub(crate) fn verdict(&self, seen: &Seen<'_>, cluster_failed: bool) -> Judged {
        let goal = &self.plan.goal;
        let mut judged = self.run_checks(seen, cluster_failed);
        let unfinished = match judged.gaps.last() {
            Some(gap) => gap.clone(),
            None if seen.ctx.incomplete.is_some() => {
                "the run ended before the application's result was read".to_owned()
            }
            None => "the application did not finish its work".to_owned(),
        };
        goal.settle(self.plan.has_command, &unfinished, &mut judged);
        judged.gaps.splice(..0, self.activity().gaps.clone());

        let has_input = goal.has_input() || self.is_system();
        let has_assertions = judged.checks.iter().any(|check| check.id == "assertions");
        let advice = match () {
            () if let Some(Err(why)) = goal.comparison().and_then(Comparison::baseline) => {
                Some(format!("{NOT_CHECKED} or --copies, because {why}"))
            }
            () if goal.judges_result() => None,
            () if has_input => Some(NOT_CHECKED.to_owned()),
            () if self.plan.has_command && !has_assertions => {
                Some("only the exit code of the application was checked; add --copies or --check".to_owned())
            }
            () => None,
        };
        // An exit code does not show what became of the input that `trial` has written.
        let is_blind = goal.has_input() && !has_assertions || goal.needs_unchanged_input();
        judged.requirements.extend(advice.map(|reason| Application.missing(RESULT, &reason).required_if(is_blind)));

        // Only the comparison of input and output counts the records that an application drops or repeats.
        let is_counted = |listed: &Requirement| listed.name == COPIES_COMPLETE && listed.gap().is_none();
        if has_input && !judged.requirements.iter().any(is_counted) {
            judged.uncounted = vec![Kind::Lost, Kind::WrittenTwice];
        }
        judged
    }

    fn run_checks(&self, seen: &Seen<'_>, cluster_failed: bool) -> Judged {
        let (mut activity, goal, doubt) = (self.activity(), &self.plan.goal, doubt(seen, cluster_failed));
        let mut judged =
            Judged { lines: self.opening(&activity), entries: seen.replaced_records(), ..Judged::default() };
        activity.processes.assertions.judge(&|index| self.who(index), &mut judged);
        let Some(ending) = &activity.ending.clone() else { return judged };

        // How the run has ended decides how much of the result is due.
        let failed = self.failure(&activity, ending);
        let gap = self.gap(&activity, ending);
        let notices = &activity.processes.notices;
        let due = match ending {
            _ if notices.failure.is_some() || activity.unfed > 0 => Due::None,
            Ending::Stopped(Stop::CaughtUp) => Due::Committed,
            Ending::Stopped(Stop::TimeLimit) if activity.last_start.is_some() => Due::Committed,
            Ending::Exited(_) if failed.is_none() => Due::All,
            Ending::Stopped(Stop::Asked) if gap.is_none() => Due::All,
            _ => Due::None,
        };
        let (is_readable, due_copies) =
            (seen.ctx.incomplete.is_none(), if notices.own_gaps().is_some() { Due::None } else { due });
        let copies = if is_readable { goal.copies().zip(goal.feed()) } else { None };
        let short = copies.and_then(|(copies, feed)| {
            copies.judge(feed, (seen, &activity), (due_copies, doubt, self.plan.wall_ms), &mut judged)
        });
        if let (Some(short), Ending::Stopped(why), true) =
            (&short, ending, self.plan.has_command && notices.failure.is_none() && activity.last_start.is_none())
        {
            stopped_short(short, *why, &mut judged);
            if due_copies == Due::Committed && short.can_come {
                judged.gaps.push(UNPROVEN.to_owned());
            }
        }
        let failed = match &activity.last_start {
            Some(start) if due == Due::Committed => {
                self.hang(&activity, start, short.as_ref()).or(failed.filter(|_| short.is_none()))
            }
            _ => failed,
        };

        let without_copy = short.as_ref().map(|short| short.missing.clone());

        // A gap of the simulation may have kept the command from working, and then the run shows nothing about it.
        let problem = failed.clone().or_else(|| Some(format!("{} have no copy", short.as_ref()?.missing)));
        let unjudged =
            problem.zip(notices.own_gaps()).map(|(what, why)| format!("{what}, and the simulation may be why: {why}"));
        if self.plan.has_command {
            let has_read_nothing = goal.copies().is_none() && !activity.backlog.has_begun() && !ending.is_failure();
            let unread = if has_read_nothing { goal.feed() } else { None };
            let hint = short.and_then(|short| short.hint).or_else(|| unread?.hint(goal.outputs(), seen, &activity));
            self.judge_command(
                &activity,
                (failed.filter(|_| unjudged.is_none()), hint),
                unjudged.is_some(),
                &mut judged,
            );
        }
        judged.gaps.extend(unjudged.filter(|_| notices.failure.is_none()).or(gap));
        if let Some(missing) = without_copy {
            // The check of the copies passes if none of the missing ones was due yet.
            let reason = judged.gaps.last().cloned().unwrap_or(format!("the run ended while {missing} had no copy"));
            judged.requirements.add(Application.missing(COPIES_COMPLETE, &reason));
        }

        if let Some(comparison) = goal.comparison().filter(|_check| due != Due::None && is_readable) {
            let outcome = outcome::at_end(self, seen, &activity).map(Arc::new);
            compare(comparison, &outcome, &activity, doubt, &mut judged);
            activity.outcome = Some(outcome);
        }
        if goal.has_user_check {
            // Without a run to compare with, only these statuses show that a service does not work.
            let requests = Outcome { attempts: activity.attempts.clone(), ..Outcome::default() };
            let refused = requests.refused_after_faults().into_iter().filter(|attempt| attempt.is_unavailable());
            judged
                .checks
                .extend(judge_recovery(&activity.attempts, &Vec::from_iter(refused.map(|attempt| attempt.input))));
            // The user's check decides what the number of copies cannot.
            judged.requirements = judged.requirements.into_iter().filter(|listed| listed.name != RESULT).collect();
            user_check::judge(&activity, doubt, &mut judged);
        }
        judged.notes.extend(activity.first_offsets.notes());
        judged.gaps.extend(activity.first_offsets.gap());
        activity.old_versions.report(self.application.is_some(), &mut judged);
        self.diagnose(seen, &activity, &mut judged);
        judged.lines.extend(activity.remarks.iter().cloned());
        judged
    }

    pub(crate) fn who(&self, index: usize) -> String {
        let instances = self.application.as_ref().map_or(1, |application| application.options.instances as usize);
        match self.members().get(index) {
            _ if index >= instances => "the check".to_owned(),
            Some(member) if member.service.is_some() => format!("the service {}", member.name),
            Some(member) if instances > 1 => member.name.clone(),
            _ => "the command".to_owned(),
        }
    }

    /// The sentences about what happened while the clients worked.
    fn opening(&self, activity: &Activity) -> Vec<String> {
        let mut lines = Vec::from_iter(activity.clients());
        lines.extend(activity.processes.notices.has_forced_switch.then(|| NOT_REPEATABLE.to_owned()));
        lines.extend(activity.processes.notices.refused.iter().map(|why| format!("A client {why}.")));

        if let Some(((at, instance, exit), later)) = activity.survived.split_first() {
            let at = moment(Duration::from_nanos(at.0));
            let more = match later.len() {
                0 => String::new(),
                count => format!("; {} followed", counted(count as u64, "more restart")),
            };
            lines.push(format!("At {at}, {} {} and was restarted{more}.", self.who(*instance), exit.phrase()));
        }
        lines
    }

    /// Whether a command has exited with an error before its first request.
    pub(crate) fn has_failed_at_start(&self, activity: &Activity) -> bool {
        let has_failed = matches!(&activity.ending, Some(ending @ Ending::Exited(_)) if ending.is_failure());
        has_failed && activity.clients.is_empty() && !self.is_system()
    }

    /// How the command has failed.
    fn failure(&self, activity: &Activity, ending: &Ending) -> Option<String> {
        match ending {
            _ if self.is_system() && activity.processes.notices.failure.is_some() => None,
            Ending::Exited(exit) if ending.is_failure() => {
                Some(format!("{} {}", self.who(activity.instance), exit.phrase()))
            }
            Ending::Stopped(Stop::TimeLimit) if activity.backlog.awaits_input() => None,
            Ending::Stopped(Stop::TimeLimit) if self.plan.has_command && activity.unfed == 0 => {
                let who = if self.is_system() { "system" } else { "command" };
                let goal = if self.plan.goal.has_input() { "caught up" } else { "ended" };
                Some(format!("the {who} had not {goal} at the time limit, so it was stopped"))
            }
            _ => None,
        }
    }

    /// Why the run cannot pass, whatever its checks find.
    fn gap(&self, activity: &Activity, ending: &Ending) -> Option<String> {
        let notices = &activity.processes.notices;
        let goal = &self.plan.goal;
        let has_command = self.plan.has_command;
        let of_input = |count: usize| format!("{} of the input", counted(count as u64, "record"));
        Some(match ending {
            _ if let Some(failure) = &notices.failure => failure.to_string(),
            Ending::Stopped(Stop::SizeLimit) => format!(
                "the run was ended at its size limit of {}; raise --max-size",
                scenarios_file::Bytes(self.plan.max_bytes)
            ),
            Ending::Stopped(Stop::TimeLimit) if !has_command => "the run was ended at its time limit".to_owned(),
            Ending::Stopped(Stop::Asked) if has_command && (goal.has_input() || self.is_system()) => {
                "the run was ended before the command had caught up".to_owned()
            }
            _ if activity.clients.is_empty()
                && !activity.has_workloads
                && !((self.is_system() || goal.requests().is_some()) && goal.has_check_process()) =>
            {
                let cause = notices.cause().map(|cause| format!("; {cause}")).unwrap_or_default();
                format!("no external client sent a request{cause}")
            }
            _ if activity.unfed > 0 => format!("the run ended before --rate had written {}", of_input(activity.unfed)),
            _ if activity.backlog.awaits_input() => "the input stayed empty".to_owned(),
            _ if activity.backlog.unread() > 0 && goal.copies().is_none() && has_command => {
                // In a shaped input, offsets do not count records.
                let is_counted = activity.padding.is_empty();
                let unread = if is_counted { of_input(activity.backlog.unread()) } else { "all its input".to_owned() };
                format!("the application ended without reading {unread}")
            }
            _ => return None,
        })
    }

    /// Adds the check `command`. `is_excused`: a gap of the simulation may have kept it from working.
    fn judge_command(
        &self,
        activity: &Activity,
        (failed, hint): (Option<String>, Option<String>),
        is_excused: bool,
        judged: &mut Judged,
    ) {
        let notices = &activity.processes.notices;
        let has_exited = matches!(activity.ending, Some(Ending::Exited(_)));
        let is_unjudged = is_excused || notices.failure.is_some();
        let unheard = match (&activity.ending, activity.has_connected) {
            _ if is_unjudged || !activity.clients.is_empty() || self.is_system() && has_exited => None,
            (Some(Ending::Exited(Exit::NotStarted(_))), _) => None,
            _ if activity.old_versions.may_block() => None,
            (_, true) => Some("A client connected, but sent no valid request; check its security.protocol".to_owned()),
            (_, false) if self.is_system() => Some("No service connected to Kafka".to_owned()),
            (_, false) => {
                Some("No client connected; the command gets the addresses in KAFKA_BOOTSTRAP_SERVERS".to_owned())
            }
        };
        let refused = |what: String| format!("The simulation refused a call of the command: {what}");
        let (cause, others) = (notices.cause().map(refused), notices.others(failed.is_some()).map(refused));
        let instance = notices.failed_instance.or((has_exited || !self.is_system()).then_some(activity.instance));
        let last = instance.and_then(|index| activity.processes.output.last_line(index));
        // What a command prints after our own restart says nothing about its earlier hang.
        let restart = if has_exited || is_unjudged { None } else { activity.last_start.as_ref() };
        let last = last.filter(|line| restart.is_none_or(|restart| line.at < restart.at));
        let mut quoted = Vec::from_iter(last.as_ref().map(|line| line.text.clone()));

        // Summaries have only the first line of the evidence.
        let has_failed_at_start = self.has_failed_at_start(activity);
        let output =
            if has_failed_at_start { activity.processes.output.text(activity.instance) } else { String::new() };
        let (error_line, own_error) = scenarios_system::log::error_lines::at_start(&output).unzip();
        quoted.extend(error_line.map(str::to_owned));
        let last = last.filter(|line| Some(line.text.trim()) != error_line);
        let last = last.map(|line| format!("its last output, at {}: {}", moment(line.at), line.text));

        let mut check = CheckResult::new("command");
        check.opportunity(u64::from(!is_unjudged || failed.is_some()));
        match failed {
            None if is_unjudged => judged.lines.extend(last.map(|line| format!("This is {line}"))),
            None => {
                // That check names the cause itself.
                let lacks_copies =
                    judged.checks.iter().any(|check| check.id == "copies-complete" && check.violations_in_all > 0);
                judged.lines.extend(cause.filter(|_| !lacks_copies).into_iter().chain(unheard).map(|line| line + "."));
            }
            Some(what) => {
                // Many correct programs exit after a fatal error, and rely on their platform.
                let has_worked = !activity.clients.is_empty() && self.plan.goal.has_input() && cause.is_none();
                let restart = (has_worked && has_exited && !self.is_system() && !activity.old_versions.may_block())
                    .then(|| RESTARTS.to_owned());
                let advice = unheard.or(hint).or(restart);
                let what = [Some(what), own_error, cause, advice].into_iter().flatten().collect::<Vec<_>>().join(". ");
                if activity.clients.is_empty() {
                    let lacks = notices.lacks(&activity.processes.output.text(activity.instance));
                    judged.lines.extend(lacks.map(|what| format!("Before the command failed, {what}.")));
                }
                let mut proof = checker::Proof::from([what].into_iter().chain(last).collect::<Vec<_>>());
                proof.facts.quoted.extend(quoted);
                check.violate("The command ends in time, with exit code 0.", proof, Some(activity.exited.0));
            }
        }
        judged.lines.extend(others.map(|line| line + "."));
        judged.checks.push(check);
    }
}

/// Compares a run with those without faults, unless it is one of them.
fn compare(
    comparison: &Comparison,
    outcome: &Result<Arc<Outcome>, String>,
    activity: &Activity,
    doubt: Option<&str>,
    judged: &mut Judged,
) {
    let Some(Ok((baseline, experiment))) = comparison.baseline() else { return };
    let mut judgement = match outcome {
        Ok(outcome) => baseline.judge(outcome, &**experiment, doubt),
        Err(why) => return judged.requirements.add(Application.missing(RESULTS_COMPLETE, why)),
    };
    if let Some(gap) = activity.processes.notices.own_gaps()
        && judgement.checks.iter().any(|check| check.violations_in_all > 0)
    {
        let why = format!("the results differ from those without faults, and the simulation may be why: {gap}");
        return judged.requirements.add(Application.missing(RESULTS_COMPLETE, &why));
    }
    judged.checks.append(&mut judgement.checks);
    judged.requirements.extend(judgement.requirements);
    judged.lines.append(&mut judgement.lines);
    judged.notes.append(&mut judgement.notes);
}

/// Reports that the command was stopped while copies were missing.
fn stopped_short(short: &Shortfall, why: Stop, judged: &mut Judged) {
    let (when, option) = match why {
        Stop::CaughtUp if short.is_final => ("when it was quiet", ""),
        Stop::CaughtUp => ("when it was quiet", "; --quiet-time waits longer"),
        Stop::TimeLimit => ("at the time limit", "; --time-limit waits longer"),
        Stop::SizeLimit => ("at the size limit", "; --max-size waits longer"),
        Stop::Asked => ("on request", ""),
    };
    let line = format!("trial stopped the command {when}, with {} missing{option}.", short.missing);
    judged.lines.push(line.clone());
    judged.caveats.push(line);
}
