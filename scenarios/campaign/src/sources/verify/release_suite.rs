//! The runs of a verification, in order. Fresh draws follow them.
//!
//! Each kept scenario of scenarios/catalog/release gets the same amount of work, so a cheap one gets more seeds. A
//! regression runs with one seed. A catalog scenario does too, but one that costs more than that amount runs only in
//! some campaigns. The tags `slow` and `fails-on-purpose` stay out. The suite counts runs instead of time, so a
//! faster machine gives the same answer. Deadlines are never extended. A run that finishes but is inconclusive is
//! retried with up to three other seeds.

use super::removed_conditions::RemovedConditions;
use super::{Index, kafka};
use crate::baseline::KnownBug;
use crate::engine::Source;
use crate::plan::{Demands, Identity, Kind, Named, Part, interleaved, seed_of};
use crate::record::Record;
use crate::sources::can_run_on;
use crate::swarm;
use broker_planted::Bug;
use scenarios_application::Finished;
use scenarios_file::{CatalogEntry, Software, kept_names};
use scenarios_runner::black_box;
use scenarios_spec::RunSpec;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};

/// The folders of kept scenarios, each with its part.
const KEPT: [(&str, Part); 4] =
    [("guards", Part::Catalog), ("dense", Part::Catalog), ("storms", Part::Swarm), ("draws", Part::Swarm)];
/// The cost of one run of each scenario, in simulated events. `cargo xtask order` writes the list.
const COSTS: &str = include_str!("../../../../catalog/release/costs.txt");
/// The work that each scenario gets, in the same unit.
const WORK: u64 = 20_000;
/// The scenarios that reach the most states for their cost, best first. `cargo xtask order` writes the list.
const FIRST: &str = include_str!("../../../../catalog/release/first.txt");
/// The runs that must be equal in two processes: on our broker, and on any other.
const COMPARED: [usize; 2] = [10, 3];
/// No kept scenario has an upgrade. These draws find a failure of one in ten with a probability of 95 %.
const UPGRADE_DRAWS: usize = 30;
/// The generated scenarios for a broker that a file describes. They find a failure of one in 30 with a probability of
/// 96 %.
const SYSTEM_DRAWS: usize = 100;
const RETRIES: u64 = 3;

type Runs = Vec<(Part, String)>;

pub struct ReleaseSuite {
    software: Software,
    campaign: u64,
    pub bug: Option<Bug>,
    /// By name, with the swarm.
    scenarios: BTreeMap<String, Named>,
    runs: Runs,
    /// The number of scenarios that this broker cannot run.
    left_out: usize,
    index: Mutex<Index>,
    order: kafka::Order,
    removed: Option<RemovedConditions>,
    /// The version or folder of Apache Kafka whose index of branches the runs fill.
    pub indexed: Option<String>,
    /// What is tested, for the verdict.
    pub build: String,
    /// Each changed line and branch must run.
    pub needs_all_changes: bool,
    /// The tested code is that of the baseline.
    pub is_unchanged: bool,
}

fn of_part<T: ToString>(part: Part, names: impl IntoIterator<Item = T>) -> Runs {
    names.into_iter().map(|name| (part, name.to_string())).collect()
}

/// The regressions come first.
fn catalog() -> Runs {
    let entries = scenarios_file::list_catalog().into_iter();
    let (regressions, others): (Vec<CatalogEntry>, Vec<_>) = entries
        .filter(|entry| entry.is_default() && !entry.fails_on_purpose())
        .partition(|entry| entry.is_in("regressions"));
    let [regressions, others] = [regressions, others].map(|entries| interleaved(entries.into_iter()));
    [of_part(Part::Regressions, regressions), of_part(Part::Catalog, others)].concat()
}

