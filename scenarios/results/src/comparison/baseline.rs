//! What runs without faults have shown about an application.

use super::difference::{Difference, Differences, What};
use super::numbering::{Positions, Rows, Sequences};
use super::references::References;
use super::rule::{Rule, Rules, inputs_in};
use super::schedules;
use super::settings::{Inputs, Settings};
use super::variation::{Experiment, Pace, Variation};
use crate::outcome::{Outcome, Servers};
use crate::state::{Destination, Field, Identifiers, Kind, Row};
use reports::Unverified;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub struct Baseline {
    pub(crate) settings: Settings,
    pub(crate) inputs: Inputs,
    /// Two runs with the whole input. Other runs are compared with the first one.
    pub(crate) runs: [Arc<Outcome>; 2],
    pub(super) rows: [Rows; 2],
    /// The rows of a run without input.
    pub(super) idle: Rows,
    /// The names of the fields of each kind of row that only the passing of time causes.
    background: BTreeMap<Destination, BTreeSet<Vec<Field>>>,
    sequences: Sequences,
    references: References,
    /// For each destination with rows that the user has not excluded.
    pub(crate) rules: Rules,
    /// The rules between runs that have the same order, for the destinations in which that order decides a field.
    pub(super) ordered: Rules,
    pub(crate) excluded: Vec<Destination>,
    /// Runs differ in which of these destinations gets an input, but not in the inputs that they get together.
    pub(crate) alternatives: Vec<Destination>,
}

/// Whether it is worth waiting for more results.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    Complete,
    Incomplete,
    /// Only another run without faults can show what is due.
    Unknown,
}

fn shape(row: &Row) -> Vec<Field> {
    row.fields.keys().filter(|field| !matches!(field, Field::Word(..))).cloned().collect()
}

pub(super) fn rows_in<'a>(rows: &'a Rows, destination: &Destination) -> Vec<&'a Row> {
    rows.get(destination).into_iter().flatten().collect()
}

impl Baseline {
    /// # Errors
    /// Why the runs without faults show nothing to compare with.
    pub fn learn(inputs: Inputs, settings: Settings, experiment: Experiment<'_>) -> Result<Self, String> {
        // The seeds are fixed, so that the verdict on a seed is the same in a campaign and alone.
        let first = experiment(&Variation::default())?;
        let second = |pace| {
            let run = experiment(&Variation { seed: 1, is_later: true, ..Variation::of(pace) })?;
            let has_same_input = inputs.accepted(&run) == inputs.accepted(&first);
            if has_same_input {
                Ok(run)
            } else {
                Err("two runs without faults have accepted different requests".to_owned())
            }
        };
        // A service may refuse another rate.
        let may_change_pace = !settings.is_same_result && !first.has_ended_itself;
        let paced = may_change_pace.then(|| second(Pace::Other).ok()).flatten();
        let second = paced.map_or_else(|| second(Pace::AsGiven), Ok)?;
        let servers = first.servers.clone();
        let only = |inputs: std::ops::Range<usize>| {
            let variation = Variation { servers: servers.clone(), ..Variation::of(Pace::Only(inputs.collect())) };
            if settings.is_real_time { None } else { experiment(&variation).ok() }
        };

        let mut baseline = Baseline {
            settings: settings.clone(),
            inputs,
            runs: [first, second],
            rows: Default::default(),
            idle: Rows::new(),
            background: BTreeMap::new(),
            sequences: Sequences::default(),
            references: References::default(),
            rules: Rules::new(),
            ordered: Rules::new(),
            excluded: Vec::new(),
            alternatives: Vec::new(),
        };
        let accepted = baseline.inputs.accepted(&baseline.runs[0]);
        baseline.idle = only(0..0).map(|run| baseline.rows_of(&run, &accepted)).unwrap_or_default();
        baseline.rows = baseline.runs.each_ref().map(|run| baseline.rows_of(run, &accepted));
        let unchanged = baseline.remove_background();

        let count = baseline.inputs.rows.len();
        if Sequences::may_exist(&baseline.runs[0].state, &baseline.rows[0], &baseline.idle, &baseline.inputs.rows)
            && let Some(run) = only(count / 2..count)
        {
            baseline.sequences =
                Sequences::learn(&baseline.runs[0].state, &baseline.rows[0], &baseline.rows_of(&run, &accepted));
        }
        baseline.learn_rules(&unchanged);
        if !baseline.rules.values().any(|rule| rule.is_result) {
            let unread = baseline.runs[0].state.unreadable.iter().next();
            let unread =
                unread.map(|(service, why)| format!(" that trial can read ({service}: {why})")).unwrap_or_default();
            let excluded = if baseline.excluded.is_empty() { "" } else { ", apart from those that are waived" };
            return Err(format!(
                "without faults, the input changes no topic, store, endpoint or file{unread}{excluded}"
            ));
        }
        if may_change_pace && !baseline.inputs.are_requests {
            baseline.learn_ordered(experiment);
        }
        Ok(baseline)
    }

