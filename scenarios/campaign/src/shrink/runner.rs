//! Runs candidates in parallel, with the results and the cost of running them in turn.

use super::outcome::Outcome;
use broker_planted::Bug;
use broker_types::lean::LeanMap;
use scenarios_file::Scenario;

pub(super) type Simulate<'a> = &'a (dyn Fn(&Scenario, u64, Option<Bug>) -> Outcome + Sync);

/// One run that the search may need.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) seed: u64,
    pub(super) bug: Option<Bug>,
}

type Key = (u128, u64, bool);

impl Attempt<'_> {
    fn key(&self) -> Key {
        (xxhash_rust::xxh3::xxh3_128(self.scenario.to_toml().as_bytes()), self.seed, self.bug.is_some())
    }
}

pub(super) struct Runner<'s> {
    simulate: Simulate<'s>,
    jobs: usize,
    /// Runs that the search has asked for.
    used: LeanMap<Key, Outcome>,
    /// Runs that spare jobs made in advance. They count against the budget only when the search asks for them.
    ahead: LeanMap<Key, Outcome>,
}

impl<'s> Runner<'s> {
    pub(super) fn new(simulate: Simulate<'s>, jobs: usize) -> Self {
        Runner { simulate, jobs, used: LeanMap::new(), ahead: LeanMap::new() }
    }

    /// The outcome of a run that the search has asked for before.
    pub(super) fn known(&self, attempt: &Attempt<'_>) -> Option<Outcome> {
        self.used.get(&attempt.key()).cloned()
    }

    /// Returns the outcome of `attempt`. Spare jobs work on the attempts that are likely to be `next`.
    pub(super) fn run(&mut self, attempt: &Attempt<'_>, next: &[Attempt<'_>]) -> Outcome {
        let simulate = self.simulate;
        let run = move |one: &Attempt<'_>| simulate(one.scenario, one.seed, one.bug);
        let outcome = self.ahead.remove(&attempt.key()).unwrap_or_else(|| {
            std::thread::scope(|scope| {
                let next = next.iter().map(|one| (one.key(), one));
                let new = next.filter(|(key, _)| !self.used.contains_key(key) && !self.ahead.contains_key(key));
                let spare = new.take(self.jobs.saturating_sub(1));
                let threads: Vec<_> = spare.map(|(key, one)| scope.spawn(move || (key, run(one)))).collect();
                let outcome = run(attempt);
                self.ahead.extend(threads.into_iter().filter_map(|thread| thread.join().ok()));
                outcome
            })
        });
        self.used.insert(attempt.key(), outcome.clone());
        outcome
    }
}
