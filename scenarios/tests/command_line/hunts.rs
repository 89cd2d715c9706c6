//! The defaults of a hunt, its shards, its accepted failures, and its limit of time.

use crate::guests::{COPIES, user};
use serde_json::json;

fn hunt(flags: &str) -> String {
    format!("hunt one.toml --tries 1 {flags} {COPIES} -- sh app.sh")
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn merged_shards_have_the_results_of_one_hunt_and_a_line_that_repeats_its_failure() {
    let user = user("", "exec ./copy careless");
    let whole = user.json(&hunt("--runs 2 --out whole"));
    for shard in [0, 1] {
        user.json(&hunt(&format!("--runs 2 --shard {shard}/2 --out shards/{shard}")));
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
fn a_shard_begins_again_for_a_changed_application_and_its_failure_without_faults_reaches_the_merge() {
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
    user.sees(&hunt("--time 1ms"), 11, &["Faults had an effect in 0 runs.", "after 0 of the 50 runs that try each"]);
    user.sees(&hunt("--runs 1 --shard 2/3"), 4, &["this shard has no runs"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_simulates_and_expects_at_least_once_unless_it_is_told_otherwise() {
    let user = user("", "exec ./copy careless");
    let line = hunt("--runs 2 --no-shrink").replace(" --expect at-least-once", "");
    let failure = &user.json(&line)["failures"][0];
    assert_eq!((&failure["check"], &failure["rate"]), (&json!("copies-complete"), &json!(null)), "{failure}");

    // Only a simulated run repeats from its seed.
    let run = &failure["witness"];
    let again = run["reproduce"].as_str().unwrap().strip_prefix("trial ").unwrap();
    user.sees(again, 10, &[run["fingerprint"].as_str().unwrap(), "--expect at-least-once"]);

    user.write("app.sh", "exit 3");
    user.sees(&line, 10, &["If the application needs an external service, add --real-time."]);
    assert!(!user.sees(&line.replace("hunt", "hunt --real-time"), 10, &["exit code 3"]).contains("add --real-time"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_resumes_its_shard_with_the_failures_that_it_has_found() {
    let user = user("", "exec ./copy careless");
    let line = hunt("--runs 3 --jobs 1 --out o");
    let whole = user.json(&line);
    let text = user.read("o/shard-0-of-1.jsonl");
    let last_run = text.rfind("{\"run\":").unwrap();
    assert!(text[..last_run].contains("copies-complete"), "{text}");

    std::fs::remove_dir_all(user.0.path().join("o")).unwrap();
    std::fs::create_dir(user.0.path().join("o")).unwrap();
    user.write("o/shard-0-of-1.jsonl", &text[..last_run + 20]);
    user.sees(&line, 10, &["continues after 2 runs", "4 runs"]);
    assert_eq!(user.json("merge o --out o"), whole);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn an_accepted_failure_neither_fails_a_hunt_nor_hides_another_one() {
    // This check fails each run, also the one without faults.
    let user = user("", "exec ./copy");
    user.write("known", "\u{feff}own-check\r\n");
    let line = hunt("--runs 2 --check false --accept known");
    user.sees(&hunt("--runs 2 --check false"), 10, &["1 run (3 planned)"]);
    user.sees(&line, 0, &["ACCEPTED own-check", "3 runs", "Faults had an effect"]);
    user.sees(&hunt("--time 1ms --check false --accept known"), 11, &["Faults had an effect in 0 runs."]);

    user.write("app.sh", "exec ./copy careless");
    user.sees(&line, 10, &["ACCEPTED own-check", "one · copies-complete", "20 of 20 keys"]);

    user.write("known", "copies-complete\n");
    let accepted = user.json(&hunt("--runs 2 --accept known"));
    assert_eq!(accepted["verdict"], "pass", "{accepted:#}");
    let again = accepted["kinds"][0]["reproduce"].as_str().unwrap().strip_prefix("trial ").unwrap();
    user.sees(again, 10, &["The application lost records"]);
}
