//! The line that tests a fix. A changed program gives other runs, so one seed that passes proves little.

use scenarios_spec::MUSEUM;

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

/// Turns the command that repeats a failed run into one that tries its faults with enough seeds.
///
/// `None` unless it runs a user's program or Apache Kafka, with faults that another seed has too.
pub fn line(reproduce: &str, seed: u64, failed: u64, runs: u64) -> Option<String> {
    let (start, flags) = reproduce.split_once(&format!(" --seed {seed:016x}"))?;
    let (program, scenario) = start.split_once(" run ").filter(|_| !start.starts_with(MUSEUM))?;

    let own_flags = || flags.split(' ').take_while(|word| *word != "--");
    let has_guests = flags.contains(" -- ") || own_flags().any(|word| ["--system", "--kafka"].contains(&word));
    let is_of_one_seed = scenario == crate::swarm::NAME
        || own_flags().any(|word| ["--crash-point", "--until", "--from-wire"].contains(&word));
    (has_guests && !is_of_one_seed)
        .then(|| format!("{program} explore {scenario} --seeds {}{flags}", enough_seeds(failed, runs)))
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
    fn the_line_keeps_the_faults_and_the_command() {
        let of = |scenario, flags| line(&format!("trial run {scenario} --seed 0000000000000007{flags}"), 7, 4, 30);
        assert_eq!(
            of("a.toml", " -- go run . --until").unwrap(),
            "trial explore a.toml --seeds 44 -- go run . --until"
        );
        assert_eq!([of("a.toml", ""), of("swarm", " --kafka 4.3.1")], [None, None]);
    }
}
