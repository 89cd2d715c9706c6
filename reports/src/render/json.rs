//! `trial run --format json`. The schema is `schemas/run.v1.json`. Times are milliseconds of simulated time.

use crate::analysis::CheckLine;
use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::impact::figures::outages;
use crate::analysis::impact::groups;
use crate::analysis::timeline;
use crate::analysis::timeline::SHORT_TIMELINE;
use crate::analysis::verdict::allowed::{Harm, allowances};
use crate::analysis::verdict::answer;
use crate::analysis::verdict::checked::{Checked, lines, requirements};
use crate::analysis::verdict::notes::notes_json;
use crate::model::changes::Changes;
use crate::model::guests::Guests;
use crate::model::kafka::Kafka;
use crate::render::origin::RunOrigin;
use broker_types::NodeId;
use checker::{Context, Reason, Violation};
use serde_json::{Value, json};
use std::time::Duration;

/// The version of the JSON of a run.
pub const SCHEMA: &str = "kafka-trial/run/v1";

/// One run as JSON.
#[must_use]
pub fn run_json(report: &RunReport) -> Value {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let run = &report.run;
    let lag = run.clients.lag.as_ref();
    let mut json = json!({
        "schema": SCHEMA,
        "scenario": report.scenario,
        "verdict": report.verdict,
        "expected": report.expected,
        "reasons": report.reasons,
        "requirements": report.requirements(),
        "events": report.events,
        "simulated_ms": report.simulated_ms,
        "marks": report.marks,
        "story": timeline::timeline(report, SHORT_TIMELINE),
        "traffic": timeline::clients(run),
        "realtime_lag_ms": lag.map(|lag| ms(lag.behind)),
        "realtime_lag_partition": lag.map(|lag| run.partition_name(lag.partition)),
        "answer": answer::answer(report),
        "account": report.impact().json(),
        "failure": failure::failure(report),
        "outages": outages::of_run(run).into_iter().map(|(partition, outage)| json!({
            "partition": run.partition_name(partition),
            "from_ms": ms(outage.from),
            "to_ms": ms(outage.to),
        })).collect::<Vec<_>>(),
        "groups": groups::groups_json(&run.clients.groups),
        "application": report.notes.application,
        "assumptions": notes_json(&report.notes.listed),
        "known": report.known,
        "faults": run.faults.iter().map(|fault| json!({
            "kind": fault.kind,
            "target": fault.target,
            "from_ms": ms(fault.from),
            "to_ms": fault.to.map(ms),
            "effects": fault.effects,
            "required": fault.required,
        })).collect::<Vec<_>>(),
        "checks": report.checks.iter().map(check).collect::<Vec<_>>(),
        "violations": report.violations.iter().map(finding).collect::<Vec<_>>(),
        "allowed": allowed(&report.checks, &run.context),
    });
    if !report.notes.slow.is_empty() {
        json["slow"] = json!(report.notes.slow);
    }
    if let Some(guests) = &run.guests {
        json["guests"] = guests.json();
    }
    if let Some(kafka) = &run.kafka {
        json["kafka"] = kafka.json();
    }
    merge(&mut json, json!(RunOrigin::of(report)));
    json
}

/// Adds the fields of `more` to an object, and to the objects within it.
fn merge(json: &mut Value, more: Value) {
    match (json, more) {
        (Value::Object(fields), Value::Object(more)) => {
            for (key, value) in more {
                merge(fields.entry(key).or_insert(Value::Null), value);
            }
        }
        (json, more) => *json = more,
    }
}

pub(crate) fn check(check: &CheckLine) -> Value {
    json!({
        "id": check.id,
        "outcome": check.outcome,
        "opportunities": check.opportunities,
        "allowed": check.allowed.values().sum::<u64>(),
        "allowed_reasons": check.allowed,
        "violations": check.violations,
        "turned_off": check.turned_off,
        "not_judged": check.not_judged,
        "longest_recovery": check.longest_recovery,
    })
}

