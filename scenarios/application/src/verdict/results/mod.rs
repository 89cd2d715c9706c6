//! The default check: follows each input to the topics, tables and endpoints that receive it without faults.

#[cfg(test)]
mod tests;

use super::copies::committed_records;
use super::requirements::{RESULTS_COMPLETE, RESULTS_ONCE};
use crate::input::expected::Expected;
use crate::input::sightings::{Fate, Kind, Sightings};
use crate::{Activity, Finished, Goal, Guarantee, Identifiers, Judged, Seen};
use checker::RequirementKind::Application;
use checker::{CheckResult, Verdict};
use reports::text::{counted, list};
use reports::{NoteKind, Unverified};

/// The most inputs and destinations that a sentence names.
const SHOWN: usize = 5;

/// Compares two runs without faults.
///
/// # Errors
/// Why they show no result to check.
pub(super) fn learn(runs: &[Finished; 2]) -> Result<Expected, String> {
    let [first, second] = runs.each_ref().map(|run| match &run.fate {
        Some(Err(why)) => Err(why.clone()),
        Some(Ok(fate)) if run.report.verdict_as_simulated() == Verdict::Pass => Ok(fate),
        _ => {
            let why = reports::failure(&run.report).or(run.report.reasons.first().cloned()).unwrap_or_default();
            Err(format!("a run without faults did not pass: {why}"))
        }
    });
    Expected::from_runs([first?, second?])
}

impl Goal {
    /// Whether the application's records in this topic are results. Kafka Streams has topics whose content depends on
    /// timing, and a record in the input is only there for a retry.
    pub(crate) fn is_result(&self, topic: &str) -> bool {
        let is_input = self.feed().is_some_and(|feed| feed.topics().contains_key(topic));
        !is_input && !topic.ends_with("-repartition") && !topic.ends_with("-changelog")
    }
}

impl Activity {
    /// Adds the tables and endpoints to what the topics contain. Returns `None` until the tables are read.
    pub(crate) fn fate(&self, mut sightings: Sightings) -> Option<Fate> {
        sightings.0.extend(self.tables.clone()?.0.into_iter().chain(self.endpoints.0.clone()));
        Some(Fate { accepted: self.accepted.clone(), sightings })
    }
}

/// What became of the input at the end of a run, or why that is unknown.
pub(super) fn observe(goal: &Goal, seen: &Seen<'_>, activity: &Activity, wall_ms: i64) -> Result<Fate, String> {
    if !activity.accepted.contains(&true) {
        let why = activity.last_refusal.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return Err(format!("no request was accepted{why}"));
    }

    let oldest = goal.feed().and_then(crate::Feed::oldest_timestamp).unwrap_or(wall_ms);
    let mut topics = Sightings::default();
    for (topic, records) in committed_records(seen, oldest.min(wall_ms)) {
        if let Some(name) = seen.ctx.topics.get(&topic).filter(|name| goal.is_result(name)) {
            topics.add(Kind::Topic, name, records.into_iter().flat_map(|id| seen.inputs_in(id)).copied());
        }
    }
    activity.fate(topics).ok_or_else(|| match activity.last_check.as_ref().or(activity.check.as_ref()) {
        Some(outcome) => {
            let error = outcome.lines.last().map_or("its dump did not end in time", String::as_str);
            format!("a database could not be read: {error}")
        }
        None => "the run ended before the tables were read".to_owned(),
    })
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

/// `doubt`: why the application may not be at fault.
pub(super) fn judge(
    (expected, guarantee): (&Expected, Option<Guarantee>),
    (fate, identifiers): (&Fate, &Identifiers),
    doubt: Option<&str>,
    out: &mut Judged,
) {
    let judged = expected.judged(fate).count();
    let of_all = |inputs: &[usize]| {
        let verb = if inputs.len() == 1 { "is" } else { "are" };
        format!("{} of {} {verb}", inputs.len(), counted(judged as u64, "accepted input"))
    };
    let examples =
        |inputs: &[usize]| format!("Affected: {}", some(inputs.iter().map(|input| identifiers.name(*input))));
    let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();

    let mut complete = CheckResult::new(RESULTS_COMPLETE);
    complete.opportunity(judged as u64);
    let missing = expected.missing(fate);
    // The destination that lacks the fewest inputs is the first one on their way.
    if let Some((destinations, inputs)) = missing.lost.iter().min_by_key(|(_, inputs)| inputs.len()) {
        let holders = Vec::from_iter(expected.holders(fate, inputs));
        let found = if holders.is_empty() { String::new() } else { format!("in {}, but ", some(holders)) };
        let first = format!("{} {found}missing from {destinations}{doubt}", of_all(inputs));
        let others = missing.lost.iter().filter(|(other, _)| other != destinations).take(SHOWN);
        let others = others.map(|(destinations, inputs)| format!("{} missing from {destinations}", of_all(inputs)));
        let evidence = Vec::from_iter([first, examples(inputs)].into_iter().chain(others));
        complete.violate(
            "Each accepted input reaches the destinations that it reaches without faults.",
            evidence,
            None,
        );
    } else if missing.diverted.is_empty() {
        out.lines.push(format!("{} reached {}.", counted(judged as u64, "accepted input"), expected.destinations()));
    }
    for (topic, inputs) in &missing.diverted {
        let line = format!("{} diverted to {topic}, which gets none without faults.", of_all(inputs));
        let reason = format!("Nothing shows that an input which ends in {topic} is handled, and not lost.");
        out.requirements.add(Unverified::Diverted.of(&topic.name, &reason));
        out.lines.push(line);
    }
    out.checks.push(complete);

    let mut once = CheckResult::new(RESULTS_ONCE);
    let is_forbidden = |kind| guarantee.map_or(kind == Kind::Table, |guarantee| guarantee == Guarantee::ExactlyOnce);
    for (destination, repeated) in expected.repeated(fate) {
        match repeated {
            None if guarantee == Some(Guarantee::ExactlyOnce) => {
                let why = format!("without faults, the number of each input in {destination} already varies");
                out.requirements.add(Application.missing(RESULTS_ONCE, &why));
            }
            None if is_forbidden(destination.kind) => {
                let reason = format!(
                    "Repeats in {destination} are not checked, because runs without faults differ there; \
                     --expect at-least-once allows them."
                );
                out.requirements.add(Unverified::Repeats.of(destination.id(), &reason));
            }
            None => {}
            Some(inputs) => {
                once.opportunity(if is_forbidden(destination.kind) { judged as u64 } else { 0 });
                if inputs.is_empty() {
                    continue;
                }
                let first = format!("{} in {destination} more often than without faults", of_all(&inputs));
                if is_forbidden(destination.kind) {
                    let remedy = "If that is harmless, add --expect at-least-once".to_owned();
                    let evidence = vec![first + &doubt, examples(&inputs), remedy];
                    once.violate("No input is applied twice.", evidence, None);
                } else {
                    out.lines.push(first + ".");
                }
            }
        }
    }
    if once.outcome != CheckResult::new(RESULTS_ONCE).outcome || guarantee == Some(Guarantee::ExactlyOnce) {
        out.checks.push(once);
    }

    let learned = format!("Each input should reach {}, as it does without faults.", expected.destinations());
    out.notes.push(NoteKind::Detail.note(learned));
    for destination in expected.uncovered() {
        let reason = format!("The check cannot follow the input into {destination}; --check can test that result.");
        out.requirements.add(Unverified::Destination.of(destination.id(), &reason));
    }
}
