//! The verdict on outside clients and their command.

use super::copies::Due;
use super::visit::{Ending, Judged, Seen};
use super::{Exit, Input, Outside, Stop};
use checker::{CheckResult, SimTime};
use reports::text::moment;
use std::time::Duration;

/// The start of the line about a command that was stopped while keys were missing.
pub(crate) const STOPPED: &str = "trial stopped the command";

fn failure(exit: &Exit) -> Option<String> {
    match exit {
        Exit::Code(0) => None,
        Exit::Code(code) => Some(format!("the command failed with exit code {code}")),
        Exit::Signal(signal) => Some(format!("the command was ended by signal {signal}")),
        Exit::NotStarted(why) => Some(format!("the command could not start: {why}")),
    }
}

impl Outside {
    pub(crate) fn judge(&self, seen: &Seen<'_>, cluster_failed: bool) -> Judged {
        let visit = self.visit();
        let time = |at: SimTime| moment(Duration::from_nanos(at.0));
        let mut judged = Judged {
            checks: Vec::new(),
            gaps: visit.gaps.clone(),
            lines: visit.clients().into_iter().collect(),
            entries: seen.replaced_records(),
        };
        let Some(ending) = &visit.ending else { return judged };
        for (at, exit) in &visit.survived {
            judged.lines.extend(failure(exit).map(|what| format!("At {}, {what}, and was started again.", time(*at))));
        }
        let has_command = self.plan.has_command;
        let failed = match ending {
            Ending::Exited(exit) => failure(exit),
            Ending::Stopped(Stop::TimeLimit) if has_command => {
                let goal = if self.plan.copies.is_some() { "caught up" } else { "ended" };
                Some(format!("the command had not {goal} at the time limit, so it was stopped"))
            }
            Ending::Stopped(_) => None,
        };
        let gap = match ending {
            Ending::Stopped(Stop::SizeLimit) => Some(format!(
                "the run was ended at its size limit of {}; raise --max-size",
                crate::file::Bytes(self.plan.max_bytes)
            )),
            Ending::Stopped(Stop::TimeLimit) if !has_command => Some("the run was ended at its time limit".to_owned()),
            Ending::Stopped(Stop::Asked) if has_command && self.plan.copies.is_some() => {
                Some("the run was ended before the command had caught up".to_owned())
            }
            _ if visit.clients.is_empty() && !visit.has_workloads => {
                Some("no outside client sent a request".to_owned())
            }
            _ => None,
        };
        let due = match ending {
            Ending::Stopped(Stop::CaughtUp) => Due::Committed,
            Ending::Exited(_) if failed.is_none() => Due::All,
            Ending::Stopped(Stop::Asked) if gap.is_none() => Due::All,
            _ => Due::None,
        };
        let copies = self.plan.copies.as_ref().filter(|_| seen.ctx.incomplete.is_none());
        let short = copies
            .and_then(|copies| copies.judge((seen, &visit), (due, cluster_failed, self.plan.wall_ms), &mut judged));
        let hint = short.as_ref().and_then(|short| short.hint.clone());
        if let (Some(short), Ending::Stopped(why), true) = (short, ending, has_command) {
            let (when, option) = match why {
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
            let has_connected = visit.inputs.iter().any(|(_, input)| matches!(input, Input::Open(..)));
            let unheard = match has_connected {
                _ if !visit.clients.is_empty() || matches!(ending, Ending::Exited(Exit::NotStarted(_))) => None,
                true => Some("A client connected, but sent no valid request; check its security.protocol".to_owned()),
                false => {
                    Some("No client connected; the command gets the addresses in KAFKA_BOOTSTRAP_SERVERS".to_owned())
                }
            };
            let mut check = CheckResult::new("command");
            check.opportunity(1);
            match failed {
                Some(what) => {
                    let what = [what].into_iter().chain(unheard.or(hint)).collect::<Vec<_>>().join(". ");
                    check.violate("The command ends in time, with exit code 0.", vec![what], Some(visit.exited.0));
                }
                None => judged.lines.extend(unheard.map(|line| line + ".")),
            }
            judged.checks.push(check);
        }
        judged.gaps.extend(gap);
        judged.lines.extend(visit.remarks.iter().cloned());
        judged
    }
}
