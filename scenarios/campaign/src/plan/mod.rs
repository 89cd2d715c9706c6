//! Which runs a campaign has.

pub mod declared;
mod demands;
mod fixes;
mod kind;
pub mod mutants;

pub use demands::Demands;
pub(crate) use demands::Part;
pub(crate) use fixes::TestedFix;
pub use fixes::TestedFixes;
pub(crate) use kind::{
    EmptyShard, Failures, Faults, Fingerprints, FinishedShard, FirstRun, Page, Properties, WorstRuns,
};
pub use kind::{HUNT_RUNS, Kind};

use crate::swarm;
use broker_planted::Bug;
use broker_types::lean::LeanMap;
use checker::Requirements;
use scenarios_file::{CatalogEntry, Scenario, Software};
use scenarios_spec::RunSpec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;

/// The seed of run `k`: xxh3 (64 bits) over the campaign and `k`, eight bytes little-endian each.
#[must_use]
pub fn seed_of(campaign: u64, k: u64) -> u64 {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&campaign.to_le_bytes());
    bytes[8..].copy_from_slice(&k.to_le_bytes());
    xxhash_rust::xxh3::xxh3_64(&bytes)
}

/// A scenario with its name on the command line.
#[derive(Clone, Debug)]
pub struct Named {
    pub scenario: Scenario,
    /// The name in the catalog, or the file.
    pub named: String,
    /// Arguments such as `--set`. The scenario already has their effect.
    pub flags: Vec<String>,
}

impl Named {
    /// Stands for another scenario with each seed.
    pub fn swarm() -> Self {
        let scenario = Scenario { name: swarm::NAME.to_owned(), is_generated: true, ..Scenario::default() };
        Named { scenario, named: swarm::NAME.to_owned(), flags: Vec::new() }
    }

    /// The swarm, with only those seeds that draw a storm.
    pub fn storms() -> Self {
        let mut storms = Named::swarm();
        storms.scenario.tags.push(swarm::stress::TAG.to_owned());
        storms
    }

    pub fn has_only_storms(&self) -> bool {
        !self.scenario.tags.is_empty() && self.is_swarm()
    }

    pub fn on(mut self, software: &Software) -> Self {
        self.scenario.use_software(software);
        self
    }

    /// A scenario for a test of the broker, which passes with the losses that Kafka documents.
    pub fn for_broker(named: &str, mut scenario: Scenario) -> Self {
        scenario.expect.allow_losses();
        Named { scenario, named: named.to_owned(), flags: Vec::new() }
    }

    /// Turns `fail-fast` off. A known failure can be the first violation of a run, and must not hide the rest of that
    /// run.
    pub fn run_to_end(&mut self) {
        if std::mem::take(&mut self.scenario.run.fail_fast) {
            self.flags.push("--run-to-end".to_owned());
        }
    }

    pub fn is_swarm(&self) -> bool {
        // Its settings are those that each draw keeps.
        let mut bare = Named::swarm().on(&self.scenario.cluster.software).scenario;
        bare.cluster.config.clone_from(&self.scenario.cluster.config);
        bare.take_given(&self.scenario);
        bare.tags.clone_from(&self.scenario.tags);
        self.named == swarm::NAME && self.scenario == bare
    }

    pub fn spec(&self, seed: u64, bug: Option<Bug>) -> RunSpec {
        let mut scenario = if self.is_swarm() {
            swarm::draw_for(&self.scenario.cluster.software, &self.scenario.cluster.config, seed)
        } else {
            self.scenario.clone()
        };
        scenario.take_given(&self.scenario);
        RunSpec { settings: self.flags.clone(), bug, ..RunSpec::new(&self.named, scenario, seed) }
    }
}

