//! Do our settings keep every acknowledged record when a leader loses power?

use checker::Verdict;
use scenarios::run::{Options, run};

const SCENARIO: &str = r#"
name = "our-settings"
cluster = { config = { "min.insync.replicas" = 2 } }
topic = [{ name = "orders" }]
workload = [{ produce = { topic = "orders", rate = "20/s" } }]
step = [{ at = "2s", power-loss = { node = "leader(orders-0)", down = "3s" } }]
run = { duration = "15s" }
expect = { allowed = "none" }
"#;

#[test]
fn a_power_loss_of_the_leader_loses_nothing() {
    let scenario = scenarios::file::parse("our-settings.toml", SCENARIO).unwrap();
    for seed in 0..3 {
        let report = run(&scenario, seed, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "seed {seed}: {:?}", report.reasons);
    }
}
