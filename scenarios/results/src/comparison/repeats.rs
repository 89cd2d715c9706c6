//! Tries to explain the differences of a run, by repeating it without faults.

use super::baseline::{Baseline, rows_in};
use super::difference::{Difference, Differences, What};
use super::numbering::{Positions, Rows};
use super::rule::{Rule, Rules, inputs_in};
use super::schedules::{self, Evidence, Schedule};
use super::variation::{Experiment, Pace, Variation};
use crate::outcome::Outcome;
use crate::state::{Destination, Kind};
use reports::Unverified;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a comparison has found.
pub(crate) struct Findings {
    pub(crate) differences: Differences,
    /// For each compared destination, the inputs whose identifiers it has.
    pub(crate) arrivals: BTreeMap<Destination, BTreeSet<usize>>,
    /// The inputs that lack results, by the topic in which they rest instead.
    pub(crate) diverted: BTreeMap<Destination, BTreeSet<usize>>,
    /// The rules as the comparison has applied them.
    pub(crate) rules: Rules,
    /// Why the differences may have an explanation that was not tried.
    pub(crate) doubt: Option<String>,
    /// The inputs that were refused after the faults, and that a run without faults accepts.
    pub(crate) still_refused: Vec<usize>,
}

/// Returns a schedule for the position of each input's first row.
type Order<'a> = &'a dyn Fn(&BTreeMap<usize, usize>) -> Schedule;

/// The run under judgement, with the baseline and the experiments that can explain its differences.
struct Case<'a> {
    baseline: &'a Baseline,
    run: &'a Outcome,
    accepted: BTreeSet<usize>,
    rows: Rows,
    diverted: BTreeMap<Destination, BTreeSet<usize>>,
    experiment: Experiment<'a>,
}

/// The result of the repeats with one set of inputs.
struct Trial {
    differences: Differences,
    rules: Rules,
}

fn weight(differences: &[Difference]) -> (usize, usize) {
    (differences.iter().filter(|difference| difference.is_certain).count(), differences.len())
}

/// Keeps the lesser differences of each destination. Two consumers can get the same records in different orders.
fn keep_least(best: &mut Differences, mut other: Differences) {
    best.retain(|destination, own| {
        let Some(other) = other.remove(destination) else { return false };
        if weight(&other) < weight(own) {
            *own = other;
        }
        true
    });
}

impl Baseline {
    pub(crate) fn findings(&self, run: &Outcome, experiment: Experiment<'_>) -> Findings {
        let accepted = self.inputs.accepted(run);
        let rows = self.rows_of(run, &accepted);
        let rules = self.rules_for(run, &rows);
        let first = self.first_rows(&accepted);
        let direct = self.compare(&rules, &first, &rows);
        let diverted = self.diverted(run, [&first, &rows], &direct);
        let arrivals =
            rules.keys().map(|destination| (destination.clone(), inputs_in(rows_in(&rows, destination)))).collect();

        let case = Case { baseline: self, run, accepted, rows, diverted, experiment };
        let mut trial = Trial { differences: case.without_diverted(direct), rules };
        let has_new_inputs = !case.accepted.is_subset(&self.inputs.accepted(&self.runs[0]));
        let mut doubt = None;
        if (has_new_inputs || !trial.differences.is_empty()) && !self.settings.is_real_time {
            if self.inputs.are_requests {
                (trial, doubt) = case.explain_by_requests(trial);
            } else if let Ok(repeated) =
                case.repeat(&trial.rules, Some(trial.differences.clone()), &|ranks| schedules::of_records(run, ranks))
            {
                trial = repeated;
            }
        }
        trial.differences.extend(case.ordered_differences(&trial));
        let Trial { mut differences, rules } = trial;
        for (topic, difference) in self.split_keys(run, &rules) {
            differences.entry(topic).or_default().push(difference);
        }
        let still_refused = case.still_refused();
        Findings { differences, arrivals, diverted: case.diverted, rules, doubt, still_refused }
    }