/// What a campaign runs.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Not empty. Runs take them in turn.
    pub scenarios: Vec<Named>,
    /// The number from which all seeds are derived.
    pub campaign: u64,
    /// The number of runs in all shards together; `None`: until stopped.
    pub runs: Option<u64>,
    /// The index of this shard, from 0, and the number of shards.
    pub shard: (u64, u64),
    /// How many runs go on at the same time.
    pub jobs: usize,
    /// The bug to plant in every run.
    pub bug: Option<Bug>,
    /// Whether failing runs, and some passing ones, are repeated in another process.
    pub compare: bool,
    /// Empty, or the `KEY=VALUE` by which each scenario differs from the others. They then get the same seeds.
    pub settings: Vec<String>,
    /// The seed of all runs, if they differ only in their crash points.
    pub seed: Option<u64>,
    /// Empty, or the crash point of each run.
    pub crash_points: Vec<u32>,
    /// The user has chosen the scenarios, so the campaign passes only if each of them has run.
    pub needs_each: bool,
    /// See [`declared`].
    pub declared: Requirements,
}

/// What the results of a campaign state about its plan.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub campaign: u64,
    pub runs: Option<u64>,
    pub shard: (u64, u64),
    pub bug: Option<String>,
    pub scenarios: Vec<String>,
    /// [`Plan::settings`], each with the name of its scenario.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compared: Vec<(String, String)>,
    /// See [`Software::identity`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub kafka: String,
    /// Those of a patch, or since a baseline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_methods: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_each: bool,
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub declared: Requirements,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_only_storms: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed_places: Vec<reports::changes::Place>,
    #[serde(flatten)]
    pub kind: Kind,
}

impl Identity {
    pub(crate) fn properties(&self) -> Properties {
        self.kind.properties()
    }

    /// The number of runs at the start of the campaign that belong to every shard.
    pub(crate) fn common_runs(&self) -> u64 {
        match self.properties().first_run {
            FirstRun::Ordinary => 0,
            FirstRun::Precondition => 1,
            FirstRun::Controls => self.scenarios.len() as u64,
        }
    }

    /// Whether run `k` belongs to this shard.
    pub(crate) fn has_run(&self, k: u64) -> bool {
        let (shard, of) = self.shard;
        (k % of == shard || k < self.common_runs()) && self.runs.is_none_or(|runs| k < runs)
    }

    /// Whether run `k` can have this seed.
    pub(crate) fn allows_seed(&self, k: u64, seed: u64) -> bool {
        let round = k / self.compared.len().max(1) as u64;
        let planned = self.seed.unwrap_or(seed_of(self.campaign, round));
        match &self.kind {
            Kind::Explore if self.has_only_storms => seed == next_storm(planned, k),
            Kind::Fixes(tested) if round == 0 => seed == tested.first_seed,
            Kind::Explore | Kind::Fixes(_) => seed == planned,
            // If the application fails at another input rate without any fault, that run takes the place of run `k`.
            Kind::Hunt => seed == planned || seed == seed_of(self.campaign, 0),
            // An inconclusive run gets another seed.
            Kind::Verify(_) => true,
            // The control runs decide which scenario a mutant gets first, and with it the seed.
            Kind::Mutants(_) => true,
        }
    }

    /// The name of the HTML report of this shard.
    pub(crate) fn page_name(&self) -> String {
        match (self.properties().page, self.shard) {
            // Shards can share their folder.
            (Page::Unsharded(_) | Page::Numbered, (shard, of @ 2..)) => format!("shard-{shard}-of-{of}.html"),
            (Page::Unsharded(name), _) => name.to_owned(),
            (Page::Always(_) | Page::Numbered, _) => self.merged_page_name(),
        }
    }

    pub(crate) fn merged_page_name(&self) -> String {
        match self.properties().page {
            Page::Always(name) => name.to_owned(),
            Page::Unsharded(_) | Page::Numbered => format!("campaign-{:016x}.html", self.campaign),
        }
    }

    /// The number of runs in this shard.
    pub fn own_runs(&self) -> Option<u64> {
        let (shard, of) = self.shard;
        let below = |end: u64| end.saturating_sub(shard).div_ceil(of);
        let common = self.common_runs();
        self.runs.map(|runs| common.min(runs) + below(runs).saturating_sub(below(common)))
    }

    /// Whether a pass needs a run of each scenario. Only a stated or default number of runs can make the campaign a
    /// sample of the catalog; the speed of the machine must not.
    pub(crate) fn needs_each_scenario(&self) -> bool {
        self.needs_each || self.runs.is_none()
    }

