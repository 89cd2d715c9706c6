//! The client that carries out the operations of a scenario.

use crate::user::User;

#[test]
fn an_operator_does_not_keep_trying_a_dead_broker() {
    let user = User::new();
    let change = |turn| {
        format!("[[step]]\nat = '{}s'\nalter-config = {{ config = {{ 'log.roll.ms' = {turn}0000 }} }}\n", 2 * turn)
    };
    let head = "name = 'a'\ndefaults = 'short'\ncluster = { brokers = 2, controllers = 1 }\nrun.duration = '84s'
        [[step]]\nat = '0s'\nshutdown = { node = 'broker-2' }\n";
    user.write("a.toml", &(head.to_owned() + &(1..=40).map(change).collect::<String>()));

    let report = user.json("run a.toml --seed 1 --no-files");
    let took = |fault: &serde_json::Value| fault["to_ms"].as_u64().unwrap() - fault["from_ms"].as_u64().unwrap();
    let times: Vec<u64> = report["faults"].as_array().unwrap()[1..].iter().map(took).collect();
    assert!(times.len() == 40 && times.iter().all(|millis| *millis < 500), "{times:?}");
}
