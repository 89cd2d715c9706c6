//! Storms, and the budget of a run.

use crate::user::User;

#[test]
fn each_seed_of_a_campaign_of_storms_draws_a_storm_again() {
    let user = User::new();
    user.sees("explore --storms --runs 6 --campaign 1 --out storms", 0, &[]);

    let shard = user.read("storms/shard-0-of-1.jsonl");
    let lines = shard.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let seeds: Vec<_> = lines.filter_map(|line| Some(line["run"]["seed"].as_str()?.to_owned())).collect();
    assert_eq!(seeds.len(), 6);
    for seed in seeds {
        user.sees(&format!("scenario show swarm --seed {seed}"), 0, &["\"storm\""]);
    }
}

#[test]
fn a_run_that_uses_up_its_budget_is_inconclusive_and_names_what_it_left_out() {
    let user = User::new();
    user.edit("tiny.toml", "\"2s\"", "\"2s\", max-work = 40000");
    user.sees("run tiny.toml --seed 1", 0, &[]);

    user.edit("tiny.toml", "\"2s\"", "\"10m\"");
    user.sees("run tiny.toml --seed 1", 11, &["ended early", "work-limit", "commit-progress"]);
}

#[test]
fn a_run_that_ends_early_still_finds_a_lost_record() {
    let user = User::new();
    user.write(
        "loss.toml",
        "name = 'loss'
        defaults = 'short'
        cluster = { brokers = 1 }
        disk = { write-back = '30s' }
        topic = [{ name = 'orders', replication-factor = 1 }]
        workload = [{ produce = { topic = 'orders', rate = '20/s' } }]
        step = [{ at = '2s', power-loss = { node = 'all', down = '1s' } }]
        run = { duration = '10m', max-work = 40000, budget = 'none' }
        expect = { allowed = 'none' }",
    );
    user.sees("run loss.toml --seed 1", 10, &["lost"]);
}

#[test]
fn the_shards_of_storms_merge() {
    let user = User::new();
    user.sees("explore --storms --campaign 979 --runs 5 --out all", 0, &[]);
    user.sees("merge all", 0, &["5 runs"]);
}