    /// The scenarios that have none of the `finished` runs, and none in another shard.
    pub(crate) fn without_run(&self, finished: &BTreeSet<u64>) -> Vec<String> {
        let (count, (shard, of)) = (self.scenarios.len() as u64, self.shard);
        let have_run: BTreeSet<u64> = finished.iter().filter_map(|k| k.checked_rem(count)).collect();
        // If the first two runs of a scenario are in this shard, all of them are.
        let is_elsewhere = |index: u64| {
            [index, index + count].iter().any(|k| k % of != shard && self.runs.is_none_or(|runs| *k < runs))
        };

        let missing = (0..count).filter(|index| !have_run.contains(index) && !is_elsewhere(*index));
        let name = |index: usize| match self.compared.get(index) {
            Some((setting, _)) => format!("{} with {setting}", self.scenarios[index]),
            None => self.scenarios[index].clone(),
        };
        missing.map(|index| name(index as usize)).collect()
    }
}

impl Plan {
    /// Campaign 0 over these scenarios, in one shard and on one thread, until it is stopped.
    #[must_use]
    pub fn new(scenarios: Vec<Named>) -> Self {
        Plan {
            scenarios,
            campaign: 0,
            runs: None,
            shard: (0, 1),
            jobs: 1,
            bug: None,
            compare: true,
            settings: Vec::new(),
            seed: None,
            crash_points: Vec::new(),
            needs_each: false,
            declared: Requirements::default(),
        }
    }

    pub fn identity(&self) -> Identity {
        let changes = self.scenarios.first().and_then(|first| first.scenario.cluster.software.changes());
        Identity {
            campaign: self.campaign,
            runs: self.runs,
            seed: self.seed,
            needs_each: self.needs_each,
            declared: self.declared.clone(),
            has_only_storms: self.scenarios.iter().any(Named::has_only_storms),
            shard: self.shard,
            changed_methods: changes.as_ref().map(|changes| changes.methods.clone()),
            changed_places: changes.map(|changes| changes.places).unwrap_or_default(),
            kind: Kind::Explore,
            kafka: self.scenarios.first().map(|one| one.scenario.cluster.software.identity()).unwrap_or_default(),
            bug: self.bug.map(|bug| bug.id().to_owned()),
            scenarios: self.scenarios.iter().map(|one| one.named.clone()).collect(),
            compared: self
                .settings
                .iter()
                .cloned()
                .zip(self.scenarios.iter().map(|one| one.scenario.name.clone()))
                .collect(),
        }
    }

    /// The number of runs in this shard.
    #[must_use]
    pub fn own_runs(&self) -> Option<u64> {
        self.identity().own_runs()
    }

    pub fn spec(&self, k: u64) -> RunSpec {
        let (named, seed) = self.run(k);
        let mut spec = named.spec(seed, self.bug);
        if let Some(nth) = usize::try_from(k).ok().and_then(|k| self.crash_points.get(k)) {
            spec.add_crash_point(*nth);
        }
        spec
    }

    /// The scenario and seed of run `k`.
    #[must_use]
    pub fn run(&self, k: u64) -> (&Named, u64) {
        let at = usize::try_from(k % self.scenarios.len() as u64).unwrap_or(0);
        let named = &self.scenarios[at];
        let seed = self.seed.unwrap_or(seed_of(self.campaign, k / self.settings.len().max(1) as u64));
        (named, if named.has_only_storms() { next_storm(seed, k) } else { seed })
    }
}

/// The seed alone must draw the storm again.
fn next_storm(mut seed: u64, k: u64) -> u64 {
    while !swarm::stress::is_drawn(seed) {
        seed = seed_of(seed, k);
    }
    seed
}

/// The names of scenarios, one of each folder in turn, so that a short campaign reaches all families.
pub fn interleaved(entries: impl Iterator<Item = CatalogEntry>) -> Vec<String> {
    let (mut taken, mut names) = (LeanMap::new(), Vec::new());
    for entry in entries {
        let round = taken.entry(Path::new(&entry.path).with_file_name("")).or_insert(0);
        *round += 1;
        names.push((*round, entry.name));
    }
    names.sort_by_key(|(round, _)| *round);
    names.into_iter().map(|(_, name)| name).collect()
}