    /// The topics in which each key keeps its partition without faults, but not in this run. More partitions move keys.
    fn split_keys(&self, run: &Outcome, rules: &Rules) -> Vec<(Destination, Difference)> {
        let usual = &self.runs[0].partitions;
        if run.partitions.iter().any(|(topic, count)| usual.get(topic).is_some_and(|usual| count > usual)) {
            return Vec::new();
        }
        let difference = |(name, key): (&String, &Vec<u8>)| {
            let topic = Destination::new(Kind::Topic, name, "");
            let is_new = rules.get(&topic)?.is_result && self.runs.iter().all(|run| !run.split_keys.contains_key(name));
            let is_waived = self.settings.waives(Unverified::Retries, &topic.id());
            (is_new && !is_waived).then(|| (topic, Difference::of_key(What::Split, key)))
        };
        run.split_keys.iter().filter_map(difference).collect()
    }

    /// An input is diverted if a result of it is missing, and it rests in a topic that it does not reach without
    /// faults.
    fn diverted(
        &self,
        run: &Outcome,
        [wanted, found]: [&Rows; 2],
        differences: &Differences,
    ) -> BTreeMap<Destination, BTreeSet<usize>> {
        let lacking = Vec::from_iter(
            differences
                .values()
                .flatten()
                .filter(|difference| matches!(difference.what, What::Missing | What::Changed(_))),
        );
        let has_unknown_inputs =
            lacking.iter().any(|difference| difference.is_certain && difference.row.inputs().next().is_none());
        let lacking = inputs_in(lacking.into_iter().map(|difference| &difference.row));

        let rests = |topic: &&Destination| {
            topic.kind == Kind::Topic
                && !run.consumed_topics.contains(&topic.name)
                && !self.alternatives.contains(topic)
                && self.rules.get(topic).is_none_or(|rule| rule.has_same_inputs)
        };
        let of_topic = |topic: &Destination| {
            let mut inputs = &inputs_in(rows_in(found, topic)) - &inputs_in(rows_in(wanted, topic));
            inputs.retain(|input| has_unknown_inputs || lacking.contains(input));
            (!inputs.is_empty()).then(|| (topic.clone(), inputs))
        };
        found.keys().filter(rests).filter_map(of_topic).collect()
    }
}

