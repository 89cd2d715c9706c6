//! What outside clients did, and the checks of their command.

use super::{Exit, Input, Outside, Stop};
use broker_wire::ApiKey;
use checker::{CheckResult, Context, History, SimTime};
use reports::text::{counted, list, moment};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most client ids that a report names.
const NAMED: usize = 6;
/// The most characters of one.
const NAME_LENGTH: usize = 100;

/// Why the clients' part of a run ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    /// The command ended by itself.
    Exited(Exit),
    Stopped(Stop),
}

#[derive(Default)]
pub(crate) struct Visit {
    pub(super) inputs: Vec<(u64, Input)>,
    pub(super) last_tick: u64,
    /// `None` while the clients work.
    pub(crate) ending: Option<Ending>,
    /// When the command last exited.
    pub(super) exited: SimTime,
    /// The failures after which it was started again.
    pub(super) survived: Vec<(SimTime, Exit)>,
    /// The number of requests by client id.
    clients: BTreeMap<Arc<str>, u64>,
    pub(crate) requests: BTreeMap<ApiKey, u64>,
    /// Sentences for the report.
    pub(crate) remarks: Vec<String>,
    /// Why the run cannot pass.
    pub(crate) gaps: Vec<String>,
    /// The scenario has clients of its own, so the run needs none from outside.
    pub(super) has_workloads: bool,
}

impl Visit {
    /// Counts a request, and returns the name of its client.
    pub(super) fn count(&mut self, client_id: Option<&str>, api: ApiKey) -> Arc<str> {
        *self.requests.entry(api).or_default() += 1;
        let name = client_id.filter(|id| !id.is_empty()).unwrap_or("a client without an id");
        let name = &name[..name.floor_char_boundary(NAME_LENGTH)];
        let name = self.clients.get_key_value(name).map_or_else(|| name.into(), |(known, _)| known.clone());
        *self.clients.entry(name.clone()).or_default() += 1;
        name
    }

    fn clients(&self) -> Option<String> {
        let named =
            self.clients.iter().take(NAMED).map(|(name, count)| format!("{name} ({})", counted(*count, "request")));
        let more = (self.clients.len() > NAMED).then(|| format!("{} more", self.clients.len() - NAMED));
        let names: Vec<String> = named.chain(more).collect();
        (!names.is_empty()).then(|| format!("Outside clients: {}.", list(&names)))
    }
}

fn failure(exit: &Exit) -> Option<String> {
    match exit {
        Exit::Code(0) => None,
        Exit::Code(code) => Some(format!("the command failed with exit code {code}")),
        Exit::Signal(signal) => Some(format!("the command was ended by signal {signal}")),
        Exit::NotStarted(why) => Some(format!("the command could not start: {why}")),
    }
}

/// The part of a verdict that is about the application.
pub(crate) struct Judged {
    pub(crate) checks: Vec<CheckResult>,
    /// Why the run cannot pass.
    pub(crate) gaps: Vec<String>,
    /// Sentences for the report.
    pub(crate) lines: Vec<String>,
}

impl Outside {
    pub(crate) fn judge(&self, history: &History, ctx: &Context, cluster_failed: bool) -> Judged {
        let visit = self.visit();
        let time = |at: SimTime| moment(Duration::from_nanos(at.0));
        let mut judged =
            Judged { checks: Vec::new(), gaps: visit.gaps.clone(), lines: visit.clients().into_iter().collect() };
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
        if has_command {
            let mut check = CheckResult::new("command");
            check.opportunity(1);
            if let Some(what) = failed.clone() {
                check.violate("The command ends in time, with exit code 0.", vec![what], Some(visit.exited.0));
            }
            judged.checks.push(check);
        }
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
        if let Some(copies) = self.plan.copies.as_ref().filter(|_| ctx.incomplete.is_none()) {
            let is_finished = failed.is_none() && (gap.is_none() || matches!(ending, Ending::Exited(_)));
            let (checks, line) = copies.check(history, ctx, is_finished, cluster_failed);
            judged.checks.extend(checks);
            judged.lines.push(line);
        }
        judged.gaps.extend(gap);
        judged.lines.extend(visit.remarks.iter().cloned());
        judged
    }
}