    /// Repeats the first run in the same order, but with another seed and date. A field that is volatile otherwise,
    /// and equal now, is a function of that order, as a running total over several partitions is.
    fn learn_ordered(&mut self, experiment: Experiment<'_>) {
        let is_open = |(destination, rule): &(&Destination, &Rule)| {
            rule.is_result && rule.may_depend_on_order(&rows_in(&self.rows[0], destination))
        };
        let open = Vec::from_iter(self.rules.iter().filter(is_open));
        if open.is_empty() {
            return;
        }
        let ranks = open
            .iter()
            .map(|(destination, _)| schedules::ranks(&rows_in(&self.rows[0], destination)))
            .max_by_key(BTreeMap::len);
        let pace = Pace::Schedule(schedules::of_records(&self.runs[0], &ranks.unwrap_or_default()));
        let Ok(run) =
            experiment(&Variation { seed: 1, is_later: true, servers: self.servers().clone(), ..Variation::of(pace) })
        else {
            return;
        };
        let rows = self.rows_of(&run, &BTreeSet::new());
        let stricter = open.into_iter().filter_map(|(destination, usual)| {
            let mut rule = self.learn_rule(destination, &[&self.rows[0], &rows]);
            rule.is_result = true;
            rule.is_stricter_than(usual).then(|| (destination.clone(), rule))
        });
        self.ordered = stricter.collect();
    }

    /// The rows of a run with their inputs, and without the background. Only the responses to the `answered` inputs
    /// count, so that two runs know the same ids.
    pub(super) fn rows_of(&self, run: &Outcome, answered: &BTreeSet<usize>) -> Rows {
        let attempts = run.attempts.iter().filter(|attempt| attempt.is_accepted() && answered.contains(&attempt.input));
        let responses = BTreeMap::from_iter(
            attempts.filter_map(|attempt| Some((attempt.input, &attempt.response.as_ref()?.values))),
        );
        let assigned = Identifiers::new(responses.into_iter());

        let mut all = run.state.rows.clone();
        let topics = &self.settings.topics;
        all.retain(|destination, _| {
            topics.is_empty() || destination.kind == Kind::Topic && topics.contains(&destination.name)
        });
        for (destination, rows) in &mut all {
            for row in rows.iter_mut() {
                row.set_inputs([self.inputs.identifiers.find_in(row), assigned.find_in(row)].concat());
            }
            if destination.kind == Kind::Query {
                rows.retain(|row| row.inputs().next().is_some());
            }
            if let Some(shapes) = self.background.get(destination) {
                rows.retain(|row| !shapes.contains(&shape(row)));
            }
        }
        all
    }