/// The cost of each scenario's run. A scenario that is not listed yet gets one seed.
fn costs() -> impl Fn(&str) -> u64 {
    let entry = |line: &'static str| line.split_once(' ').and_then(|(name, cost)| Some((name, cost.parse().ok()?)));
    let costs: BTreeMap<&str, u64> = COSTS.lines().filter_map(entry).collect();
    move |name| costs.get(name).copied().unwrap_or(WORK)
}

/// The most productive scenarios come first, so that most faulty builds fail early. The kept scenarios are cheaper than
/// the catalog, so all their seeds follow.
fn on_own_broker(campaign: u64) -> Runs {
    let cost = costs();
    let kept: Runs = KEPT.iter().flat_map(|(folder, part)| of_part(*part, kept_names(folder))).collect();
    let round = |nth: u64| {
        kept.iter()
            .filter(|(_, name)| nth < (WORK + cost(name) / 2) / cost(name) || nth == 0)
            .cloned()
            .collect::<Runs>()
    };
    let rounds = (0..).map(round).take_while(|runs| !runs.is_empty());

    let mut written = catalog();
    written.retain(|(part, name)| {
        let lot = xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), campaign) % cost(name);
        *part == Part::Regressions || lot < WORK || FIRST.lines().any(|first| first == name)
    });
    let mut rest: Runs = rounds.chain([written, of_part(Part::Catalog, kept_names("long"))]).flatten().collect();

    let mut runs = Runs::new();
    for first in FIRST.lines() {
        if let Some(position) = rest.iter().position(|(_, name)| name == first) {
            runs.push(rest.remove(position));
        }
    }
    runs.append(&mut rest);
    runs
}

/// The generated scenarios come first, because they are shorter and also hit the dependencies.
fn on_system() -> Runs {
    let written = catalog().into_iter().map(|(_, name)| (Part::Catalog, name));
    of_part(Part::Swarm, [swarm::NAME; SYSTEM_DRAWS]).into_iter().chain(written).collect()
}

fn for_upgrade() -> Runs {
    let has_upgrade = |name: &str| {
        scenarios_file::find(name).is_some_and(|loaded| loaded.scenario.actions().any(|action| action.is_upgrade()))
    };
    let written = catalog().into_iter().filter(|(_, name)| has_upgrade(name));
    written.chain(of_part(Part::Swarm, [swarm::NAME; UPGRADE_DRAWS])).collect()
}

impl ReleaseSuite {
    /// The shipped index orders the runs until `index` is complete. Most branches keep their hashes in another version.
    pub fn new(software: &Software, index: Index, campaign: u64, bug: Option<Bug>) -> Self {
        let order = match software {
            Software::BuiltIn { .. } | Software::Described(_) => kafka::Order::default(),
            Software::Apache(_) if software.has_upgrade() => kafka::Order::default(),
            Software::Apache(_) if index.is_complete() => kafka::Order::new(software, &index),
            Software::Apache(_) => kafka::Order::new(software, &Index::shipped()),
        };
        let (mut runs, has_known_bugs) = match software {
            Software::BuiltIn { .. } => (on_own_broker(campaign), false),
            Software::Apache(_) if software.has_upgrade() => (for_upgrade(), false),
            Software::Apache(_) => (of_part(Part::Catalog, order.names()), true),
            Software::Described(_) => (on_system(), false),
        };
        let keeps_required_steps = match software {
            Software::BuiltIn { .. } | Software::Apache(_) => true,
            // Another broker may never send the message that a step waits for. The report counts the effects.
            Software::Described(_) => false,
        };

        let mut scenarios = BTreeMap::from([(swarm::NAME.to_owned(), Named::swarm().on(software))]);
        for (_, name) in &runs {
            scenarios.entry(name.clone()).or_insert_with(|| {
                let mut scenario = scenarios_file::find(name).expect("it was listed").scenario;
                scenario.steps.iter_mut().for_each(|step| step.required &= keeps_required_steps);
                Named::for_broker(name, scenario).on(software)
            });
        }
        let all = scenarios.len();
        scenarios.retain(|_, named| named.is_swarm() || can_run_on(software, &named.scenario));
        runs.retain(|(_, name)| scenarios.contains_key(name));

        let compared = COMPARED[usize::from(software.runs_as_guests())];
        let sample = runs.iter().step_by((runs.len() / compared).max(1)).take(compared).map(|(_, name)| name);
        runs.extend(of_part(Part::Determinism, sample));
        if has_known_bugs {
            runs.extend(of_part(Part::KnownBugs, KnownBug::all().map(|bug| bug.scenario)));
        }
        let left_out = all - scenarios.len() + order.left_out;
        ReleaseSuite {
            software: software.clone(),
            campaign,
            bug,
            scenarios,
            runs,
            left_out,
            index: index.into(),
            order,
            removed: None,
            indexed: None,
            build: String::new(),
            needs_all_changes: false,
            is_unchanged: false,
        }
    }

