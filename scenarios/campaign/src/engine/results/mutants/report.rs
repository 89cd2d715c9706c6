//! The lists of `trial mutants`: the branches that are never taken, and the mutants that survive.

use super::{Results, takers};
use crate::plan::mutants::Selection;
use crate::record::mutant::{Fate, Outcome};
use reports::text::{counted, labeled, number};
use scenarios_apache::Mutant;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;

const LABEL_WIDTH: usize = 13;

#[derive(Default, Serialize)]
struct Counts {
    conditions: u64,
    both_ways: u64,
    tested: u64,
    rejected: u64,
}

/// A line of a list.
#[derive(Serialize)]
struct Entry {
    name: String,
    what: String,
}

pub(crate) struct Report<'a> {
    results: &'a Results,
    /// By source file.
    files: BTreeMap<&'a str, Counts>,
    never_taken: Vec<Entry>,
    /// The chosen mutants, in the order of the source.
    chosen: Vec<(&'a Mutant, Option<&'a Outcome>)>,
}

/// The name of a condition or a call, without the side.
fn place(mutant: &Mutant) -> String {
    mutant.name.rsplit_once(':').map_or(&*mutant.name, |(place, _)| place).to_owned()
}

fn change(mutant: &Mutant) -> String {
    match mutant.other_side {
        Some(_) => format!("never: {}", mutant.removed),
        None => format!("skips {}", mutant.removed),
    }
}

fn percent(part: u64, all: u64) -> u64 {
    (100 * part + all / 2).checked_div(all).unwrap_or(0)
}

fn list(text: &mut String, title: &str, entries: &[Entry]) {
    let Some(width) = entries.iter().map(|entry| entry.name.len()).max() else { return };
    let _ = writeln!(text, "{title}");
    for Entry { name, what } in entries {
        let _ = writeln!(text, "  {name:width$}  {what}");
    }
    text.push('\n');
}

impl<'a> Report<'a> {
    pub fn new(selection: &'a Selection, campaign: u64, results: &'a Results) -> Self {
        let chosen = selection.choose(results, campaign);
        let mut report = Report { results, files: BTreeMap::new(), never_taken: Vec::new(), chosen: Vec::new() };
        let is_taken = |side| takers(results.controls.values(), side) > 0;
        let chosen: std::collections::BTreeSet<u32> = chosen.iter().map(|mutant| mutant.side).collect();
        for mutant in &selection.all {
            let counts = report.files.entry(&mutant.file).or_default();
            if chosen.contains(&mutant.side) {
                let outcome = results.outcomes.get(&mutant.name);
                counts.tested += u64::from(outcome.is_some());
                counts.rejected += u64::from(outcome.is_some_and(|outcome| outcome.result == Fate::Rejected));
                report.chosen.push((mutant, outcome));
            }

            let Some(other) = mutant.other_side else { continue };
            let is_first = mutant.side < other;
            counts.conditions += u64::from(is_first);
            counts.both_ways += u64::from(is_first && is_taken(mutant.side) && is_taken(other));
            let what = match (is_taken(mutant.side), is_taken(other)) {
                (false, true) => change(mutant),
                (false, false) if is_first => "not reached".to_owned(),
                _ => continue,
            };
            report.never_taken.push(Entry { name: place(mutant), what });
        }
        report
    }

    pub fn has_no_mutant(&self) -> bool {
        self.chosen.is_empty()
    }

    fn total(&self, count: fn(&Counts) -> u64) -> u64 {
        self.files.values().map(count).sum()
    }

    fn with_result(&self, result: Option<Fate>) -> Vec<Entry> {
        let own = self.chosen.iter().filter(|(_, outcome)| outcome.map(|outcome| outcome.result) == result);
        let entry = |(mutant, outcome): &(&Mutant, Option<&Outcome>)| {
            let what = match outcome {
                Some(Outcome { witness: Some(run), .. }) => {
                    format!("{} ({}: {})", change(mutant), run.scenario, run.check)
                }
                Some(Outcome { runs, .. }) => format!("{} ({})", change(mutant), counted(*runs as u64, "run")),
                None => change(mutant),
            };
            Entry { name: mutant.name.clone(), what }
        };
        own.map(entry).collect()
    }

    fn table(&self, text: &mut String) {
        let width = self.files.keys().map(|file| file.len()).max().unwrap_or(0);
        let _ = writeln!(text, "{:width$}  conditions  both ways  mutants tested  rejected", "");
        for (file, Counts { conditions, both_ways, tested, rejected }) in &self.files {
            let share = percent(*both_ways, *conditions);
            let _ = writeln!(text, "{file:width$}  {conditions:10}  {share:7} %  {tested:14}  {rejected:8}");
        }
        text.push('\n');
    }

    /// The totals, which also end the full text.
    pub fn summary(&self) -> String {
        let conditions = self.total(|counts| counts.conditions);
        let both_ways = self.total(|counts| counts.both_ways);
        let scenarios = counted(self.results.controls.len() as u64, "scenario");
        let share = percent(both_ways, conditions);
        let coverage =
            format!("{} of {} went both ways ({share} %), in {scenarios}", number(both_ways), number(conditions));

        let results = [
            (Some(Fate::Rejected), "rejected"),
            (Some(Fate::Survived), "survived"),
            (Some(Fate::Inconclusive), "inconclusive"),
            (None, "not tested"),
        ];
        let counts =
            results.map(|(result, words)| format!("{} {words}", number(self.with_result(result).len() as u64)));
        [("Conditions", coverage), ("Mutants", counts.join(", "))]
            .map(|(label, text)| labeled(&format!("{label:LABEL_WIDTH$}"), &text, LABEL_WIDTH) + "\n")
            .concat()
    }

    /// `is_verbose` adds the rejected mutants, and `lists_untested` those without a result.
    pub fn text(&self, is_verbose: bool, lists_untested: bool) -> String {
        let mut text = String::new();
        list(&mut text, "Branches that no scenario took", &self.never_taken);
        if lists_untested {
            list(&mut text, "Mutants that were not tested", &self.with_result(None));
        }
        if is_verbose {
            list(&mut text, "Mutants that were rejected", &self.with_result(Some(Fate::Rejected)));
        }
        list(&mut text, "Mutants with an inconclusive run", &self.with_result(Some(Fate::Inconclusive)));
        list(&mut text, "Mutants that survived", &self.with_result(Some(Fate::Survived)));

        let failed = self.results.controls.values().filter(|control| control.problem.is_some());
        let failed = failed.map(|control| Entry { name: control.scenario.clone(), what: control.reproduce.clone() });
        list(&mut text, "Scenarios that did not pass without a mutant, and so got none", &Vec::from_iter(failed));
        self.table(&mut text);
        text + &self.summary()
    }

    pub fn json(&self) -> Value {
        let mutants = self.chosen.iter().map(|(mutant, outcome)| {
            json!({
                "name": mutant.name,
                "change": change(mutant),
                "result": outcome.map(|outcome| outcome.result),
                "runs": outcome.map_or(0, |outcome| outcome.runs),
                "witness": outcome.and_then(|outcome| outcome.witness.as_ref()),
            })
        });
        let scenarios = self.results.controls.values().map(
            |control| json!({ "name": control.scenario, "problem": control.problem, "reproduce": control.reproduce }),
        );
        json!({
            "schema": "kafka-trial/mutants/v1",
            "conditions": self.total(|counts| counts.conditions),
            "both_ways": self.total(|counts| counts.both_ways),
            "files": self.files,
            "never_taken": self.never_taken,
            "mutants": Vec::from_iter(mutants),
            "scenarios": Vec::from_iter(scenarios),
        })
    }
}