impl Case<'_> {
    fn is_diverted(&self, input: usize) -> bool {
        self.diverted.values().any(|inputs| inputs.contains(&input))
    }

    fn without_diverted(&self, mut all: Differences) -> Differences {
        all.retain(|_, differences| {
            differences.retain(|Difference { what, row, .. }| {
                let mut inputs = row.inputs().peekable();
                *what == What::Repeated || inputs.peek().is_none() || !inputs.all(|input| self.is_diverted(input))
            });
            !differences.is_empty()
        });
        all
    }

    /// A request can depend on an earlier one that a fault has refused, so it needs a run with the same earlier
    /// requests.
    fn still_refused(&self) -> Vec<usize> {
        let usual = self.baseline.inputs.accepted(&self.baseline.runs[0]);
        let mut refused = self.run.refused_after_faults();
        refused.retain(|attempt| usual.contains(&attempt.input));
        if refused.is_empty() {
            return Vec::new();
        }
        let attempts = self.run.attempts.iter().filter(|attempt| attempt.is_accepted()).chain(refused.iter().copied());
        let run = self.run_with(&schedules::of_requests(&Vec::from_iter(attempts), &BTreeMap::new()));
        let accepted = run.map_or(usual, |run| self.baseline.inputs.accepted(&run));
        refused.into_iter().map(|attempt| attempt.input).filter(|input| accepted.contains(input)).collect()
    }

    fn run_with(&self, schedule: &Schedule) -> Result<Arc<Outcome>, String> {
        let baseline = self.baseline;
        let inputs = schedule.iter().map(|(input, _)| *input);
        let has_own_times = baseline.settings.is_same_result || baseline.runs[0].has_ended_itself;
        let pace = if has_own_times { Pace::Only(inputs.collect()) } else { Pace::Schedule(schedule.clone()) };
        (self.experiment)(&Variation {
            seed: 2,
            read_at: self.run.read_at,
            servers: baseline.servers().clone(),
            ..Variation::of(pace)
        })
    }

    /// The rows of a run without faults on this schedule.
    fn rows_with(&self, schedule: &Schedule) -> Result<Rows, String> {
        let baseline = self.baseline;
        let run = self.run_with(schedule)?;
        let rows = baseline.rows_of(&run, &self.accepted);

        // A bug that needs only this timing must not become the reference.
        let has_all_inputs =
            BTreeSet::from_iter(schedule.iter().map(|(input, _)| input)).len() == baseline.inputs.rows.len();
        let first = baseline.first_rows(&self.accepted);
        let lacks_inputs = |(destination, rule): (&Destination, &Rule)| {
            let [wanted, found] = [&*first, &rows].map(|rows| inputs_in(rows_in(rows, destination)));
            rule.has_same_inputs && found.is_subset(&wanted) && found != wanted
        };
        if has_all_inputs
            && baseline.inputs.accepted(&run) == baseline.inputs.accepted(&baseline.runs[0])
            && baseline.rules.iter().any(lacks_inputs)
        {
            return Err("that run lacks results too".to_owned());
        }
        Ok(rows)
    }

    fn compare(&self, rules: &Rules, wanted: &Rows) -> Differences {
        self.without_diverted(self.baseline.compare(rules, wanted, &self.rows))
    }

    /// Repeats the run with one set of inputs, in up to two orders. Returns the differences that remain, and the rows
    /// of those runs. `direct` has the differences from the first run of the baseline, if that run has the same inputs.
    fn try_orders(
        &self,
        rules: &Rules,
        direct: Option<Differences>,
        order: Order<'_>,
    ) -> Result<(Differences, Vec<Rows>), String> {
        let schedule = order(&BTreeMap::new());
        let rows = self.rows_with(&schedule)?;
        let mut differences = self.compare(rules, &rows);
        let mut runs = vec![rows];
        direct.into_iter().for_each(|direct| keep_least(&mut differences, direct));

        // The rows themselves show the order in which the application has written them.
        let all_ranks = differences
            .keys()
            .chain(rules.keys())
            .map(|destination| schedules::ranks(&rows_in(&self.rows, destination)));
        let other = all_ranks
            .filter(|ranks| ranks.len() > 1)
            .min_by_key(|ranks| std::cmp::Reverse(ranks.len()))
            .map(|ranks| order(&ranks));
        let inputs = |schedule: &Schedule| Vec::from_iter(schedule.iter().map(|(input, _)| *input));
        if let Some(other) = other.filter(|other| !differences.is_empty() && inputs(other) != inputs(&schedule))
            && let Ok(rows) = self.rows_with(&other)
        {
            keep_least(&mut differences, self.compare(rules, &rows));
            runs.push(rows);
        }
        // A total lacks the inputs that were diverted.
        if !differences.is_empty()
            && !self.diverted.is_empty()
            && let Ok(rows) =
                self.rows_with(&schedule.iter().copied().filter(|(input, _)| !self.is_diverted(*input)).collect())
        {
            keep_least(&mut differences, self.compare(rules, &rows));
        }

        Ok((differences, runs))
    }

    /// The differences in the fields that the order of the input decides. That order is only inferred, so none is
    /// certain.
    fn ordered_differences(&self, trial: &Trial) -> Differences {
        let mut rules = self.baseline.ordered.clone();
        rules.retain(|destination, _| {
            trial.rules.contains_key(destination) && !trial.differences.contains_key(destination)
        });
        let positions = Positions::of([(&self.baseline.runs[0], &self.baseline.rows[0]), (self.run, &self.rows)]);
        for (destination, rule) in &mut rules {
            positions.fields.get(destination).into_iter().for_each(|fields| rule.ignore(fields));
        }
        let direct = self.compare(&rules, &self.baseline.rows[0]);
        if direct.is_empty() {
            return direct;
        }

        let tried = self.try_orders(&rules, Some(direct), &|ranks| schedules::of_records(self.run, ranks));
        let mut all = tried.map(|(differences, _)| differences).unwrap_or_default();
        all.retain(|destination, _| !self.baseline.settings.waives(Unverified::Retries, &destination.id()));
        all.values_mut().flatten().for_each(|difference| difference.is_certain = false);
        all
    }

    /// Like [`Case::try_orders`], but also leaves out the fields that the further runs show to be volatile.
    fn repeat(&self, rules: &Rules, direct: Option<Differences>, order: Order<'_>) -> Result<Trial, String> {
        let baseline = self.baseline;
        let has_same_inputs = direct.is_some();
        let (mut differences, mut runs) = self.try_orders(rules, direct, order)?;
        runs.extend(baseline.rows.iter().filter(|_rows| has_same_inputs).cloned());

        let mut rules = rules.clone();
        let mut varying = BTreeSet::new();
        let differing = BTreeSet::from_iter(differences.keys().filter(|_destination| runs.len() > 1).cloned());
        for (destination, rule) in rules.iter_mut().filter(|(destination, _)| differing.contains(destination)) {
            let mut widened = rule.clone();
            if widened.widen(&baseline.learn_rule(destination, &Vec::from_iter(&runs))) {
                *rule = widened;
            } else if !rule.is_result {
                differences.remove(destination);
            } else {
                varying.insert(destination.clone());
            }
        }
        keep_least(&mut differences, self.compare(&rules, &runs[0]));
        for (_, differences) in differences.iter_mut().filter(|(destination, _)| varying.contains(destination)) {
            differences
                .iter_mut()
                .for_each(|difference| difference.is_certain &= difference.row.inputs().next().is_some());
        }
        Ok(Trial { differences, rules })
    }

    /// Tries each set of requests that may have taken effect. Also returns why the search is incomplete, if it is.
    fn explain_by_requests(&self, direct: Trial) -> (Trial, Option<String>) {
        let baseline = self.baseline;
        let evidence = Evidence {
            inputs: &baseline.inputs,
            without_faults: &baseline.runs[0],
            traceable: &baseline.inputs_in(&baseline.first_rows(&BTreeSet::new()))
                - &baseline.inputs_in(&baseline.idle),
            found: baseline.inputs_in(&self.rows),
        };
        let (sets, is_complete) = evidence.sets(self.run);
        let mut doubt = (!is_complete)
            .then(|| "too many requests without an identifier may have had an effect; add {id} to them".to_owned());

        let mut trials = Vec::<Trial>::new();
        for set in sets {
            let is_whole =
                set.len() == baseline.inputs.rows.len() && self.accepted == baseline.inputs.accepted(&baseline.runs[0]);
            match self.repeat(&direct.rules, is_whole.then(|| direct.differences.clone()), &|ranks| {
                schedules::of_requests(&set, ranks)
            }) {
                Ok(trial) if trial.differences.is_empty() => return (trial, None),
                Ok(trial) => trials.push(trial),
                Err(_) if is_whole => {
                    trials.push(Trial { differences: direct.differences.clone(), rules: direct.rules.clone() });
                }
                Err(why) => doubt = Some(format!("the requests that took effect could not be repeated: {why}")),
            }
        }

        // If each destination agrees with some set, but no set with all destinations, a request has only some of its
        // effects.
        let agrees_once =
            |destination: &Destination| trials.iter().any(|trial| !trial.differences.contains_key(destination));
        let is_partial = direct.rules.keys().all(agrees_once);
        let total = |trial: &Trial| {
            trial
                .differences
                .values()
                .map(|differences| weight(differences))
                .fold((0, 0), |sum, own| (sum.0 + own.0, sum.1 + own.1))
        };
        let Some(mut best) = trials.into_iter().min_by_key(total) else { return (direct, doubt) };
        for difference in best.differences.values_mut().flatten() {
            difference.is_certain |= is_partial && matches!(difference.what, What::Added | What::Repeated);
        }

        // No further request can bring back the results of an accepted one.
        let is_loss = |difference: &Difference| {
            difference.is_certain
                && difference.what == What::Missing
                && difference.row.inputs().any(|input| self.accepted.contains(&input))
        };
        let doubt = doubt.filter(|_doubt| !best.differences.values().flatten().any(is_loss));
        (best, doubt)
    }
}