    /// Repeats the first runs on the baseline, to watch the conditions that the patch has removed.
    pub fn watch_removed_conditions(&mut self, baseline: &Software) {
        self.removed = RemovedConditions::new(&self.software, baseline);
    }

    /// See [`Named::run_to_end`].
    pub fn run_to_end(&mut self) {
        self.scenarios.values_mut().for_each(Named::run_to_end);
    }

    pub fn waive(&mut self, waivers: &[reports::Waiver]) {
        for named in self.scenarios.values_mut() {
            named.scenario.expect.add_waivers(waivers);
            named.flags.extend(waivers.iter().flat_map(|name| ["--waive".to_owned(), name.to_string()]));
        }
    }

    /// Each scenario once. The suite decides their order.
    pub fn scenarios(&self) -> Vec<Named> {
        self.scenarios.values().cloned().collect()
    }

    fn demands(&self) -> Demands {
        let software = scenarios_spec::node_software(&self.software, None, Default::default());
        let checks = checker::CHECKS.iter().filter(|check| software.behavior().turns_off(check.id).is_none());
        let (is_apache_kafka, untested) = match &self.software {
            Software::BuiltIn { .. } => (false, None),
            Software::Apache(_) => (true, None),
            Software::Described(system) => (false, Some(black_box::untested(system))),
        };
        Demands {
            runs: self.runs.iter().map(|(part, _)| *part).collect(),
            checks: checks.map(|check| check.id.to_owned()).collect(),
            left_out: self.left_out as u64,
            removed_places: self.removed.as_ref().map(|removed| removed.places.clone()).unwrap_or_default(),
            needs_all_changes: self.needs_all_changes,
            is_apache_kafka,
            untested,
            is_unchanged: self.is_unchanged,
            build: self.build.clone(),
        }
    }

    /// The number of runs in the suite.
    pub fn needed(&self) -> u64 {
        self.runs.len() as u64
    }

    fn run(&self, k: u64) -> Option<&(Part, String)> {
        self.runs.get(usize::try_from(k).ok()?)
    }

    fn name_of(&self, k: u64) -> &str {
        self.run(k).map_or(swarm::NAME, |(_, name)| name)
    }
}

impl Source for ReleaseSuite {
    fn spec(&self, k: u64) -> RunSpec {
        if let Some(bug) = self.known_bug(k) {
            let scenario = scenarios_file::find(bug.scenario).expect("a test finds each").scenario;
            return Named { scenario, named: bug.scenario.to_owned(), flags: Vec::new() }
                .on(&self.software)
                .spec(1, None);
        }
        let mut spec = self.scenarios[self.name_of(k)].spec(seed_of(self.campaign, k), self.bug);
        spec.add_crashes_at_change(self.order.crashes(k));
        spec
    }

    fn description(&self, _: &Identity) -> String {
        let apart = self.runs.iter().filter(|(part, _)| *part == Part::KnownBugs).count() as u64;
        let known_bugs = if apart > 0 { format!(", and {apart} more that look for known bugs") } else { String::new() };
        format!("a pass needs {}{known_bugs}", reports::text::counted(self.needed() - apart, "run"))
    }

