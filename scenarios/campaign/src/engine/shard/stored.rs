//! Reads what earlier releases have stored with their shards.

use crate::baseline::GAP;
use crate::engine::Reduction;
use crate::engine::shard::Header;
use crate::record::{FixTest, Record};
use checker::RequirementKind;
use reports::Seed;
use reports::kinds::Standing;
use scenarios_host::machine::Dependencies;
use std::path::{Path, PathBuf};

/// The file with which releases up to 0.5.0 marked a shard that a later command had refused to resume. A merge must not
/// take such a shard for the results of that command.
pub(crate) fn refusal_of(shard: &Path) -> PathBuf {
    shard.with_extension("refused")
}

impl Header {
    /// Adds what older shards have only in the command of a run.
    pub(crate) fn upgrade(&self, mut record: Record) -> Record {
        if self.plan.seed.is_some() && record.crash_point.is_none() {
            let mut words = record.reproduce.split(' ').skip_while(|word| *word != "--crash-point");
            record.crash_point = words.nth(1).and_then(|nth| nth.parse().ok());
        }
        if let Some(file) = &mut record.file {
            file.text = scenarios_file::with_former_defaults(&file.text);
        }
        if let Some(why) = &record.gap {
            let gap = RequirementKind::Coverage.missing(GAP, why);
            let decision = record.decisions.get(GAP);
            let is_accepted = decision.is_some_and(|decision| decision.standing == Standing::Accepted);
            record.requirements.add(if is_accepted { gap.waived() } else { gap });
        }
        if !self.has_fix_tests && record.problem.is_some() && !record.is(checker::Verdict::Inconclusive) {
            record.fix_test = FixTest::of_older_shard(&record.reproduce, record.seed);
        }
        record
    }

    /// `dependencies` are those of all shards so far, which are of one build.
    pub(crate) fn upgrade_dependencies(&self, dependencies: &mut Dependencies) {
        if !self.has_full_hashes {
            dependencies.mark_short_hashes();
        }
    }

    pub(crate) fn upgrade_reduction(&self, mut reduction: Reduction) -> Reduction {
        if !self.has_fix_tests {
            let (before, after) = &reduction.command;
            reduction.fix_test = FixTest::of_older_shard(&format!("{before}file{after}"), reduction.seed);
        }
        reduction
    }
}

impl FixTest {
    /// The shards of releases up to 0.3.0 have only the command of the run.
    fn of_older_shard(command: &str, seed: Seed) -> Option<Self> {
        let (start, arguments) = command.split_once(&format!(" --seed {seed}"))?;
        let (_, scenario) = start.split_once(" run ").filter(|_| !start.starts_with(scenarios_spec::MUSEUM))?;
        let has = |flag| arguments.split(' ').take_while(|word| *word != "--").any(|word| word == flag);

        let has_guests = arguments.contains(" -- ") || has("--system") || has("--compose") || has("--kafka");
        let is_of_one_seed = scenario == crate::swarm::NAME || has("--crash-point") || has("--from-wire");
        (has_guests && !is_of_one_seed).then(|| FixTest { scenario: scenario.into(), arguments: arguments.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_in_an_older_shard_gets_its_crash_point_from_its_command() {
        let point = |seed: Option<u64>| {
            let plan = serde_json::json!({ "campaign": 0, "shard": [0, 1], "scenarios": ["a"], "seed": seed });
            let header = serde_json::json!({ "schema": "", "build": "", "digest": "", "plan": plan });
            let record = Record { reproduce: "trial run a --seed 1 --crash-point 7".to_owned(), ..Record::default() };
            serde_json::from_value::<Header>(header).unwrap().upgrade(record).crash_point
        };
        assert_eq!([Some(1), None].map(point), [Some(7), None]);
    }
}
