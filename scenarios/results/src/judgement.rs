//! Turns the differences of a run into checks, requirements and sentences.

use crate::comparison::{Baseline, Difference, Experiment, Findings, Guarantee, What};
use crate::outcome::{Attempt, Outcome};
use crate::state::{Destination, Field, Row, shown};
use checker::RequirementKind::Application;
use checker::{CheckResult, Requirement};
use reports::text::{counted, list, moment};
use reports::{Note, NoteKind, Unverified};
use std::collections::BTreeSet;

pub const RESULTS_COMPLETE: &str = "results-complete";
pub const RESULTS_ONCE: &str = "results-once";
pub const SAME_RESULT: &str = "same-result";
pub const ACCEPTS_REQUESTS: &str = "accepts-requests";

/// The most inputs, destinations or rows that a sentence names, and the most fields of a row.
const SHOWN: usize = 5;
const SHOWN_FIELDS: usize = 3;

#[derive(Default)]
pub struct Judgement {
    pub checks: Vec<CheckResult>,
    pub requirements: Vec<Requirement>,
    /// Sentences for the report.
    pub lines: Vec<String>,
    pub notes: Vec<Note>,
}

/// At most [`SHOWN`] of the items, as a list.
fn some(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = Vec::from_iter(items.into_iter().map(|item| item.to_string()));
    if names.len() > SHOWN {
        let more = names.drain(SHOWN - 1..).count();
        names.push(format!("{more} more"));
    }
    list(&names)
}

fn cell(name: &str, value: &[u8]) -> String {
    format!("{} = {}", shown(name.as_bytes()), shown(value))
}

/// Checks that a service works again after the faults. Returns `None` if no request was held back for that.
pub fn judge_last_request(attempts: &[Attempt]) -> Option<CheckResult> {
    let tries = Vec::from_iter(attempts.iter().filter(|attempt| attempt.is_after_faults));
    let last = tries.last()?;
    let mut check = CheckResult::new(ACCEPTS_REQUESTS);
    check.opportunity(1);
    if last.is_unavailable() && attempts.iter().any(Attempt::is_accepted) {
        let times = counted(tries.len() as u64, "time");
        let sentence =
            format!("the service accepts no new request after the faults: it was sent {times}, and {}", last.result());
        let since = attempts
            .iter()
            .rfind(|attempt| attempt.is_accepted())
            .map(|attempt| format!("It last accepted a request at {}", moment(attempt.ended_at)));
        check.violate(
            "After the faults, the service accepts requests again.",
            Vec::from_iter([sentence].into_iter().chain(since)),
            None,
        );
    }
    Some(check)
}