    /// Removes each kind of row that the input does not change, and whose number depends on the length of a run, as
    /// that of heartbeats does. Returns the destinations in which the input changes nothing.
    fn remove_background(&mut self) -> BTreeSet<Destination> {
        let mut unchanged = BTreeSet::new();
        for (destination, rows) in &self.idle {
            let mut unchanged_kinds = BTreeSet::new();
            for kind in BTreeSet::from_iter(rows.iter().map(shape)) {
                let [idle, first, second] = [&self.idle, &self.rows[0], &self.rows[1]].map(|rows| {
                    Vec::from_iter(rows_in(rows, destination).into_iter().filter(|row| shape(row) == kind))
                });
                let has_counts = [first.len(), second.len()] == [idle.len(); 2];
                // The run without input has the seed and the date of the first run.
                let is_unchanged = idle == first || {
                    let is_binary = first.iter().any(|row| row.binary_fields().next().is_some());
                    let settings = Settings { is_same_result: false, ..self.settings.clone() };
                    let rule =
                        Rule::learn(destination, &[first.clone(), second], BTreeSet::new(), (&settings, &self.inputs));
                    let has_other_inputs = inputs_in(first.iter().copied()) != inputs_in(idle.iter().copied());
                    !is_binary && !has_other_inputs && rule.sees_no_change(&idle, &first)
                };
                if is_unchanged && !has_counts {
                    self.background.entry(destination.clone()).or_default().insert(kind.clone());
                }
                unchanged_kinds.extend(is_unchanged.then_some(kind));
            }
            let mut all = self.rows.iter().flat_map(|rows| rows_in(rows, destination)).chain(rows);
            unchanged.extend(all.all(|row| unchanged_kinds.contains(&shape(row))).then(|| destination.clone()));
        }
        for (destination, rows) in self.rows.iter_mut().chain([&mut self.idle]).flatten() {
            self.background
                .get(destination)
                .into_iter()
                .for_each(|shapes| rows.retain(|row| !shapes.contains(&shape(row))));
        }
        unchanged
    }

    pub(super) fn learn_rule(&self, destination: &Destination, runs: &[&Rows]) -> Rule {
        let runs = Vec::from_iter(runs.iter().map(|rows| rows_in(rows, destination)));
        let numbers = self.sequences.fields.get(destination).cloned().unwrap_or_default();
        Rule::learn(destination, &runs, numbers, (&self.settings, &self.inputs))
    }

    fn learn_rules(&mut self, unchanged: &BTreeSet<Destination>) {
        let changed = self.rows.iter().chain([&self.idle]).flatten().filter(|(_, rows)| !rows.is_empty());
        for destination in BTreeSet::from_iter(changed.map(|(destination, _)| destination.clone())) {
            if self.settings.excludes(&destination) {
                self.excluded.push(destination);
            } else {
                let mut rule = self.learn_rule(&destination, &self.rows.each_ref());
                rule.is_result = !unchanged.contains(&destination);
                self.rules.insert(destination, rule);
            }
        }
        // What a service has stored shows the effects of its requests better than they do.
        let with_state = self.services_with_state();
        self.rules
            .retain(|destination, _| destination.kind != Kind::Query || !with_state.contains(&destination.service));
        self.references = References::learn(&self.rules, &self.rows, &self.sequences.fields);

        let has_inputs = |destination| self.rows.iter().any(|rows| !inputs_in(rows_in(rows, destination)).is_empty());
        let varying = self.rules.iter().filter(|(destination, rule)| !rule.has_same_inputs && has_inputs(destination));
        self.alternatives = varying.map(|(destination, _)| destination.clone()).collect();
        let [first, second] = self.rows.each_ref().map(|rows| self.inputs_in_alternatives(rows));
        if first != second || self.alternatives.len() < 2 {
            self.alternatives.clear();
        }
        for (_, rule) in self.rules.iter_mut().filter(|(destination, _)| self.alternatives.contains(destination)) {
            rule.doubt = None;
        }
    }

    fn services_with_state(&self) -> BTreeSet<String> {
        let has_state = |(destination, rule): &(&Destination, &Rule)| {
            rule.is_result && ![Kind::Endpoint, Kind::Query].contains(&destination.kind)
        };
        self.rules.iter().filter(has_state).map(|(destination, _)| destination.service.clone()).collect()
    }

    fn inputs_in_alternatives(&self, rows: &Rows) -> BTreeSet<usize> {
        inputs_in(self.alternatives.iter().flat_map(|destination| rows_in(rows, destination)))
    }

