//! A hunt in shards, and with a limit of time.

use crate::guests::{COPIES, user};
use serde_json::json;

fn hunt(flags: &str) -> String {
    format!("hunt one.toml --simulated --tries 1 {flags} {COPIES} -- sh app.sh")
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn merged_shards_have_the_results_of_one_hunt_and_a_line_that_repeats_its_failure() {
    let user = user("", "exec ./copy careless");
    let whole = user.json(&hunt("--runs 2 --out whole"));
    for shard in [0, 1] {
        user.json(&hunt(&format!("--seeds 2 --shard {shard}/2 --out shards/{shard}")));
    }
    assert_eq!(user.json("merge shards/1")["missing_shards"], json!([0]));

    let merged = user.json("merge shards --out merged");
    crate::schemas::assert_matches("explore", &merged);
    assert_eq!(merged.to_string(), whole.to_string().replace("whole/", "merged/"));
    std::fs::remove_dir_all(user.0.path().join("shards")).unwrap();
    let witness = &merged["failures"][0]["witness"];
    user.sees(
        &witness["reproduce"].as_str().unwrap()["trial ".len()..],
        10,
        &[witness["fingerprint"].as_str().unwrap()],
    );
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_shard_is_run_again_and_its_failure_without_faults_reaches_the_merge() {
    let user = user("", "exec ./copy");
    let shard = |index| hunt(&format!("--runs 1 --shard {index}/2 --out shards"));
    user.sees(&shard(0), 11, &["Faults had an effect in 0 runs."]);
    user.json(&shard(1));

    user.edit("app.sh", "exec ./copy", "exit 3");
    user.sees(&shard(1), 10, &["exit code 3"]);
    user.sees("merge shards", 14, &["app.sh differs between runs"]);
    user.json(&shard(0));
    user.sees("merge shards", 10, &["exit code 3", "That happened without any fault"]);
    user.sees(&hunt("--runs 1 --shard 1/2 --no-kills --out shards"), 10, &[]);
    user.sees("merge shards", 14, &["cannot be merged"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_whose_time_ends_before_any_fault_does_not_pass() {
    let user = user("", "exec ./copy");
    user.sees(&hunt("--time 1ms"), 11, &["Faults had an effect in 0 runs."]);
    user.sees(&hunt("--runs 1 --shard 2/3"), 4, &["this shard has no runs"]);
}
