//! A lost acknowledged record fails a run, unless the user's scenario allows the loss.

use crate::user::User;

const LOW_MINIMUM: &str = "--seed 42 --set min.insync.replicas=1";

/// A user with a copy of `leader-alone` that has these lines under `[expect]`.
fn with_expectation(lines: &str) -> User {
    let user = User::new();
    let text = scenarios_file::find("leader-alone").unwrap().text;
    user.write("alone.toml", &format!("{text}\n[expect]\n{lines}"));
    user
}

#[test]
fn a_loss_that_the_settings_cause_fails_with_kafkas_rule_and_the_cure() {
    let user = User::new();
    user.write("server.properties", "node.id=1\ndefault.replication.factor=3");
    let phrases = ["acknowledged records are gone", "a higher min.insync.replicas", "Kafka documents this"];
    user.sees("run leader-alone --seed 42 --config server.properties", 10, &phrases);

    let explore = "explore leader-alone --runs 9 --fail-fast --no-shrink --config server.properties --format junit";
    user.sees(explore, 10, &["classname=\"leader-alone\"> <failure", "To prevent it: flush.messages=1"]);
}

#[test]
fn an_allowed_loss_appears_once_and_in_the_first_line() {
    let run = format!("run alone.toml {LOW_MINIMUM} --no-files");
    let phrases = ["PASS", "records lost, as the scenario allows What is lost"];
    let text = with_expectation("allowed = 'counted'").sees(&run, 0, &phrases);
    assert_eq!(text.matches(" lost").count(), 2, "{text}");
}

#[test]
fn a_limit_on_lost_records_allows_that_many() {
    let run = format!("run alone.toml {LOW_MINIMUM} --no-files");
    with_expectation("at-most.lost = 1000").sees(&run, 0, &["records lost, as the scenario allows"]);
    with_expectation("at-most.lost = 1").sees(&run, 10, &["limits lost to 1"]);
}

#[test]
fn a_built_in_allowance_does_not_cover_the_users_settings() {
    let run = "run requested-elections --seed 1 --no-files";
    User::new().sees(run, 0, &["lost, as the scenario allows"]);
    User::new().sees(&format!("{run} --set min.insync.replicas=2"), 10, &["Kafka documents this (unclean-election)"]);
}

#[test]
fn a_history_without_a_context_allows_no_loss() {
    let user = User::new();
    user.sees("run acks-one.toml --seed 1 --out o", 10, &[]);
    let history = user.read("o/history.jsonl");
    user.write("bare.jsonl", history.split_once('\n').unwrap().1);
    user.sees("check bare.jsonl", 10, &["lost-write"]);
}

#[test]
fn generated_faults_lose_records_only_with_unsafe_settings() {
    use scenarios_file::{Config, ConfigValue, Scenario};
    let settings = |minimum, unclean| -> Config {
        let values = [
            ("min.insync.replicas", ConfigValue::Integer(minimum)),
            ("unclean.leader.election.enable", ConfigValue::Boolean(unclean)),
        ];
        values.map(|(key, value)| (key.to_owned(), value)).into()
    };
    let draw = |kept: &Config, seed| {
        let mut scenario = scenarios_campaign::swarm::draw_for(&Default::default(), kept, seed);
        scenario.cluster.eligible_leaders = false;
        scenario
    };
    let has_faults = |scenario: &Scenario, words: [&str; 3]| {
        scenario.cluster.brokers == 3
            && scenario.workloads.iter().any(|workload| matches!(workload, scenarios_file::Workload::Produce(_)))
            && scenario.actions().map(|action| action.word()).eq(words)
    };

    let safe = settings(2, false);
    for (words, weak, reason) in [
        (["crash", "crash", "power-loss"], settings(1, false), checker::Reason::LossBeyondBudget),
        (["crash", "crash", "crash"], settings(2, true), checker::Reason::UncleanElection),
    ] {
        // A power loss can spare all unsynced writes, so not each seed loses records.
        let run = |kept, seed| scenarios_spec::run(&draw(kept, seed), seed, &Default::default());
        let mut seeds = (0..500).filter(|seed| has_faults(&draw(&safe, *seed), words)).take(8);
        let seed = seeds.find(|seed| reports::documented_reason(&run(&weak, *seed)) == Some(reason)).unwrap();
        let survived = run(&safe, seed);
        assert_eq!(survived.verdict, checker::Verdict::Pass, "seed {seed}: {:?}", survived.reasons);
    }
}
