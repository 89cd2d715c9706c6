//! The search, with rules in place of the simulation.

use super::outcome::{Ending, Outcome};
use super::shrunk::End;
use super::{Job, RUNS, Shrunk};
use broker_planted::Bug;
use scenarios_file::{Node, Scenario};

const LARGE: &str = r#"
name = "large"
defaults = "short"
cluster = { brokers = 5, config = { "min.insync.replicas" = 2, "replica.lag.time.max.ms" = 9000 } }
topic = [{ name = "a", partitions = 4 }, { name = "b" }]
workload = [{ produce = { topic = "a", clients = 3, rate = "6001/m", compression = "lz4" } }, { consume = { topic = "b" } }]
step = [{ at = "20s", wipe = { node = "broker-5", down = "1s" } }, { at = "30s", pause = { node = "broker-1", for = "1s" } }]
nemesis = [{ crash = { nodes = "any broker", every = "5s..9s", down = "1s" } }]
"#;

type Simulate = fn(&Scenario, u64, Option<Bug>) -> Outcome;

fn has(scenario: &Scenario, words: &[&str]) -> bool {
    let text = scenario.to_toml();
    words.iter().all(|word| text.contains(word))
}

fn outcome(scenario: &Scenario, check: Option<&str>) -> Outcome {
    Outcome {
        ending: check.map_or(Ending::Pass, |check| Ending::Violation { check: check.to_owned(), cause: None }),
        events: 10 + scenario.run.duration.0.as_secs(),
        fingerprint: xxhash_rust::xxh3::xxh3_128(scenario.to_toml().as_bytes()),
        effective: (0..scenario.steps.len()).collect(),
        ..Outcome::default()
    }
}

/// The seed 100 fails only as long as there are crashes. Odd seeds do not need them.
fn wipe_and_pause(scenario: &Scenario, seed: u64, _: Option<Bug>) -> Outcome {
    let is_lucky = seed % 2 == 1 || has(scenario, &["crash"]);
    outcome(scenario, (is_lucky && has(scenario, &["wipe", "pause", "lz4", "min.insync"])).then_some("lost-write"))
}

fn shrink(simulate: Simulate, jobs: usize, runs: u64) -> Shrunk {
    let job = Job { spec: &scenarios_spec::RunSpec::new("", LARGE.parse().unwrap(), 100), jobs, runs };
    super::search::search(&job, &simulate, &mut |_| true).unwrap()
}

#[test]
fn only_what_the_failure_needs_remains_even_if_that_takes_another_seed() {
    let shrunk = shrink(wipe_and_pause, 1, RUNS);
    assert!(shrunk.size().to_string().starts_with("2 faults, 1 workload, 1 setting, 2 nodes"), "{}", shrunk.size());
    assert_eq!(
        shrunk.claims(),
        ["10 of 20 seeds fail in this way.", "Each remaining fault is needed: if any one is removed, the run passes."]
    );
    let text = shrunk.to_toml();
    assert!(text.contains(r#"produce = { topic = "a", rate = "20/s", compression = "lz4" }"#), "{text}");
    let read: Scenario = text.parse().unwrap();
    assert!(read.topics.len() == 1 && read.run.duration.0.as_secs() < 10, "{text}");
    assert_eq!(wipe_and_pause(&read, read.run.seed.unwrap(), None).ending.check(), Some("lost-write"));
}

#[test]
fn every_candidate_runs_on_the_broker_of_the_original() {
    let mut scenario: Scenario = LARGE.parse().unwrap();
    scenario.cluster.software = scenarios_file::Software::BuiltIn { derives_facts: true };
    let simulate: Simulate = |scenario, seed, bug| {
        assert!(scenario.cluster.software.derives_facts());
        wipe_and_pause(scenario, seed, bug)
    };
    let job = Job { spec: &scenarios_spec::RunSpec::new("", scenario, 100), jobs: 1, runs: RUNS };
    let shrunk = super::search::search(&job, &simulate, &mut |_| true).unwrap();
    assert_eq!(shrunk.to_toml(), shrink(wipe_and_pause, 1, RUNS).to_toml());
    assert!(shrunk.command("smallest.toml".as_ref()).contains("--derive-facts"));
}

#[test]
fn a_small_budget_is_kept_and_gives_the_same_file_with_any_number_of_jobs() {
    let [one, four] = [1, 4].map(|jobs| shrink(wipe_and_pause, jobs, 20));
    assert_eq!((one.to_toml(), one.spent), (four.to_toml(), four.spent));
    assert!(one.end == End::Budget && one.spent <= one.budget, "{}", one.effort());
    assert!(!one.to_toml().contains("of 20 seeds"));
}

#[test]
fn another_check_is_not_the_same_failure_and_not_a_pass() {
    let rule: Simulate =
        |scenario, _, _| outcome(scenario, Some(if has(scenario, &["wipe"]) { "lost-write" } else { "duplicate" }));
    assert_eq!(shrink(rule, 1, RUNS).claims()[1], "Without step 1 (wipe), the run fails duplicate.");
}

#[test]
fn a_failed_condition_keeps_the_workloads_and_steps_that_it_was_written_for() {
    let shrunk = shrink(|scenario, _, _| outcome(scenario, Some("expected-by")), 1, RUNS);
    assert!(shrunk.size().to_string().starts_with("2 faults, 2 workloads, 2 settings, 8 nodes"), "{}", shrunk.size());
}

#[test]
fn every_scenario_of_the_catalog_reads_back_as_a_document_with_its_nemeses_as_steps() {
    for entry in scenarios_file::list_catalog() {
        let scenario = scenarios_file::find(&entry.name).unwrap().scenario;
        let written = scenarios_runner::phases::schedule(&scenario, 1).written_into(&scenario);
        assert_eq!(Node::full(&written).scenario(), Some(written), "{}", entry.name);
    }
}