    /// The inputs whose identifiers are in the results.
    pub(super) fn inputs_in(&self, rows: &Rows) -> BTreeSet<usize> {
        inputs_in(
            self.rules
                .iter()
                .filter(|(_, rule)| rule.is_result)
                .flat_map(|(destination, _)| rows_in(rows, destination)),
        )
    }

    /// The rules for the destinations of one run that can be compared.
    pub(super) fn rules_for(&self, run: &Outcome, rows: &Rows) -> Rules {
        let positions = Positions::of([(&self.runs[0], &self.rows[0]), (run, rows)]);
        let mut rules = self.rules.clone();
        let new = rows
            .keys()
            .filter(|destination| !self.rules.contains_key(destination) && !self.settings.excludes(destination));
        rules.extend(new.map(|destination| (destination.clone(), self.learn_rule(destination, &self.rows.each_ref()))));
        rules.retain(|destination, rule| {
            // A fault leaves temporary files, records in retry topics, and dead letters that the user has accepted.
            let is_passed_on = run.consumed_topics.contains(&destination.name)
                || self.settings.waives(Unverified::Diverted, &destination.name);
            if !rule.is_result
                && ([Kind::File, Kind::Query].contains(&destination.kind)
                    || destination.kind == Kind::Topic && is_passed_on)
            {
                return false;
            }
            positions.fields.get(destination).into_iter().for_each(|fields| rule.ignore(fields));
            let is_read = !run.state.unreadable.contains_key(&destination.service);
            rule.doubt.is_none() && is_read && !positions.checkpoints.contains(destination)
        });
        rules
    }

    pub(super) fn compare(&self, rules: &Rules, wanted: &Rows, found: &Rows) -> Differences {
        let mut all = Differences::new();
        for (destination, rule) in rules {
            let [wanted, found, idle] = [wanted, found, &self.idle].map(|rows| rows_in(rows, destination));
            all.insert(
                destination.clone(),
                rule.compare([&wanted, &found, &idle], self.settings.guarantee, &self.inputs),
            );
        }
        if let Some(first) = self.alternatives.first() {
            let [wanted, found] = [wanted, found].map(|rows| self.inputs_in_alternatives(rows));
            all.entry(first.clone())
                .or_default()
                .extend(wanted.difference(&found).map(|input| Difference::of_input(*input)));
        }
        let is_waived = |(destination, field): &(Destination, Field)| {
            self.settings.waived_fields(destination).iter().any(|name| field.is_in(name))
        };
        self.references.check(rules, [wanted, found], &is_waived, &mut all);

        // An application that stores an input once in one table may keep a log of its deliveries in another one.
        let is_exact = |destination: &&Destination| {
            !destination.kind.is_append_only() && all.get(*destination).is_some_and(Vec::is_empty)
        };
        let stored_once = inputs_in(rules.keys().filter(is_exact).flat_map(|destination| rows_in(found, destination)));
        let with_state = self.services_with_state();
        for (destination, differences) in &mut all {
            if with_state.contains(&destination.service) && destination.kind == Kind::Endpoint {
                differences.retain(|Difference { what, is_certain, .. }| {
                    !what.changes_only(|field| field.is_in("response")) && (*is_certain || *what != What::Repeated)
                });
            }
            let allows_retries = self.settings.waives(Unverified::Retries, &destination.id());
            differences.retain_mut(|Difference { what, row, is_certain, .. }| {
                *is_certain &= !self.sequences.counters.contains(destination);
                let may_be_log =
                    self.settings.guarantee.is_none() && row.inputs().any(|input| stored_once.contains(&input));
                *is_certain &= *what != What::Repeated || !may_be_log && !allows_retries;
                *is_certain || !allows_retries
            });
        }
        all.retain(|_, differences| !differences.is_empty());
        all
    }

