//! `trial explore --crash-points`.

use crate::user::User;

#[test]
fn each_counted_point_gets_a_power_loss_and_the_next_one_does_not_exist() {
    let user = User::new();
    let text = user.sees("explore files-of-compaction --crash-points --runs 4 --out shard", 0, &["4 pass"]);
    let words: Vec<&str> = text.split(" crash points").next().unwrap().rsplit(' ').collect();
    let (points, seed) = (words[0].parse::<u32>().unwrap(), words[2]);
    let run = |nth| format!("run files-of-compaction --seed {seed} --crash-point {nth} --no-files");
    user.sees(&run(points), 0, &["broker-1 loses power", " /data"]);
    assert_eq!(user.json(&run(points + 1))["verdict"], "inconclusive");
    user.sees("merge shard", 0, &["4 pass"]);
}

#[test]
fn a_step_stops_its_node_before_the_next_rename() {
    let user = User::new();
    let file = scenarios::file::find("files-of-compaction").unwrap().text;
    let step =
        "[[step]]\non = { event = 'disk-rename', file = '.log.swap' }\ncrash = { node = 'event-node', down = '1s' }";
    std::fs::write(user.0.path().join("swap.toml"), format!("{file}{step}")).unwrap();
    user.sees("run swap.toml --seed 1", 0, &["broker-1 crashes after a rename to /data/orders-0/", ".log.swap"]);
}

#[test]
fn several_scenarios_and_a_run_that_fails_anyway_are_refused() {
    let user = User::new();
    user.sees("explore disk --crash-points", 2, &["takes one scenario"]);
    user.sees("explore acks-one.toml --crash-points", 2, &["fails without a power loss"]);
}
