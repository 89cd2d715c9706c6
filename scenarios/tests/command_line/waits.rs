//! What a report says about the cause of a wait.

use crate::user::User;

#[test]
fn a_reader_without_a_group_has_its_wait_on_the_first_screen_and_can_limit_it() {
    let user = User::new();
    let phrases = ["consumer-1 got no records of orders-0 for 60.", "is below min.insync.replicas=2", "shuts down"];
    user.sees("run unseen-records.toml --seed 1", 0, &phrases);

    user.edit("unseen-records.toml", "run =", "expect.at-most.without-reads = '5s'\nrun =");
    user.sees("run unseen-records.toml --seed 1", 10, &["limits without-reads to 5s"]);
    user.sees("run unseen-records.toml --seed 1 --set min.insync.replicas=1", 0, &[]);

    user.edit("unseen-records.toml", ", { consume = { topic = \"orders\" } }", "");
    user.sees("run unseen-records.toml --seed 1", 11, &["was not measured"]);
}

#[test]
fn a_limit_does_not_hold_if_a_fault_has_kept_its_group_from_forming() {
    let user = User::new();
    let run = |at: &str, limit: &str, code, phrases: &[&str]| {
        let text = format!(
            "name = 'late'\ntopic = [{{ name = 'orders' }}]\nrun.duration = '30s'\nexpect.at-most.{limit}\n\
             workload = [{{ produce = {{ topic = 'orders', rate = '20/s' }} }}, \
             {{ consume = {{ topic = 'orders', group = 'billing', members = 1 }} }}]\n\
             step = [{{ at = '{at}', pause-client = {{ group = 'billing', for = '15s' }} }}]"
        );
        user.write("late.toml", &text);
        user.sees("run late.toml --seed 1", code, phrases);
    };
    for limit in ["without-reads = '10s'", "without-consumer = '10s'", "lag = 200"] {
        run("1s", limit, 11, &["group billing first got partitions at"]);
    }
    run("10s", "without-reads = '10s'", 10, &["limits without-reads to 10s"]);
    run("1s", "without-reads = '25s'", 0, &[]);
}

#[test]
fn a_group_waits_for_the_session_of_its_killed_member() {
    let phrases = ["gets no heartbeat from member-1", "expires session.timeout.ms=10000", "for its commit"];
    User::new().sees("run killed-consumer.toml --seed 1 --set session.timeout.ms=10000", 0, &phrases);
}

#[test]
fn one_of_two_controllers_is_no_majority() {
    let user = User::new();
    let chain = ["waits for broker-2 to copy its records", "needs 2 of 2 voters, but has 1", "crashes"];
    user.sees("run two-nodes.toml --seed 1 --out out", 0, &chain);
    user.sees("explain out", 0, &chain);
    assert!(user.read("out/report.html").contains("Why clients waited"));
    assert_eq!(user.json("explain out")["waits"][0]["why"][0]["kind"], "wait");
}

#[test]
fn the_loss_of_the_rack_with_the_majority_needs_a_third_rack() {
    let text = User::new().sees("run two-sites.toml --seed 1 -v", 0, &["has lost 2 in rack east", "a third rack"]);
    assert!(!text.contains("more controllers") && !text.contains("They read"), "{text}");
}

#[test]
fn a_running_replica_that_is_not_in_sync_cannot_end_an_outage() {
    let phrases = ["orders-1 has no leader, and only broker-3 may lead", "broker-3 becomes leader"];
    User::new().sees("run rolling-two.toml --seed 1", 0, &phrases);
}

#[test]
fn the_name_of_a_topic_is_not_an_error_code_and_older_files_still_accept_it() {
    let user = User::new();
    let line = "explore capitals.toml --runs 1 --no-shrink --accept accepted.txt";
    user.write("accepted.txt", "lost-write");
    user.sees(line, 0, &["lost-write: in a topic, acks-1-leader-change"]);

    user.write("accepted.txt", "lost-write: in a topic, ORDER_EVENTS, acks-1-leader-change");
    user.sees(line, 0, &[]);
    user.write("accepted.txt", "lost-write: ORDER_EVENTS");
    user.sees(line, 10, &[]);
}

#[test]
fn an_idempotent_producer_does_not_reach_transactions() {
    let reach = &User::new().json("explore two-nodes.toml --runs 1")["reach"];
    let runs =
        |name: &str| &reach["features"].as_array().unwrap().iter().find(|row| row["feature"] == name).unwrap()["runs"];
    assert_eq!([runs("replication"), runs("transactions"), runs("consumer groups")], [1, 0, 0]);
}

#[test]
fn a_campaign_shows_each_scenario_with_the_margin_to_its_limit() {
    let user = User::new();
    user.edit("harmless-link.toml", "[run]", "[expect]\nat-most = { without-writes = '10s' }\n[run]");
    user.edit("linger.toml", "[run]", "[expect]\nat-most = { without-writes = '3s' }\n[run]");
    let tables = [
        "harmless-link runs median worst limit",
        "6.0 s 6.0 s 10.0 s, 4.0 s to spare",
        "linger runs median worst limit",
        "4.0 s 4.0 s 3.0 s, exceeded by 1.0 s",
    ];
    user.sees("explore harmless-link.toml linger.toml --runs 2 --no-shrink", 10, &tables);
}

#[test]
fn the_end_of_a_campaign_shows_the_evidence_of_a_failed_check() {
    let user = User::new();
    let campaign = user.sees("explore acks-one.toml --runs 1 --no-shrink", 10, &["read at that offset instead"]);
    assert!(!campaign.contains("The worst run"), "{campaign}");
}

#[test]
fn the_words_of_a_skipped_check_are_explained() {
    let user = User::new();
    user.sees("explain promptness", 0, &["answer-in-time"]);
    user.sees("explain no-evidence", 0, &["neither passed nor failed"]);
}
