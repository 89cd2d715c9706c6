//! The verdict on outside clients and their command.

use super::copies::Due;
use super::{Ending, Judged, Seen};
use super::{Exit, Outside, Stop};
use checker::{CheckResult, SimTime};
use reports::text::moment;
use scenarios_runner::cluster::mailbox::instance_name;
use scenarios_runner::run::NOT_REPEATABLE;
use std::time::Duration;

/// The start of the line about a command that was stopped while keys were missing.
pub const STOPPED: &str = "trial stopped the command";

const RESTARTS: &str = "If a supervisor would start it again, allow that with --restarts";

fn failure(who: &str, exit: &Exit) -> Option<String> {
    match exit {
        Exit::Code(0) => None,
        Exit::Code(code) => Some(format!("{who} failed with exit code {code}")),
        Exit::Signal(signal) => Some(format!("{who} was ended by signal {signal}")),
        Exit::NotStarted(why) => Some(format!("{who} could not start: {why}")),
    }
}

impl Outside {
    pub(super) fn verdict(&self, seen: &Seen<'_>, cluster_failed: bool) -> Judged {
        let activity = self.activity();
        let time = |at: SimTime| moment(Duration::from_nanos(at.0));
        let mut judged = Judged {
            checks: Vec::new(),
            gaps: activity.gaps.clone(),
            lines: activity.clients().into_iter().collect(),
            entries: seen.replaced_records(),
        };
        let notices = &activity.notices;
        judged.lines.extend(notices.has_forced_switch.then(|| NOT_REPEATABLE.to_owned()));
        judged.lines.extend(notices.refused.iter().map(|why| format!("A client {why}.")));
        let Some(ending) = &activity.ending else { return judged };
        let who = |index| if self.instances() > 1 { instance_name(index) } else { "the command".to_owned() };
        for (at, instance, exit) in &activity.survived {
            judged.lines.extend(
                failure(&who(*instance), exit).map(|what| format!("At {}, {what}, and was started again.", time(*at))),
            );
        }
        let has_command = self.plan.has_command;
        let failed = match ending {
            Ending::Exited(exit) => failure(&who(activity.instance), exit),
            Ending::Stopped(Stop::TimeLimit) if has_command => {
                let goal = if self.plan.copies.is_some() { "caught up" } else { "ended" };
                Some(format!("the command had not {goal} at the time limit, so it was stopped"))
            }
            Ending::Stopped(_) => None,
        };
        let gap = match ending {
            _ if notices.failure.is_some() => notices.failure.as_ref().map(ToString::to_string),
            Ending::Stopped(Stop::SizeLimit) => Some(format!(
                "the run was ended at its size limit of {}; raise --max-size",
                scenarios_file::Bytes(self.plan.max_bytes)
            )),
            Ending::Stopped(Stop::TimeLimit) if !has_command => Some("the run was ended at its time limit".to_owned()),
            Ending::Stopped(Stop::Asked) if has_command && self.plan.copies.is_some() => {
                Some("the run was ended before the command had caught up".to_owned())
            }
            _ if activity.clients.is_empty() && !activity.has_workloads => {
                let cause = notices.cause().map(|cause| format!("; {cause}")).unwrap_or_default();
                Some(format!("no outside client sent a request{cause}"))
            }
            _ => None,
        };
        let due = match ending {
            _ if notices.failure.is_some() || notices.own_gaps().is_some() => Due::None,
            Ending::Stopped(Stop::CaughtUp) => Due::Committed,
            Ending::Exited(_) if failed.is_none() => Due::All,
            Ending::Stopped(Stop::Asked) if gap.is_none() => Due::All,
            _ => Due::None,
        };
        let copies = self.plan.copies.as_ref().filter(|_| seen.ctx.incomplete.is_none());
        let short = copies
            .and_then(|copies| copies.judge((seen, &activity), (due, cluster_failed, self.plan.wall_ms), &mut judged));
        // A gap of the simulation may have kept the command from working, and then the run shows nothing about it.
        let problem = failed.clone().or_else(|| Some(format!("{} have no copy", short.as_ref()?.missing)));
        let unjudged =
            problem.zip(notices.own_gaps()).map(|(what, why)| format!("{what}, and the simulation may be why: {why}"));
        let (failed, gap) =
            (failed.filter(|_| unjudged.is_none()), unjudged.clone().filter(|_| notices.failure.is_none()).or(gap));
        let hint = short.as_ref().and_then(|short| short.hint.clone());
        if let (Some(short), Ending::Stopped(why), true) = (short, ending, has_command && notices.failure.is_none()) {
            let (when, option) = match why {
                Stop::CaughtUp if short.is_final => ("when it was quiet", ""),
                Stop::CaughtUp => ("when it was quiet", "; --quiet-time waits longer"),
                Stop::TimeLimit => ("at the time limit", "; --time-limit waits longer"),
                Stop::SizeLimit => ("at the size limit", "; --max-size waits longer"),
                Stop::Asked => ("on request", ""),
            };
            judged.lines.push(format!("{STOPPED} {when}, with {} missing{option}.", short.missing));
            let unproven = "the command was stopped while keys were missing whose input it had not committed";
            judged.gaps.extend((due == Due::Committed).then(|| unproven.to_owned()));
        }
        if has_command {
            let unheard = match activity.has_connected {
                _ if notices.failure.is_some() || unjudged.is_some() => None,
                _ if !activity.clients.is_empty() || matches!(ending, Ending::Exited(Exit::NotStarted(_))) => None,
                true => Some("A client connected, but sent no valid request; check its security.protocol".to_owned()),
                false => {
                    Some("No client connected; the command gets the addresses in KAFKA_BOOTSTRAP_SERVERS".to_owned())
                }
            };
            let mut check = CheckResult::new("command");
            check.opportunity(u64::from(notices.failure.is_none() && unjudged.is_none() || failed.is_some()));
            let refused = |what: String| format!("The simulation refused a call of the command: {what}");
            let (cause, others) = (notices.cause().map(refused), notices.others(failed.is_some()).map(refused));
            // That check names the cause itself.
            let lacks_copies =
                judged.checks.iter().any(|check| check.id == "copies-complete" && check.violations_in_all > 0);
            let last = activity.output.last_line(activity.instance);
            let last = last.map(|line| format!("its last output, at {}: {}", moment(line.at), line.text));
            match failed {
                None if unjudged.is_some() || notices.failure.is_some() => {
                    judged.lines.extend(last.map(|line| format!("This is {line}")))
                }
                Some(what) => {
                    // Many correct programs exit after a fatal error, and rely on their platform.
                    let has_worked = !activity.clients.is_empty() && self.plan.copies.is_some() && cause.is_none();
                    let restart = (has_worked && matches!(ending, Ending::Exited(_))).then(|| RESTARTS.to_owned());
                    let what = [what]
                        .into_iter()
                        .chain(cause)
                        .chain(unheard.or(hint).or(restart))
                        .collect::<Vec<_>>()
                        .join(". ");
                    judged.lines.extend(
                        notices
                            .lacks()
                            .filter(|_| activity.clients.is_empty())
                            .map(|what| format!("Before that, {what}.")),
                    );
                    let evidence: Vec<String> = [what].into_iter().chain(last).collect();
                    check.violate("The command ends in time, with exit code 0.", evidence, Some(activity.exited.0));
                }
                None => judged
                    .lines
                    .extend(cause.filter(|_| !lacks_copies).into_iter().chain(unheard).map(|line| line + ".")),
            }
            judged.lines.extend(others.map(|line| line + "."));
            judged.checks.push(check);
        }
        judged.gaps.extend(gap);
        judged.lines.extend(activity.remarks.iter().cloned());
        judged
    }
}
