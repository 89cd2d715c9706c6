//! The line that tests a fix. A changed program gives other runs, so one seed that passes proves little.

use scenarios_program::shell::{program, quote_path};
use scenarios_spec::{ClientSpec, RunSpec};
use serde::{Deserialize, Serialize};

/// The chance that all seeds pass although nothing was fixed.
const CHANCE: f64 = 0.01;
const FEWEST_SEEDS: u64 = 10;
const MOST_SEEDS: u64 = 100_000;

/// How many seeds must pass after `failed` of `runs` have failed. Laplace's rule allows for a rate that few runs have measured.
fn enough_seeds(failed: u64, runs: u64) -> u64 {
    let (mut seeds, mut chance) = (0, 1.0);
    while chance > CHANCE && seeds < MOST_SEEDS {
        seeds += 1;
        chance *= 1.0 - (failed as f64 + 1.0) / (runs as f64 + seeds as f64 + 1.0);
    }
    seeds.max(FEWEST_SEEDS)
}

/// A campaign that tries the faults of a failed run with other seeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FixTest {
    /// Quoted for a shell, like the arguments.
    pub(crate) scenario: String,
    pub(crate) arguments: String,
}

impl FixTest {
    /// `None` unless the run has a user's program or Apache Kafka, with faults that another seed has too.
    pub fn of(spec: &RunSpec) -> Option<Self> {
        let has_guests = match spec.clients {
            ClientSpec::Simulated(_) => true,
            ClientSpec::Workloads => spec.scenario.cluster.software.runs_as_guests(),
            _ => false,
        };
        let is_of_one_seed = spec.named == crate::swarm::NAME || spec.crash_point.is_some() || spec.until.is_some();
        if !has_guests || is_of_one_seed || spec.from_wire || spec.bug.is_some() {
            return None;
        }
        Some(FixTest { scenario: quote_path(&spec.named), arguments: spec.arguments_after_seed() })
    }

    /// Its command, with enough seeds for a failure that `failed` of `runs` have had.
    pub fn line(&self, failed: u64, runs: u64) -> String {
        let seeds = enough_seeds(failed, runs);
        format!("{} explore {} --runs {seeds}{}", program(), self.scenario, self.arguments)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_failure_needs_more_seeds() {
        // If the rate is certain to be a tenth, 0.9 to the power of 44 is the first below 1 %.
        assert_eq!(
            [(9, 9), (4, 30), (100_000, 1_000_000)].map(|(failed, runs)| enough_seeds(failed, runs)),
            [10, 44, 44]
        );
        assert!(enough_seeds(1, 10) > 44);
    }

    #[test]
    fn the_line_keeps_a_name_that_looks_like_a_command() {
        let test =
            FixTest { scenario: quote_path("a run --seed 7.toml"), arguments: " -- go run . --until".to_owned() };
        assert!(test.line(4, 30).ends_with(" explore 'a run --seed 7.toml' --runs 44 -- go run . --until"));
    }
}
