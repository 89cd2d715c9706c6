//! Turns the differences of a run into checks, requirements and sentences.

mod sentences;

use crate::comparison::{Baseline, Difference, Experiment, Guarantee, What};
use crate::outcome::{Attempt, Outcome};
use crate::state::{Destination, Field, Kind, shown};
use checker::RequirementKind::Application;
use checker::{CheckResult, Requirement};
use reports::text::counted;
use reports::{Note, NoteKind, Unverified};
use sentences::{Report, SHOWN, some};
use std::collections::BTreeSet;

pub const RESULTS_COMPLETE: &str = "results-complete";
pub const RESULTS_ONCE: &str = "results-once";
pub const SAME_RESULT: &str = "same-result";
pub const ACCEPTS_REQUESTS: &str = "accepts-requests";

#[derive(Default)]
pub struct Judgement {
    pub checks: Vec<CheckResult>,
    pub requirements: Vec<Requirement>,
    /// Sentences for the report.
    pub lines: Vec<String>,
    pub notes: Vec<Note>,
}

/// Checks that a service works again after the faults. `refused` has the inputs that it should have accepted then.
/// Returns `None` if no request was held back for that.
pub fn judge_recovery(attempts: &[Attempt], refused: &[usize]) -> Option<CheckResult> {
    attempts.iter().find(|attempt| attempt.is_after_faults)?;
    let mut check = CheckResult::new(ACCEPTS_REQUESTS);
    check.opportunity(1);
    let tries = Vec::from_iter(
        attempts.iter().filter(|attempt| attempt.is_after_faults && refused.first() == Some(&attempt.input)),
    );
    if let Some(last) = tries.last() {
        let request = format!("request {} was sent {}", last.input + 1, counted(tries.len() as u64, "time"));
        let sentence = format!("the service accepts no new request after the faults: {request}, and {}", last.result());
        check.violate("After the faults, the service accepts requests again.", vec![sentence], None);
    }
    Some(check)
}

impl Baseline {
    /// `doubt`: why the application may not be at fault.
    pub fn judge(&self, run: &Outcome, experiment: Experiment<'_>, doubt: Option<&str>) -> Judgement {
        let report = Report {
            baseline: self,
            run,
            accepted: self.inputs.accepted(run),
            findings: self.findings(run, experiment),
        };
        let mut judgement = Judgement::default();
        report.add_checks(doubt, &mut judgement);
        report.add_requirements(&mut judgement);
        report.add_notes(&mut judgement);
        judgement
    }
}

