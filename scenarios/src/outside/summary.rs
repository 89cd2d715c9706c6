//! What outside clients did, and the checks of their command.

use super::copies::Due;
use super::{Exit, Input, Outside, Stop};
use crate::recorder::wire::{Details, Payload};
use broker_wire::ApiKey;
use checker::{CheckResult, Context, History, SimTime};
use reports::account::{Entry, Kind};
use reports::text::{counted, list, moment};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most client ids that a report names.
const NAMED: usize = 6;
/// The start of the line about a command that was stopped while keys were missing.
pub(crate) const STOPPED: &str = "trial stopped the command";

/// The most characters of a client id.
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
    /// The first topics that clients asked for.
    pub(super) topics: Vec<String>,
    /// For each record of the input of `--copies`, whether a group has committed it.
    pub(super) committed: Vec<bool>,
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

    pub(super) fn asked_for(&mut self, topic: &str) {
        if self.topics.len() < NAMED && topic.len() <= 249 && self.topics.iter().all(|known| known != topic) {
            self.topics.push(topic.to_owned());
        }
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

/// What the requests and responses of a run have shown.
pub(crate) struct Seen<'a> {
    pub(crate) history: &'a History,
    pub(crate) details: &'a Details,
    pub(crate) ctx: &'a Context,
}

impl Seen<'_> {
    pub(super) fn payload(&self, value: checker::ValueId) -> Option<Payload> {
        let all = &self.details.payloads;
        all.binary_search_by_key(&value, |(value, _)| *value).ok().map(|index| all[index].1)
    }

    fn replaced_records(&self) -> Vec<Entry> {
        let entries = self.details.replaced.iter().map(|(topic, count)| {
            let sentence = format!("The log of {topic} lacks {}.", counted(*count, "acknowledged record"));
            let why = "The client used a sequence number again for other records, so the broker took them for retries.";
            Entry::new(Kind::Lost, Some(topic), *count, sentence).because(why, None)
        });
        entries.collect()
    }
}

/// The part of a verdict that is about the application.
pub(crate) struct Judged {
    pub(crate) checks: Vec<CheckResult>,
    /// Why the run cannot pass.
    pub(crate) gaps: Vec<String>,
    /// Sentences for the report.
    pub(crate) lines: Vec<String>,
    pub(crate) entries: Vec<Entry>,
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
