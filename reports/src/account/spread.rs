//! The accounts of many runs: the median and the worst of each kind.

use super::{Account, Kind};
use broker_types::lean::LeanMap;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// What a campaign keeps of an account: each measured total, with the text of its worst entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Totals(Vec<(Kind, u64, String)>);

impl From<&Account> for Totals {
    fn from(account: &Account) -> Self {
        let text = |kind| account.worst(kind).map(super::Entry::text).unwrap_or_default();
        Totals(account.totals().into_iter().map(|(kind, total)| (kind, total, text(kind))).collect())
    }
}

impl Totals {
    /// The number of records that were lost, repeated or kept from their readers.
    #[must_use]
    pub fn harmed_records(&self) -> u64 {
        let kinds = [Kind::Lost, Kind::WrittenTwice, Kind::DeletedEarly, Kind::NeverDelivered];
        kinds.into_iter().filter_map(|kind| self.get(kind)).fold(0, u64::saturating_add)
    }

    pub(crate) fn get(&self, kind: Kind) -> Option<u64> {
        self.0.iter().find(|(other, ..)| *other == kind).map(|(_, amount, _)| *amount)
    }
}

/// One run of a campaign.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// Its number in the campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: String,
    pub reproduce: String,
}

/// One kind in all runs that measured it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Spread {
    /// The number of runs for each amount.
    pub(crate) runs: LeanMap<u64, u64>,
    /// The first of the worst runs, and what it says.
    pub(crate) sample: Sample,
    pub(crate) text: String,
}

impl Spread {
    pub(crate) fn worst(&self) -> u64 {
        self.runs.last_key_value().map_or(0, |(amount, _)| *amount)
    }

    /// The number of runs with at least this amount.
    pub(crate) fn runs_from(&self, amount: u64) -> u64 {
        self.runs.range(amount..).map(|(_, runs)| runs).sum()
    }

    /// Of two in the middle, the worse one.
    pub(crate) fn median(&self) -> u64 {
        let (mut seen, half) = (0, self.runs_from(0) / 2);
        let mut all = self.runs.iter();
        all.find(|(_, runs)| {
            seen += **runs;
            seen > half
        })
        .map_or(0, |(amount, _)| *amount)
    }
}

/// The order in which runs are added does not matter.
#[derive(Clone, Debug, Default)]
pub struct Accounts {
    pub(crate) kinds: LeanMap<Kind, Spread>,
    /// The files of [`Accounts::worst_run`].
    pub folder: Option<String>,
}

impl Accounts {
    pub fn add(&mut self, totals: &Totals, run: &Sample) {
        for (kind, amount, text) in &totals.0 {
            let spread = self.kinds.entry(*kind).or_default();
            if (*amount, Reverse(run.k)) > (spread.worst(), Reverse(spread.sample.k)) {
                (spread.sample, spread.text) = (run.clone(), text.clone());
            }
            *spread.runs.entry(*amount).or_default() += 1;
        }
    }

    /// The kinds that some run had, the worst first.
    pub(crate) fn suffered(&self) -> impl Iterator<Item = (Kind, &Spread)> {
        self.kinds.iter().filter(|(_, spread)| spread.worst() > 0).map(|(kind, spread)| (*kind, spread))
    }

    /// Whether run `k` is the worst one of any kind.
    #[must_use]
    pub fn names_run(&self, k: u64) -> bool {
        self.kinds.values().any(|spread| spread.sample.k == k)
    }

    /// The run with the most of the worst kind.
    #[must_use]
    pub fn worst_run(&self) -> Option<&Sample> {
        self.worst_kind().map(|spread| &spread.sample)
    }

    /// An ordinary latency or lag has no text.
    pub(crate) fn worst_kind(&self) -> Option<&Spread> {
        self.suffered().find(|(kind, spread)| !kind.is_gauge() || !spread.text.is_empty()).map(|(_, spread)| spread)
    }

    /// The heads, and a row for lost records and for each kind that some run had.
    pub(crate) fn table(&self, names_scenarios: bool) -> Vec<Vec<String>> {
        let shown = self.kinds.iter().filter(|(kind, spread)| **kind == Kind::Lost || spread.worst() > 0);
        let rows = shown.map(|(kind, spread)| {
            let Sample { seed, scenario, .. } = &spread.sample;
            vec![
                kind.label().to_owned(),
                format!("{} of {}", spread.runs_from(1), spread.runs_from(0)),
                kind.show(spread.median()),
                kind.show(spread.worst()),
                if names_scenarios && !seed.is_empty() { format!("{seed} of {scenario}") } else { seed.clone() },
            ]
        });
        let heads = ["", "runs", "median", "worst", "worst seed"].map(str::to_owned).to_vec();
        let rows: Vec<_> = rows.collect();
        if rows.is_empty() { rows } else { [vec![heads], rows].concat() }
    }

    #[must_use]
    pub fn json(&self) -> Value {
        let kinds = self.kinds.iter().map(|(kind, spread)| {
            let Sample { scenario, seed, reproduce, .. } = &spread.sample;
            let run = json!({ "scenario": scenario, "seed": seed, "reproduce": reproduce, "text": spread.text });
            json!({
                "kind": kind,
                "measured_runs": spread.runs_from(0),
                "affected_runs": spread.runs_from(1),
                "median": spread.median(),
                "worst": spread.worst(),
                "worst_run": (spread.worst() > 0).then_some(run),
            })
        });
        kinds.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_and_the_first_worst_run_do_not_depend_on_the_order() {
        for order in [[0, 1, 2, 3, 4], [4, 3, 2, 1, 0]] {
            let mut accounts = Accounts::default();
            for k in order {
                let totals = Totals(vec![(Kind::Lost, [0, 9, 2, 9, 0][k], String::new())]);
                accounts.add(&totals, &Sample { k: k as u64, seed: k.to_string(), ..Sample::default() });
            }
            assert_eq!(accounts.table(false)[1], ["records lost", "3 of 5", "2", "9", "1"]);
        }
    }
}
