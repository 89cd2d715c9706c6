//! The runs in which `trial bugs score` looks for planted bugs.

use super::ScoreArgs;
use super::search::Draw;
use broker_planted::Bug;
use scenarios_campaign::engine::Source;
use scenarios_campaign::plan::{Named, seed_of};
use scenarios_campaign::sources::verify::ReleaseSuite;
use scenarios_runner::planted_bugs::PlantedBug;
use scenarios_spec::RunSpec;

pub(super) struct Runs {
    pub(super) campaign: u64,
    count: u64,
    /// Those of `verify`; empty for the swarm. A run is either for the bugs that its scenario was written for, or for all others.
    kept: Vec<(RunSpec, bool)>,
}

fn is_own(bug: Bug, spec: &RunSpec) -> bool {
    PlantedBug::of(bug).scenario == spec.named
}

impl Runs {
    pub(super) fn new(args: &ScoreArgs, bugs: &[Bug]) -> Self {
        let campaign = args.campaign;
        if !args.verify {
            return Runs { campaign, count: args.runs, kept: Vec::new() };
        }

        // The own scenarios come first, because each bug that they find saves many runs.
        let set = ReleaseSuite::new(&Default::default(), Default::default(), campaign, None);
        let all = || (0..set.needed()).map(|k| set.spec(k));
        let own = all().filter(|spec| !args.without_own && bugs.iter().any(|bug| is_own(*bug, spec)));
        let kept: Vec<_> = own.map(|spec| (spec, true)).chain(all().map(|spec| (spec, false))).collect();
        Runs { campaign, count: kept.len() as u64, kept }
    }

    pub(super) fn subject(&self) -> &'static str {
        if self.kept.is_empty() { "The swarm" } else { "The set of `verify`" }
    }

    pub(super) fn seed(&self, k: u64) -> u64 {
        self.kept.get(k as usize).map_or(seed_of(self.campaign, k), |(spec, _)| spec.seed)
    }

    pub(super) fn spec(&self, seed: u64, bug: Option<Bug>) -> RunSpec {
        match self.kept.iter().find(|(spec, _)| spec.seed == seed) {
            Some((spec, _)) => RunSpec { bug, ..spec.clone() },
            None => Named::swarm().spec(seed, bug),
        }
    }

    /// `None` after the last one.
    pub(super) fn run(&self, k: u64, bugs: &[Bug]) -> Option<Draw> {
        let mut bugs = bugs.to_vec();
        if let Some((spec, is_for_own)) = self.kept.get(k as usize) {
            bugs.retain(|bug| is_own(*bug, spec) == *is_for_own);
        }
        (k < self.count).then(|| Draw::of(&self.spec(self.seed(k), None).scenario, self.seed(k), &bugs))
    }
}
