//! The impact of many runs: the median and the worst of each kind.

use super::{Impact, Kind};
use broker_types::lean::LeanMap;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// What a campaign keeps of an impact: each measured total, with the text of its worst entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Totals(Vec<(Kind, u64, String)>);

impl From<&Impact> for Totals {
    fn from(impact: &Impact) -> Self {
        let text = |kind| impact.worst(kind).map(super::Entry::text).unwrap_or_default();
        Totals(impact.totals().into_iter().map(|(kind, total)| (kind, total, text(kind))).collect())
    }
}

impl Totals {
    /// The number of records that were lost, repeated or kept from their readers.
    #[must_use]
    pub fn harmed_records(&self) -> u64 {
        let kinds = [Kind::Lost, Kind::WrittenTwice, Kind::DeletedEarly, Kind::NeverDelivered];
        kinds.into_iter().filter_map(|kind| self.get(kind)).fold(0, u64::saturating_add)
    }

    pub fn get(&self, kind: Kind) -> Option<u64> {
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
pub struct Spread {
    /// The number of runs for each amount.
    pub runs: LeanMap<u64, u64>,
    /// The first of the worst runs, and what it says.
    pub sample: Sample,
    pub text: String,
}

impl Spread {
    pub fn worst(&self) -> u64 {
        self.runs.last_key_value().map_or(0, |(amount, _)| *amount)
    }

    /// The number of runs with at least this amount.
    pub fn runs_from(&self, amount: u64) -> u64 {
        self.runs.range(amount..).map(|(_, runs)| runs).sum()
    }

    /// Of two in the middle, the worse one.
    pub fn median(&self) -> u64 {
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
pub struct Impacts {
    pub kinds: LeanMap<Kind, Spread>,
    /// The limits of `[expect] at-most`, if these are the runs of one scenario.
    limits: LeanMap<Kind, u64>,
    /// The files of [`Impacts::worst_run`].
    pub folder: Option<String>,
}

impl Impacts {
    pub fn add(&mut self, totals: &Totals, run: &Sample) {
        for (kind, amount, text) in &totals.0 {
            let spread = self.kinds.entry(*kind).or_default();
            if (*amount, Reverse(run.k)) > (spread.worst(), Reverse(spread.sample.k)) {
                (spread.sample, spread.text) = (run.clone(), text.clone());
            }
            *spread.runs.entry(*amount).or_default() += 1;
        }
    }

    /// If runs of the same scenario have different limits, the lowest counts.
    pub fn add_limits(&mut self, limits: &std::collections::BTreeMap<Kind, u64>) {
        for (kind, limit) in limits {
            let known = self.limits.entry(*kind).or_insert(*limit);
            *known = (*known).min(*limit);
        }
    }

    /// The largest percentage of a limit that a run has used. `None` without limits.
    pub fn use_of_limits(&self) -> Option<u64> {
        let used = |(kind, limit): (&Kind, &u64)| {
            self.kinds.get(kind).map_or(0, Spread::worst).saturating_mul(100) / limit.max(&1)
        };
        self.limits.iter().map(used).max()
    }

    /// The limit of a kind, and how far the worst run was from it.
    fn margin(&self, kind: Kind, worst: u64) -> String {
        match self.limits.get(&kind) {
            None => String::new(),
            Some(&limit) if worst > limit => format!("{}, exceeded by {}", kind.show(limit), kind.show(worst - limit)),
            Some(0) => kind.show(0),
            Some(&limit) => format!("{}, {} to spare", kind.show(limit), kind.show(limit - worst)),
        }
    }

    /// The kinds that some run had, the worst first.
    pub fn suffered(&self) -> impl Iterator<Item = (Kind, &Spread)> {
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
    pub fn worst_kind(&self) -> Option<&Spread> {
        self.suffered().find(|(kind, spread)| !kind.is_gauge() || !spread.text.is_empty()).map(|(_, spread)| spread)
    }

    /// The heads, and a row for lost records, for each kind that some run had, and for each kind with a limit.
    pub fn table(&self, title: &str, names_scenarios: bool) -> Vec<Vec<String>> {
        let has_limits = !self.limits.is_empty();
        let is_shown =
            |kind: &Kind, spread: &Spread| *kind == Kind::Lost || spread.worst() > 0 || self.limits.contains_key(kind);
        let rows = self.kinds.iter().filter(|(kind, spread)| is_shown(kind, spread)).map(|(kind, spread)| {
            let Sample { seed, scenario, .. } = &spread.sample;
            let mut row = vec![
                kind.label().to_owned(),
                format!("{} of {}", spread.runs_from(1), spread.runs_from(0)),
                kind.show(spread.median()),
                kind.show(spread.worst()),
            ];
            row.extend(has_limits.then(|| self.margin(*kind, spread.worst())));
            row.push(if names_scenarios && !seed.is_empty() { format!("{seed} of {scenario}") } else { seed.clone() });
            row
        });
        let heads =
            [title, "runs", "median", "worst"].into_iter().chain(has_limits.then_some("limit")).chain(["worst seed"]);
        let rows: Vec<_> = rows.collect();
        if rows.is_empty() { rows } else { [vec![heads.map(str::to_owned).collect()], rows].concat() }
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
                "limit": self.limits.get(kind),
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
            let mut impacts = Impacts::default();
            for k in order {
                let totals = Totals(vec![(Kind::Lost, [0, 9, 2, 9, 0][k], String::new())]);
                impacts.add(&totals, &Sample { k: k as u64, seed: k.to_string(), ..Sample::default() });
            }
            assert_eq!(impacts.table("", false)[1], ["records lost", "3 of 5", "2", "9", "1"]);
        }
    }
}
