//! The first screen of a run says what happened to the data. Counts are compared with the history.

use crate::user::User;
use checker::{OpKind, Outcome, ValueId};
use reports::text::number;
use std::collections::BTreeSet;

/// The records in the folder `out` that were acknowledged, and those that the final reads or else the consumers got.
fn records(user: &User, is_final: bool) -> (BTreeSet<ValueId>, Vec<ValueId>) {
    let (mut acknowledged, mut read) = (BTreeSet::new(), Vec::new());
    let (context, history) = checker::read_recording(&user.read("out/history.jsonl")).unwrap();
    let context = context.unwrap();
    for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok) {
        match &op.kind {
            OpKind::Send(send) if context.session_name(op.session) != "runner" => _ = acknowledged.insert(send.value),
            OpKind::Poll(poll) if poll.is_final == is_final => {
                read.extend(poll.records.iter().filter_map(|one| one.value));
            }
            _ => {}
        }
    }
    (acknowledged, read)
}

fn unread(user: &User, is_final: bool) -> usize {
    let (acknowledged, read) = records(user, is_final);
    acknowledged.iter().filter(|value| !read.contains(value)).count()
}

#[test]
fn a_question_without_an_answer_gets_no_yes() {
    for run in ["leader-down.toml", "leader-down.toml --from-wire", "no-quorum.toml"] {
        let text = User::new().sees(&format!("run {run} --seed 1"), 0, &[" To shorten "]);
        assert!(!text.contains("Yes"), "{text}");
    }
}

#[test]
fn a_failure_leads_with_its_lost_records_and_their_rule() {
    for (file, cure) in [("acks-one", "Fix acks=all"), ("one-broker", "flush.messages=1")] {
        let user = User::new();
        let text = user.sees(&format!("run {file}.toml --seed 1 --out out"), 10, &["Kafka documents this", cure]);
        let lost = unread(&user, true);
        assert!(
            text.contains(&format!("simulated {lost} acknowledged records are gone")) && !text.contains("Old bugs"),
            "{lost}: {text}"
        );
        assert_eq!(user.json("report out/report.html")["account"]["totals"]["lost"], lost);
        assert!(user.read("out/report.html").contains(&format!("{lost} acknowledged records are gone")));
    }
}

#[test]
fn a_pass_counts_what_a_group_never_got() {
    for (file, group) in [("group-behind-retention", "billing"), ("new-partitions", "search")] {
        let user = User::new();
        let text = user.sees(&format!("run {file}.toml --seed 1 --out out"), 0, &[]);
        let sentence = format!("Group {group} never got {} records", unread(&user, false));
        assert!(text.contains(&sentence), "{sentence}: {text}");
    }
}

#[test]
fn a_pass_counts_what_a_group_got_again() {
    for (file, phrase) in
        [("slow-member", "max.poll.interval.ms"), ("whole-group-waits", "24 partitions of orders had no consumer")]
    {
        let user = User::new();
        let text = user.sees(&format!("run {file}.toml --seed 1 --out out"), 0, &[phrase]);
        let (_, read) = records(&user, false);
        let again = read.len() - read.iter().collect::<BTreeSet<_>>().len();
        assert!(text.contains(&format!("got {} records", number(again as u64))), "{again}: {text}");
    }
}

#[test]
fn many_partitions_get_one_row_for_each_topic_and_one_line_for_a_fencing() {
    let user = User::new();
    let phrases = ["12 partitions of clicks were below", "6 partitions of clicks had no working leader"];
    user.sees("run rack-down.toml --seed 1 --out out", 0, &phrases);
    assert!(user.read("out/report.html").contains(phrases[0]));
    assert!(user.read("out/report.html").contains("broker-2 is fenced, which leaves 12 partitions below"));
    let run = user.json("report out");
    let outage = &run["account"]["entries"][0];
    assert_eq!(outage["causes"][0]["amount"], outage["amount"]);
    user.edit("rack-down.toml", "run =", "network = { tcp-timeout = \"2s\" }\nrun =");
    let sooner = user.json("run rack-down.toml --seed 1");
    assert!(sooner["account"]["totals"]["without_writes_ms"].as_u64().unwrap() < outage["amount"].as_u64().unwrap());
}

#[test]
fn a_cleaner_that_is_still_at_work_is_not_judged() {
    User::new().sees("run slow-cleaner.toml --seed 1", 0, &["Not checked (no-evidence)", "cleanup-progress"]);
}

#[test]
fn a_move_ends_when_its_replica_is_in_sync() {
    let text = User::new().sees("run throttled-move.toml --seed 1", 0, &["the move of orders-0 ends"]);
    assert!(!text.contains("until 20."), "{text}");
}

#[test]
fn a_file_of_settings_applies_to_topics_or_is_refused() {
    let user = User::new();
    user.sees(
        "run unplugged.toml --seed 1 -v --config one-replica.properties",
        10,
        &["no leader is left", "orders-5", "harmless: super.users"],
    );
    user.sees("scenario check unplugged.toml --config cluster-and-topic.yaml", 0, &["read 1 topic"]);
}

#[test]
fn the_secrets_in_an_operators_file_reach_no_report() {
    // These files turn compaction on, and the end of a run waits for several rounds of cleanup.
    let run = "run idle --until 1s --seed 1 -v --out out --set log.initial.task.delay.ms=0 \
               --set log.cleaner.backoff.ms=500 --set log.retention.check.interval.ms=500";
    for file in ["compose.yaml", "strimzi.yaml", "described.txt", "logged.txt"] {
        let user = User::new();
        let text = user.sees(&format!("{run} --config {file}"), 0, &[]);
        assert!(!text.contains("hunter2") && user.read("out/scenario.toml").contains("= 6000"), "{text}");
        for entry in std::fs::read_dir(user.0.path().join("out")).unwrap() {
            assert!(!String::from_utf8_lossy(&std::fs::read(entry.unwrap().path()).unwrap()).contains("hunter2"));
        }
    }
}

#[test]
fn each_command_takes_the_path_that_run_printed() {
    let user = User::new();
    user.sees("run acks-one.toml --seed 1 --out failed", 10, &["failed/report.html"]);
    user.sees("shrink failed/report.html --out small", 0, &["lost-write"]);
    user.sees("run small/smallest.toml", 10, &["With acks=1"]);
    assert_eq!(user.json("run small/smallest.toml --set acks=all")["account"]["totals"]["lost"], 0);
    user.edit("acks-one.toml", "\"none\"", "\"counted\"");
    user.sees("run acks-one.toml --seed 1 --out out", 0, &[]);
    user.sees("run acks-one.toml --seed 1 --set acks=all --out cured", 0, &[]);
    let lost = unread(&user, true);
    user.sees(
        "diff out/report.html cured",
        0,
        &[&format!("Results records lost {lost} (acks-1-power-loss) ≠ 0 written twice")],
    );
    user.sees("explain out/report.html", 0, &["writes another record"]);
    assert_eq!(user.json("diff out cured")["first"]["account"]["totals"]["lost"], lost);
    assert_eq!(user.json("export out/report.html --to perfetto")["file"], "out/run.pftrace");
    user.sees("learn 1 --format json", 2, &["only the format text"]);
}