    fn identify(&self, plan: &mut Identity) {
        plan.kind = Kind::Verify(self.demands());
    }

    fn arguments(&self) -> String {
        // A new index of branches changes the order of the runs, and where they crash a node.
        let crashes = Vec::from_iter((0..self.runs.len() as u64).map(|k| self.order.crashes(k)));
        format!("{:?} {crashes:?} {:?}", self.runs, self.demands())
    }

    fn finish(&self) {
        let save = |baseline: &String| self.index.lock().unwrap_or_else(PoisonError::into_inner).save(baseline);
        match self.indexed.as_ref().map(save) {
            Some(Ok(file)) => eprintln!("note: {} has the branches that these runs have reached", file.display()),
            Some(Err(error)) => eprintln!("note: the branches that these runs have reached cannot be kept: {error}"),
            None => {}
        }
    }

    fn follow_up(
        &self,
        record: &mut Record,
        spec: &RunSpec,
        run: &dyn Fn(RunSpec) -> io::Result<Record>,
    ) -> io::Result<()> {
        if let Some(removed) = &self.removed
            && record.k < kafka::DIRECTED as u64
            && let Some(twin) = removed.run_for(spec)
        {
            removed.add(record, &run(twin)?);
        }
        Ok(())
    }

    fn complete(&self, record: &mut Record, _: &RunSpec, _: Option<Finished>) {
        record.drawn = self.name_of(record.k) == swarm::NAME;
        if !record.drawn && !record.branches.is_empty() {
            self.index.lock().unwrap_or_else(PoisonError::into_inner).add(record);
        }
        record.branches = Vec::new();
    }

    fn known_bug(&self, k: u64) -> Option<KnownBug> {
        let (Part::KnownBugs, scenario) = self.run(k)? else { return None };
        KnownBug::all().find(|bug| bug.scenario == scenario)
    }

    fn is_compared(&self, k: u64) -> bool {
        matches!(self.run(k), Some((Part::Determinism, _)))
    }

    fn retries(&self, k: u64) -> u64 {
        if self.name_of(k) == swarm::NAME { 0 } else { RETRIES }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_set_has_exact_deadlines_and_only_fresh_draws_have_overtime() {
        let suite = ReleaseSuite::new(&Software::default(), Index::default(), 1, None);
        assert_eq!(suite.left_out, 0);
        assert!((0..suite.needed()).all(|k| !suite.spec(k).scenario.run.overtime));
        assert!(suite.spec(suite.needed()).scenario.run.overtime);
    }

    #[test]
    fn each_kept_scenario_gets_about_the_same_work() {
        let runs = on_own_broker(0);
        let cost = costs();
        for name in KEPT.iter().flat_map(|(folder, _)| kept_names(folder)) {
            let cost = cost(name);
            let seeds = runs.iter().filter(|(_, other)| *other == name).count() as u64;
            assert!(
                seeds == 1 && cost > WORK || (seeds * cost).abs_diff(WORK) <= cost / 2,
                "{name}: {seeds} seeds of {cost} events"
            );
        }
    }

    #[test]
    fn every_campaign_has_the_regressions_and_some_campaign_has_each_catalog_scenario() {
        let campaigns: Vec<Runs> = (0..100).map(on_own_broker).collect();
        let count = |run| campaigns.iter().filter(|runs| runs.contains(run)).count();
        let catalog = catalog();
        assert!(catalog.iter().all(|run| count(run) >= if run.0 == Part::Regressions { 100 } else { 1 }));
        assert!(catalog.iter().any(|run| count(run) < 50));
    }

    #[test]
    fn the_listed_scenarios_exist_and_run_first() {
        let runs = on_own_broker(0);
        assert!(FIRST.lines().eq(runs.iter().take(FIRST.lines().count()).map(|(_, name)| name)));
    }
}
