//! The short report of typical incidents: its size, its causes and its advice.

use crate::user::{User, printed};

/// Runs a scenario into the folder `out`. The phrases must appear in this order.
#[track_caller]
fn report(user: &User, run: &str, code: i32, phrases: &[&str]) -> String {
    let seed = if run.contains("--seed") { "" } else { "--seed 1" };
    let [text, _] = printed(user.command(&format!("run {run} {seed} --out out")), code);
    let is_command = |line: &str| line.starts_with("Run again") || line.starts_with("Test a fix");
    assert!(text.lines().all(|line| line.chars().count() <= 100 || is_command(line)), "{text}");
    assert_eq!(text.split("\n\n").count(), 4, "{text}");

    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    let mut rest = line.as_str();
    for phrase in phrases {
        rest = rest.split_once(phrase).unwrap_or_else(|| panic!("`{phrase}` is missing or too early\n{text}")).1;
    }
    line
}

#[test]
fn the_first_runs_are_short_and_show_the_failover() {
    let failover =
        ["seed 42", "loses power", "waits for broker-1 to answer", "becomes leader", "is closed", "--seed 42 "];
    let loss = ["acknowledged records are gone", "only broker-", "Fix acks=all", "--seed 7 "];
    for (run, code, phrases) in
        [("leader-crash --seed 42", 0, &failover[..]), ("acks-1-power-loss --seed 7", 10, &loss)]
    {
        let text = report(&User::new(), run, code, phrases);
        assert!(text.split(' ').count() <= 150 && !text.contains("Note: "), "{text}");
    }
}

#[test]
fn destroyed_replicas_are_not_said_to_run() {
    let user = User::new();
    report(&user, "destroyed-brokers.toml", 0, &["broker-1 loses its disk", "broker-2 loses its disk"]);
    let causes = ["broker-1 is down, and has lost its disk (20.", "broker-2 is down, and has lost its disk (30."];
    let text = user.sees("explain out", 0, &causes);
    assert!(!text.contains("not in the ISR of events-0 (3"), "{text}");
}

#[test]
fn a_slow_group_gets_both_rates() {
    let phrases = ["arrive at 20/s", "processes only 5/s", "is busy processing", "To shorten faster processing"];
    let text = report(&User::new(), "scale-out.toml", 0, &phrases);
    assert!(!text.contains("is rebalancing"), "{text}");
}

#[test]
fn the_transaction_of_a_crashed_producer_blocks_readers_and_the_next_owner() {
    let user = User::new();
    let phrases =
        ["crashes", "aborts the transaction transaction.timeout.ms", "To shorten a lower transaction.timeout.ms"];
    report(&user, "crashed-transaction.toml", 0, &phrases);
    user.sees("explain out", 0, &["keeps sending OffsetFetch", "UNSTABLE_OFFSET_COMMIT"]);
}

#[test]
fn overlapping_restarts_are_counted_and_named() {
    let phrases = ["3 partitions", "2 such outages, 11.", "To prevent no overlapping restarts"];
    assert!(!report(&User::new(), "hasty-roll.toml", 0, &phrases).contains("more replicas"));
}

#[test]
fn the_change_of_an_operator_ends_an_outage() {
    let phrases = ["70.0 s an operator sets min.insync.replicas=2", "large enough"];
    // The producer spent most of the outage on dead brokers, so a lower minimum alone would not have helped.
    assert!(!report(&User::new(), "lower-the-minimum.toml", 0, &phrases).contains("To shorten"));
    report(&User::new(), "high-minimum.toml", 0, &["To shorten min.insync.replicas=2"]);
}

#[test]
fn the_records_of_a_replaced_leader_explain_a_wait_and_are_no_lag() {
    let user = User::new();
    let text = user.sees("run old-leader.toml --seed 1 -v", 0, &["broker-1 still acts as the leader"]);
    assert!(!text.contains("not caught up") && !text.contains("is unknown"), "{text}");
}

#[test]
fn the_longest_outage_comes_first_and_gets_the_advice() {
    let phrases = ["no consumer", "took no writes", "To shorten", "offsets.topic.replication.factor=1"];
    assert!(!report(&User::new(), "offsets-one-replica.toml", 0, &phrases).contains("unknown"));
}

#[test]
fn full_disks_are_in_the_verdict_with_the_topic_that_filled_them() {
    let phrases = [
        "failed: REQUEST_TIMED_OUT. The disks of",
        "39.8 s",
        "Topic clicks",
        "retention is 7 days",
        "its disk is full",
    ];
    report(&User::new(), "all-disks-full.toml", 10, &phrases);
}

#[test]
fn each_single_fault_of_a_leader_gets_a_cause() {
    let faults = ["crash = { down", "power-loss = { down", "wipe = { down", "pause = { for", "isolate = { for"];
    for fault in faults {
        let user = User::new();
        let step = format!("{fault} = '8s', node = 'broker-1' }}");
        user.edit("old-leader.toml", r#"partition = { groups = [["broker-1"], ["rest"]], for = "8s" }"#, &step);
        for acks in ["1", "all"] {
            let report = user.json(&format!("run old-leader.toml --seed 1 --no-files --set acks={acks}"));
            let entries = report["account"]["entries"].as_array().unwrap();
            let links: Vec<_> = entries.iter().filter_map(|entry| entry["why"].as_array()).flatten().collect();
            assert!(
                !links.is_empty() && links.iter().all(|link| link["kind"] != "unknown"),
                "{step} {acks}: {links:#?}"
            );
        }
    }
}

#[test]
fn a_reassignment_that_starves_another_topic_is_named() {
    report(&User::new(), "unthrottled-move.toml", 0, &["orders-0 took no writes", "broker-4 is busy copying big-0"]);
}

#[test]
fn expired_offsets_explain_repeats_and_skipped_records() {
    let user = User::new();
    let text = report(&user, "offsets-expire.toml", 0, &["150 records", "offsets.retention.minutes"]);
    assert!(!text.contains("crashed or was paused"), "{text}");

    let phrases = ["never got", "The group's offsets expired", "a higher offsets.retention.minutes"];
    for reset in ["latest", "latest-after-start"] {
        let user = User::new();
        user.edit("offsets-expire.toml", "members = ", &format!("auto-offset-reset = '{reset}', members = "));
        report(&user, "offsets-expire.toml", 0, &phrases);
    }
}

#[test]
fn retention_alone_is_blamed_if_nobody_deletes_records() {
    let text = report(&User::new(), "old-timestamps.toml", 0, &["never got", "counts from the timestamps"]);
    assert!(!text.contains("DeleteRecords"), "{text}");
}

#[test]
fn a_leader_waits_for_a_replica_that_catches_up() {
    report(&User::new(), "rebuilt-broker.toml", 0, &["waits for broker-3", "broker-3 is busy copying"]);
}

#[test]
fn a_broker_that_never_stopped_is_not_said_to_be_back() {
    let phrases = ["Error The producer reported", "the network splits", "a higher delivery.timeout.ms"];
    let text = report(&User::new(), "unreachable-broker.toml", 0, &phrases);
    assert!(!text.contains("is back") && !text.contains("is down"), "{text}");
}