pub(crate) fn finding(violation: &Violation) -> Value {
    json!({
        "check": violation.check,
        "guarantee": violation.guarantee,
        "subject": violation.subject.as_ref().map(ToString::to_string),
        "evidence": violation.evidence,
        "facts": violation.facts,
        "at_ms": violation.at_ns.map(|ns| ns / 1_000_000),
    })
}

/// The allowed findings by reason.
pub(crate) fn allowed(checks: &[CheckLine], context: &Context) -> Value {
    let all = allowances(checks).into_iter().map(|allowance| {
        let reason = Reason::find(allowance.reason);
        let found = checks.iter().flat_map(|check| &check.allowed_findings);
        let found = found.filter(|one| one.reason == allowance.reason).map(|one| finding(&one.finding));
        json!({
            "reason": allowance.reason,
            "summary": allowance.summary(),
            "harmless": allowance.harm() != Harm::Damage,
            "rule": reason.map(Reason::rule),
            "prevention": reason.and_then(Reason::prevention),
            "losses": allowance.losses(context).iter().map(|entry| json!({
                "at_ms": entry.at.0 / 1_000_000,
                "what": entry.describe(context),
            })).collect::<Vec<_>>(),
            "findings": found.collect::<Vec<_>>(),
        })
    });
    all.collect()
}

/// Histories as one JSON value. The schema is `schemas/check.v1.json`.
#[must_use]
pub fn check_json(histories: &[Checked]) -> Value {
    histories.iter().map(history).collect()
}

fn history(checked: &Checked) -> Value {
    let judged = checked.judged.as_ref().ok();
    let checks = judged.map_or(&[][..], |judged| &judged.checks);
    let lines = judged.map(lines).unwrap_or_default();
    json!({
        "history": checked.history,
        "verdict": judged.map_or_else(|| "invalid".to_owned(), |judged| judged.verdict.to_string()),
        "error": checked.judged.as_ref().err(),
        "model": judged.and_then(|judged| judged.model).map(|model| model.to_string()),
        "operations": judged.map_or(0, |judged| judged.operations),
        "realtime_lag_ms": judged.and_then(|judged| judged.lag).map(|lag| lag.ns() / 1_000_000),
        "groups": groups::groups_json(judged.map_or(&[], |judged| &judged.groups)),
        "reasons": judged.map_or(&[][..], |judged| &judged.reasons),
        "untested": judged.map_or(&[][..], |judged| &judged.context.untested),
        "requirements": judged.map(requirements).unwrap_or_default(),
        "checks": lines.iter().map(check).collect::<Vec<_>>(),
        "violations": checks.iter().flat_map(|check| &check.violations).map(finding).collect::<Vec<_>>(),
        "allowed": judged.map_or(json!([]), |judged| allowed(&lines, &judged.context)),
    })
}

impl Guests {
    fn json(&self) -> Value {
        json!({
            "instances": self.instances,
            "hosts": self.hosts,
            "notices": self.notices,
        })
    }
}

impl Kafka {
    fn json(&self) -> Value {
        let busy = |(at, node, name): &(Duration, NodeId, String)| json!({ "at_ms": at.as_millis() as u64, "node": node, "name": name });
        json!({
            "upgrade_to": self.upgrade_to,
            "busy_threads": Vec::from_iter(self.busy_threads.iter().map(busy)),
            "patched_classes": self.patched_classes,
            "agent": self.missing_probes.is_some(),
            "missing_probes": self.missing_probes,
            "changed_methods": self.changes.as_ref().map(Changes::json),
            "known_bug": self.known_bug,
            "known_violations": self.known_violations,
        })
    }
}

impl Changes {
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "count": self.methods.len(),
            "not_executed": self.not_executed(),
            "not_reached": self.not_reached(),
            "removed_conditions": self.removed.len() / 2,
            "removed_not_reached": self.removed_not_reached(),
        })
    }
}