    /// The rows of the first run, as they compare with a run that has accepted these inputs.
    pub(super) fn first_rows(&self, accepted: &BTreeSet<usize>) -> std::borrow::Cow<'_, Rows> {
        if *accepted == self.inputs.accepted(&self.runs[0]) {
            return std::borrow::Cow::Borrowed(&self.rows[0]);
        }
        std::borrow::Cow::Owned(self.rows_of(&self.runs[0], accepted))
    }

    /// Whether a run that still goes on has all of its results.
    pub fn progress(&self, run: &Outcome) -> Progress {
        let accepted = self.inputs.accepted(run);
        let rows = self.rows_of(run, &accepted);
        let differences = self.compare(&self.rules_for(run, &rows), &self.first_rows(&accepted), &rows);
        let is_due = |difference: &&Difference| {
            difference.is_certain && matches!(difference.what, What::Missing | What::Changed(_))
        };
        let due = Vec::from_iter(differences.values().flatten().filter(is_due));
        let has_lost_store =
            run.state.unreadable.keys().any(|service| !self.runs[0].state.unreadable.contains_key(service));

        let with_effect = &self.inputs_in(&rows) | &accepted;
        let had_no_effect = |difference: &&Difference| {
            let mut inputs = difference.row.inputs().peekable();
            difference.what == What::Missing
                && inputs.peek().is_some()
                && inputs.all(|input| !with_effect.contains(&input))
        };
        match () {
            () if has_lost_store => Progress::Unknown,
            // A row that is left over may still be on its way out, as in an outbox.
            () if due.iter().all(had_no_effect)
                && differences.values().flatten().any(|difference| !difference.is_certain) =>
            {
                Progress::Unknown
            }
            () if due.iter().all(had_no_effect) => Progress::Complete,
            () if accepted == self.inputs.accepted(&self.runs[0]) => Progress::Incomplete,
            () => Progress::Unknown,
        }
    }

    /// The inputs that a control run can withhold, first the one that reaches the most destinations.
    pub fn inputs_to_withhold(&self) -> Vec<usize> {
        let accepted = Vec::from_iter(self.inputs.accepted(&self.runs[0]));
        let reached =
            Vec::from_iter(self.rules.keys().map(|destination| inputs_in(rows_in(&self.rows[0], destination))));
        let widest = accepted.iter().max_by_key(|input| reached.iter().filter(|inputs| inputs.contains(input)).count());
        // In a table of last values, only the last input is sure to have an effect.
        let others = [accepted.last(), accepted.get(accepted.len() / 2), accepted.first()];
        let mut seen = BTreeSet::new();
        widest
            .into_iter()
            .chain(others.into_iter().flatten())
            .copied()
            .filter(|input| seen.insert(*input))
            .take(3)
            .collect()
    }

    /// Runs the application without this input, and compares the result as if it had been delivered. Returns the
    /// destinations that the input reaches and in which no loss shows, or `None` if none shows anywhere.
    ///
    /// # Errors
    /// Why the run has no outcome.
    pub fn control(&self, input: usize, experiment: Experiment<'_>) -> Result<Option<Vec<String>>, String> {
        let others = (0..self.inputs.rows.len()).filter(|other| *other != input);
        let run =
            experiment(&Variation { servers: self.servers().clone(), ..Variation::of(Pace::Only(others.collect())) })?;
        let rows = self.rows_of(&run, &self.inputs.accepted(&self.runs[0]));
        let mut rules = self.rules.clone();
        rules.retain(|_, rule| rule.is_result);
        let differences = self.compare(&rules, &self.rows[0], &rows);

        let is_blind = |(destination, rule): &(&Destination, &Rule)| {
            let is_reached = rule.has_same_inputs && inputs_in(rows_in(&self.rows[0], destination)).contains(&input)
                || rule.all.has_counts
                    && !self.settings.is_same_result
                    && rows_in(&rows, destination).len() < rows_in(&self.rows[0], destination).len();
            is_reached
                && !differences.contains_key(destination)
                && !self.settings.waives(Unverified::Retries, &destination.id())
        };
        let blind = rules.iter().filter(is_blind).map(|(destination, _)| destination.to_string());
        Ok((!differences.is_empty()).then(|| blind.collect()))
    }

    /// The servers that every run has to read.
    pub fn servers(&self) -> &Servers {
        &self.runs[0].servers
    }

    /// The final states of the two runs. A recording keeps them, because a run in real time cannot be repeated.
    pub fn states(&self) -> [&crate::state::FinalState; 2] {
        self.runs.each_ref().map(|run| &run.state)
    }
}
