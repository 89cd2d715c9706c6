//! The signals of many runs.

use crate::model::signals::{FEATURES, Feature, Signal, Signals};
use crate::text::{counted, number};
use broker_types::lean::{LeanMap, LeanSet};
use serde::Serialize;

/// The most points of the curve.
const POINTS: usize = 100;

/// It does not depend on the order in which runs are added.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reach {
    /// The number of the first run with each signal, and how many runs had it.
    signals: LeanMap<Signal, (u64, u64)>,
    /// How many runs had any signal of a feature.
    features: LeanMap<Feature, u64>,
    /// The numbers of the runs.
    runs: Vec<u64>,
}

#[derive(Serialize)]
pub struct Row {
    pub feature: &'static str,
    pub runs: u64,
    pub signals: u64,
    /// Those that only one run has reached.
    pub reached_once: u64,
    /// Those that no run before the last quarter has reached.
    pub new_in_last_quarter: u64,
}

impl Reach {
    pub fn add(&mut self, run: u64, signals: &Signals) {
        self.runs.push(run);
        let mut features = LeanSet::new();
        for signal in signals.iter() {
            let (first, runs) = self.signals.entry(signal).or_insert((run, 0));
            (*first, *runs) = (run.min(*first), *runs + 1);
            features.extend(signal.feature());
        }
        features.into_iter().for_each(|feature| *self.features.entry(feature).or_default() += 1);
    }

    fn sorted_runs(&self) -> Vec<u64> {
        let mut runs = self.runs.clone();
        runs.sort();
        runs
    }

    /// Features that no run has reached have a row, too.
    pub fn rows(&self) -> Vec<Row> {
        let last_quarter = self.sorted_runs().get(self.runs.len() * 3 / 4).copied().unwrap_or(0);
        let mut features = FEATURES.to_vec();
        features.retain(|(feature, ..)| *feature != Feature::Application || self.features.contains_key(feature));
        features.sort();

        let row = |(feature, name, _)| {
            let own =
                self.signals.iter().filter(|(signal, _)| signal.feature() == Some(feature)).map(|(_, seen)| *seen);
            Row {
                feature: name,
                runs: self.features.get(&feature).copied().unwrap_or(0),
                signals: own.clone().count() as u64,
                reached_once: own.clone().filter(|(_, runs)| *runs == 1).count() as u64,
                new_in_last_quarter: own.filter(|(first, _)| *first >= last_quarter).count() as u64,
            }
        };
        features.into_iter().map(row).collect()
    }

    /// Numbers of runs, each with the number of signals that those have reached.
    pub fn curve(&self) -> Vec<(u64, u64)> {
        let (runs, points) = (self.sorted_runs(), self.runs.len().min(POINTS));
        let reached = |count: usize| self.signals.values().filter(|(first, _)| *first <= runs[count - 1]).count();
        (1..=points)
            .map(|point| runs.len() * point / points)
            .map(|count| (count as u64, reached(count) as u64))
            .collect()
    }

    /// `None` without signals, as in the shards of earlier releases.
    pub fn sentence(&self) -> Option<String> {
        let late = number(self.rows().iter().map(|row| row.new_in_last_quarter).sum());
        let (all, last) = (
            counted(self.signals.len() as u64, "coverage feature"),
            counted(self.runs.len().div_ceil(4) as u64, "run"),
        );
        (!self.signals.is_empty()).then(|| format!("The runs reached {all}; {late} of them only in the last {last}."))
    }

    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        serde_json::json!({ "signals": self.signals.len(), "features": self.rows(), "curve": self.curve() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_is_new_in_the_run_with_the_lowest_number() {
        let mut reach = Reach::default();
        for (run, marks) in [(6, "rebalance lock-expired"), (0, "isr-shrunk"), (4, "isr-shrunk"), (2, "rebalance")] {
            reach.add(run, &marks.split(' ').map(Signal::of_mark).collect());
        }
        assert_eq!(reach.curve(), [(1, 1), (2, 2), (3, 2), (4, 3)]);

        let rows = reach.rows().into_iter().filter(|row| row.runs > 0);
        let rows = Vec::from_iter(rows.map(|row| (row.feature, row.runs, row.reached_once, row.new_in_last_quarter)));
        assert_eq!(rows, [("replication", 2, 0, 0), ("consumer groups", 2, 0, 0), ("share groups", 1, 1, 1)]);
    }
}