/// The findings about one run.
struct Report<'a> {
    baseline: &'a Baseline,
    run: &'a Outcome,
    accepted: BTreeSet<usize>,
    findings: Findings,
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
    /// The differences that the filter selects, by destination. The destination with the fewest is the first one on their way.
    fn select(&self, is_selected: impl Fn(&Difference) -> bool) -> Vec<(&Destination, Vec<&Difference>)> {
        let mut all = Vec::new();
        for (destination, differences) in &self.findings.differences {
            let mut differences = Vec::from_iter(differences.iter().filter(|difference| is_selected(difference)));
            differences.sort_by_key(|difference| match difference.what {
                What::Missing | What::Changed(_) | What::WrongId(..) => 0,
                What::Repeated | What::Reordered | What::Added => 1,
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
            What::Missing | What::Changed(_) | What::WrongId(..) | What::Reordered | What::Added => SAME_RESULT,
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
        if !self.findings.excuses_last_request {
            out.checks.extend(judge_last_request(&self.run.attempts));
        }

        if self.findings.differences.is_empty()
            && self.findings.diverted.is_empty()
            && self.findings.rules.values().any(|rule| rule.is_result)
        {
            let inputs = counted(self.accepted.len() as u64, "accepted input");
            out.lines
                .push(format!("{inputs} reached {}, with the same results as without faults.", self.destinations()));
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

    fn of_all(&self, count: usize) -> String {
        let verb = if count == 1 { "is" } else { "are" };
        format!("{count} of {} {verb}", counted(self.accepted.len() as u64, "accepted input"))
    }

    /// The inputs of the differences that are of the same kind as the first one.
    fn inputs_of(differences: &[&Difference]) -> BTreeSet<usize> {
        let alike = differences.iter().filter(|difference| difference.what == differences[0].what);
        alike.flat_map(|difference| difference.row.inputs()).collect()
    }

    /// The first line about the differences of a destination.
    fn sentence(&self, destination: &Destination, differences: &[&Difference]) -> String {
        let inputs = Report::inputs_of(differences);
        match differences[0].what {
            What::Missing if !inputs.is_empty() => {
                let (accepted, refused): (BTreeSet<_>, BTreeSet<_>) =
                    inputs.iter().partition(|input| self.accepted.contains(input));
                let (subject, inputs) = match refused.len() {
                    _ if !accepted.is_empty() => (self.of_all(accepted.len()), accepted),
                    1 => ("1 request that was not accepted is".to_owned(), refused),
                    count => (format!("{count} requests that were not accepted are"), refused),
                };
                let holders = self
                    .findings
                    .arrivals
                    .iter()
                    .filter(|(other, arrivals)| *other != destination && inputs.is_subset(arrivals));
                let holders = Vec::from_iter(holders.map(|(other, _)| other));
                let found = if holders.is_empty() { String::new() } else { format!("in {}, but ", some(holders)) };
                let is_partial =
                    self.findings.arrivals.get(destination).is_some_and(|arrivals| inputs.is_subset(arrivals));
                let alternatives = &self.baseline.alternatives;
                let place =
                    if alternatives.contains(destination) { some(alternatives) } else { destination.to_string() };
                format!("{subject} {found}{} {place}", if is_partial { "incomplete in" } else { "missing from" })
            }
            What::Repeated if !inputs.is_empty() => {
                format!("{} in {destination} more often than without faults", self.of_all(inputs.len()))
            }
            _ => format!("{destination} differs from a run without faults: {}", self.describe(differences[0])),
        }
    }

    /// A name for a row: its key, or a value that has not changed.
    fn label(&self, Difference { what, row, .. }: &Difference) -> Option<String> {
        let is_unchanged = |field: &Field| !matches!(what, What::Changed(changes) if changes.iter().any(|change| change.field == *field));
        let key = row.fields.get(&Field::Key).map(|key| shown(key));
        let input = row
            .inputs()
            .next()
            .filter(|_input| is_unchanged(&Field::Inputs))
            .map(|input| self.baseline.inputs.name(input));
        let mut values = row.fields.iter().filter(|(field, _)| field.name().is_some() && is_unchanged(field));
        let text =
            values.clone().find(|(_, value)| value.iter().any(u8::is_ascii_alphabetic)).map(|(_, value)| shown(value));
        key.or(input).or(text).or_else(|| {
            values
                .next()
                .map(|(field, value)| format!("the row with {}", cell(field.name().unwrap_or_default(), value)))
        })
    }

    fn describe(&self, difference: &Difference) -> String {
        let content = |row: &Row| {
            let cells = Vec::from_iter(row.named().take(SHOWN_FIELDS).map(|(name, value)| cell(name, value)));
            if cells.is_empty() { String::new() } else { format!(" with {}", list(&cells)) }
        };
        let label = || self.label(difference).unwrap_or_else(|| "a row".to_owned());
        match &difference.what {
            What::Missing => format!("it lacks a row{}", content(&difference.row)),
            What::Added => format!("it has an additional row{}", content(&difference.row)),
            What::Repeated => format!("it repeats a row{}", content(&difference.row)),
            What::WrongId(field, id) => {
                format!("{} has {}, which is not its id", label(), cell(field.name().unwrap_or_default(), id))
            }
            What::Reordered => format!("the results for {} are in another order", label()),
            What::Changed(changes) => {
                let named = Vec::from_iter(changes.iter().filter(|change| change.field.name().is_some()));
                let words = changes.iter().filter(|change| named.is_empty() && change.field != Field::Inputs);
                let parts = named.iter().copied().chain(words).take(SHOWN_FIELDS).map(|change| {
                    let name = if let Field::Word(name, _) = &change.field {
                        name
                    } else {
                        change.field.name().unwrap_or_default()
                    };
                    let found = change
                        .found
                        .as_ref()
                        .map_or(format!("no {}", shown(name.as_bytes())), |value| cell(name, value));
                    format!("{found}, not {}", change.wanted.as_ref().map_or("none".to_owned(), |value| shown(value)))
                });
                let parts = Vec::from_iter(parts);
                if parts.is_empty() {
                    format!("{} has the result of another input", label())
                } else {
                    format!("{} has {}", label(), parts.join(", and "))
                }
            }
        }
    }

    /// The lines that lead from the differences of a destination to their cause.
    fn details(&self, destination: &Destination, differences: &[&Difference]) -> Vec<String> {
        let inputs = Report::inputs_of(differences);
        let mut lines = Vec::new();
        if matches!(differences[0].what, What::Missing | What::Repeated) && !inputs.is_empty() {
            lines.push(format!("Affected: {}", some(inputs.iter().map(|input| self.baseline.inputs.name(*input)))));
        } else {
            lines.extend(
                differences
                    .iter()
                    .skip(1)
                    .take(SHOWN_FIELDS)
                    .map(|difference| format!("In {destination}, {}", self.describe(difference))),
            );
            lines.extend(
                (differences.len() > SHOWN_FIELDS + 1)
                    .then(|| format!("{} in all", counted(differences.len() as u64, "difference"))),
            );
        }

        let mut refused = self.run.attempts.iter().filter(|attempt| !self.accepted.contains(&attempt.input));
        let refused =
            refused.find(|attempt| attempt.sent_at.is_some() && (inputs.is_empty() || inputs.contains(&attempt.input)));
        lines.extend(refused.map(|attempt| {
            format!(
                "{} was not accepted at {}: {}",
                self.baseline.inputs.name(attempt.input),
                moment(attempt.ended_at),
                attempt.result()
            )
        }));
        lines
    }

    /// A sentence about an input of this row that the application got again. A consumer resumes with the first record
    /// that it has not committed, so that record is the likeliest to have been applied before.
    fn redelivery(&self, Difference { what, row, .. }: &Difference) -> Option<String> {
        if matches!(what, What::Missing | What::Reordered) {
            return None;
        }
        let inputs = &self.baseline.inputs;
        let values = BTreeSet::from_iter(
            row.named().map(|(_, value)| value).filter(|value| value.iter().any(u8::is_ascii_alphabetic)),
        );
        let repeated = self.run.receipts.iter().filter(|(input, receipt)| {
            receipt.deliveries.len() > 1 && (row.inputs().next().is_none() || row.inputs().any(|own| own == **input))
        });
        let (input, receipt) = repeated.min_by_key(|(input, receipt)| {
            let shares_value = inputs.rows[**input].named().any(|(_, value)| values.contains(value));
            (!shares_value, !receipt.deliveries[1].is_first)
        })?;
        let times = Vec::from_iter(receipt.deliveries.iter().map(|delivery| moment(delivery.at)));
        let often = if times.len() == 2 { "twice".to_owned() } else { format!("{} times", times.len()) };
        Some(format!("{} was delivered {often}, at {}", inputs.name(*input), some(times)))
    }

    /// The narrowest option that accepts a difference, if the user may want to.
    fn remedy(&self, destination: &Destination, difference: &Difference) -> Option<String> {
        let waiver = match &difference.what {
            What::Missing if difference.row.inputs().next().is_some() => return None,
            What::Repeated => Unverified::Retries.option(destination.id()),
            What::Changed(changes)
                if let [name] = Vec::from_iter(changes.iter().filter_map(|change| change.field.name()))[..] =>
            {
                Unverified::Field.option(format!("{}:{}", destination.id(), broker_types::OneLine(name)))
            }
            What::Missing | What::Changed(_) | What::WrongId(..) | What::Reordered | What::Added => {
                Unverified::Destination.option(destination.id())
            }
        };
        Some(format!("If that is harmless, add {waiver}"))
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
            let reason = format!("A bug can cause this, but so can a record of retries or a lost cache: {sentence}.");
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

        for (destination, rule) in rules {
            let id = destination.id();
            if !rule.is_result {
                continue;
            }
            for name in rule.opaque.iter().filter_map(Field::name) {
                let reason = format!(
                    "In {destination}, {name} is binary and differs between runs without faults, so only the identifiers in it are checked."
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
                "Logs, telemetry and keys that expire within an hour are no results: {}.",
                some(others)
            )));
        }
    }
}
