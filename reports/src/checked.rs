//! `trial check`: judged histories, and their JSON. The schema is `schemas/check.v1.json`.

use crate::json::{allowed, check, finding};
use crate::{CheckLine, groups};
use checker::{CheckResult, CheckedHistory, Requirements};
use serde_json::{Value, json};

/// One history and its judgement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Checked {
    /// Its name on the command line.
    pub history: String,
    /// The judgement, or the error in the history with its line.
    pub judged: Result<CheckedHistory, String>,
}

impl Checked {
    /// The exit code for this history.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        self.judged.as_ref().map_or(14, |judged| requirements(judged).exit_code())
    }
}

fn requirements(judged: &CheckedHistory) -> Requirements {
    let mut all = judged.requirements.clone();
    all.add_stored_verdict(judged.verdict, &judged.reasons);
    all
}

/// Histories as one JSON value.
#[must_use]
pub fn check_json(histories: &[Checked]) -> Value {
    histories.iter().map(one).collect()
}

fn one(checked: &Checked) -> Value {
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
        "requirements": judged.map(requirements).unwrap_or_default(),
        "checks": lines.iter().map(check).collect::<Vec<_>>(),
        "violations": checks.iter().flat_map(|check| &check.violations).map(finding).collect::<Vec<_>>(),
        "allowed": judged.map_or(json!([]), |judged| allowed(&lines, &judged.context)),
    })
}

pub(crate) fn lines(judged: &CheckedHistory) -> Vec<CheckLine> {
    let line =
        |result: &CheckResult| CheckLine { turned_off: judged.turned_off.get(&result.id).cloned(), ..result.into() };
    judged.checks.iter().map(line).collect()
}