impl Report<'_> {
    /// The differences that the filter selects, by destination. The destination with the fewest is the first one on
    /// their way.
    fn select(&self, is_selected: impl Fn(&Difference) -> bool) -> Vec<(&Destination, Vec<&Difference>)> {
        let mut all = Vec::new();
        for (destination, differences) in &self.findings.differences {
            let mut differences = Vec::from_iter(differences.iter().filter(|difference| is_selected(difference)));
            differences.sort_by_key(|difference| match difference.what {
                What::Missing | What::Changed(_) | What::WrongId(..) => 0,
                What::Repeated | What::Reordered | What::Split | What::Added => 1,
            });
            all.extend((!differences.is_empty()).then_some((destination, differences)));
        }
        all.sort_by_key(|(_, differences)| differences.len());
        all
    }

    fn check_of(&self, difference: &Difference) -> &'static str {
        match difference.what {
            What::Missing if !self.baseline.settings.is_same_result => RESULTS_COMPLETE,
            What::Repeated => RESULTS_ONCE,
            What::Missing | What::Changed(_) | What::WrongId(..) | What::Reordered | What::Split | What::Added => {
                SAME_RESULT
            }
        }
    }

    fn add_checks(&self, doubt: Option<&str>, out: &mut Judgement) {
        let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();
        for (id, guarantee) in [
            (
                RESULTS_COMPLETE,
                "Each input has all the results that it has without faults, or none if it was not accepted.",
            ),
            (SAME_RESULT, "Each row and each key ends with the same values as without faults."),
            (RESULTS_ONCE, "No input is applied twice."),
        ] {
            let mut check = CheckResult::new(id);
            check.opportunity(self.accepted.len() as u64);
            let all = self.select(|difference| difference.is_certain && self.check_of(difference) == id);
            if let Some((destination, differences)) = all.first() {
                let first = self.sentence(destination, differences);
                if let Some(why) = &self.findings.doubt {
                    out.requirements.push(Application.missing(id, &format!("{first}, but {why}")));
                } else {
                    let cause = self.redelivery(differences[0]).map(|cause| format!("; {cause}")).unwrap_or_default();
                    let mut evidence = vec![first + &cause + &doubt];
                    evidence.extend(self.details(destination, differences));
                    evidence.extend(
                        all.iter()
                            .skip(1)
                            .take(SHOWN)
                            .map(|(destination, differences)| self.sentence(destination, differences)),
                    );
                    evidence.extend(self.remedy(destination, differences[0]));
                    check.violate(guarantee, evidence, None);
                }
            }
            out.checks.push(check);
        }
        out.checks.extend(judge_recovery(&self.run.attempts, &self.findings.still_refused));

        if self.findings.differences.is_empty()
            && self.findings.diverted.is_empty()
            && self.findings.rules.values().any(|rule| rule.is_result)
        {
            let inputs = counted(self.accepted.len() as u64, "accepted input");
            out.lines.push(format!("{inputs} had the same results as without faults, in {}.", self.destinations()));
            let found = BTreeSet::from_iter(self.findings.arrivals.values().flatten());
            let absent = self.accepted.iter().filter(|input| !found.contains(input)).count();
            if !found.is_empty() && absent > 0 {
                out.lines.push(format!("{} not named in any result, with or without faults.", self.of_all(absent)));
            }
        }
    }

    fn destinations(&self) -> String {
        let names = self
            .findings
            .rules
            .iter()
            .filter(|(_, rule)| rule.is_result)
            .map(|(destination, _)| destination.to_string());
        let mut names = Vec::from_iter(names);
        names.dedup();
        some(names)
    }

    fn add_requirements(&self, out: &mut Judgement) {
        let Baseline { settings, rules, excluded, runs, .. } = self.baseline;
        let has_failed = |destination: &Destination| {
            self.findings.differences[destination].iter().any(|difference| difference.is_certain)
        };
        for (destination, differences) in self
            .select(|difference| !difference.is_certain)
            .into_iter()
            .filter(|(destination, _)| !has_failed(destination))
        {
            let sentence = self.sentence(destination, &differences);
            let reason = format!("This can be a bug, or a harmless effect of retries and restarts: {sentence}.");
            out.requirements.push(Unverified::Retries.of(destination.id(), &reason));
        }
        for (topic, inputs) in &self.findings.diverted {
            out.lines.push(format!(
                "{} diverted to {topic}, which does not get them without faults.",
                self.of_all(inputs.len())
            ));
            let reason = format!("Nothing shows that an input which ends in {topic} is handled, and not lost.");
            out.requirements.push(Unverified::Diverted.of(&topic.name, &reason));
        }
        for (service, why) in runs[0].state.unreadable.iter().chain(&self.run.state.unreadable) {
            let reason =
                format!("The data of {service} is not checked, because {why}; the key `dump` or --check can read it.");
            out.requirements.push(Unverified::Store.of(service, &reason));
        }
        let is_constant = |dump: &&Destination| {
            dump.kind == Kind::Dump && !excluded.contains(dump) && !rules.get(dump).is_some_and(|rule| rule.is_result)
        };
        for Destination { service, .. } in runs[0].state.rows.keys().filter(is_constant) {
            let reason =
                format!("The input does not change what the dump of {service} prints, so its data is not checked.");
            out.requirements.push(Unverified::Store.of(service, &reason));
        }

        for (destination, rule) in rules {
            let id = destination.id();
            if !rule.is_result {
                continue;
            }
            for name in rule.opaque.iter().filter_map(Field::name) {
                let reason = format!(
                    "In {destination}, {name} is binary and differs between runs without faults, so only \
                     the identifiers in it are checked."
                );
                out.requirements.push(Unverified::Field.of(format!("{id}:{}", broker_types::OneLine(name)), &reason));
            }
            let is_uncounted = !rule.all.has_counts && !settings.is_same_result;
            if let Some(why) = rule.doubt {
                let reason =
                    format!("The results in {destination} cannot be compared, because {why}; --check can test them.");
                out.requirements.push(Unverified::Destination.of(&id, &reason));
            } else if is_uncounted && settings.guarantee == Some(Guarantee::ExactlyOnce) {
                let why = format!("without faults, the number of rows in {destination} already varies");
                out.requirements.push(Application.missing(RESULTS_ONCE, &why));
            } else if is_uncounted && settings.guarantee.is_none() && !destination.kind.is_append_only() {
                let reason = format!(
                    "Repeats in {destination} are not checked, because its number of rows varies without faults."
                );
                out.requirements.push(Unverified::Retries.of(&id, &reason));
            }
            // The report of a pass names each waiver that has had an effect.
            out.requirements.extend(
                settings
                    .waived_fields(destination)
                    .into_iter()
                    .map(|name| Unverified::Field.of(format!("{id}:{name}"), "")),
            );
        }
        let others =
            self.run.state.rows.keys().filter(|destination| settings.waives(Unverified::Retries, &destination.id()));
        out.requirements.extend(others.map(|destination| Unverified::Retries.of(destination.id(), "")));
        for destination in excluded {
            let is_of_store = settings.waives(Unverified::Store, &destination.service);
            out.requirements.push(if is_of_store {
                Unverified::Store.of(&destination.service, "")
            } else {
                Unverified::Destination.of(destination.id(), "")
            });
        }
    }

    fn add_notes(&self, out: &mut Judgement) {
        out.notes.push(NoteKind::Detail.note(format!("The input changes {}.", self.destinations())));

        let mut volatile = Vec::new();
        for (destination, rule) in self.findings.rules.iter().filter(|(_, rule)| rule.is_result) {
            let waived = self.baseline.settings.waived_fields(destination);
            let fields = rule.last.as_ref().map_or(&rule.all.volatile, |last| &last.volatile);
            let names = Vec::from_iter(
                fields.iter().filter(|field| !waived.iter().any(|name| field.is_in(name))).filter_map(Field::name),
            );
            volatile.extend(
                (!names.is_empty())
                    .then(|| format!("{} in {destination}", some(names.iter().map(|name| shown(name.as_bytes()))))),
            );
        }
        if !volatile.is_empty() {
            let text = format!(
                "These fields vary without faults, or only number rows, and are not compared: {}.",
                volatile.join("; ")
            );
            out.notes.push(NoteKind::Remark.note(text));
        }
        let others = &self.baseline.runs[0].state.no_results;
        if !others.is_empty() {
            out.notes.push(NoteKind::Remark.note(format!(
                "Logs, telemetry and keys that expire within an hour are not compared: {}.",
                some(others)
            )));
        }
    }
}
