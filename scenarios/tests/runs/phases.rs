//! The phases of whole runs.

use checker::Verdict;
use reports::RunReport;
use scenarios::file;
use scenarios::run::{Options, run};

/// Runs three brokers with a producer for ten seconds.
fn run_with(more: &str) -> RunReport {
    let text = format!(
        "name = \"phases\"\ndefaults = \"short\"\n\
            [[topic]]\nname = \"orders\"\n[[workload]]\nproduce = {{ topic = \"orders\" }}\n\
         [run]\nduration = \"10s\"\n{more}"
    );
    run(&file::parse("test", &text).unwrap_or_else(|errors| panic!("{errors}")), 7, &Options::default())
}

#[test]
fn a_condition_that_does_not_hold_at_its_time_is_a_violation() {
    let report = run_with("[expect]\nby = { \"5s\" = \"orders-0.acked >= 100\", \"6s\" = \"orders-0.acked < 100\" }\n");
    assert_eq!(report.verdict, Verdict::Violation, "{:?}", report.reasons);
    let [violation] = &report.violations[..] else { panic!("{:?}", report.violations) };
    assert_eq!(violation.check, "expected-by");
    let evidence = &violation.evidence[0];
    assert!(evidence.starts_with("6.000s: orders-0.acked was "), "{evidence}");
    assert!(evidence.ends_with(", but the scenario expects orders-0.acked < 100"), "{evidence}");
}

/// Three producers have buffered more than the network can transport until the faults end.
#[test]
fn replicas_may_get_in_sync_after_the_clients_have_sent_what_they_buffered() {
    let text = "name = \"slow\"\ndefaults = \"short\"\n\
        [network]\nbandwidth = \"20KB/s\"\n[[topic]]\nname = \"orders\"\npartitions = 3\n\
                [[workload]]\nproduce = { topic = \"orders\", clients = 3, rate = \"100/s\", value-bytes = \"1KB\" }\n\
                [run]\nduration = \"20s\"\n";
    let scenario = file::parse("test", text).unwrap_or_else(|errors| panic!("{errors}"));
    let report = run(&scenario, 7, &Options::default());
    assert_eq!(report.verdict, Verdict::Pass, "{:?}", report.reasons);

    // A limit in the file counts from the end of the faults.
    let strict = file::parse("test", &format!("{text}[expect]\nconverges-within = '3s'")).unwrap();
    let report = run(&strict, 7, &Options::default());
    let [late] = &report.violations[..] else { panic!("{:?}", report.violations) };
    assert!(late.subject.as_ref().is_some_and(|subject| subject.log.starts_with("orders-")), "{late:?}");
    assert!(late.evidence[0].starts_with("3.000s after the last fault, broker-"), "{late:?}");
    assert!(late.facts.nodes.iter().any(|node| late.evidence[0].contains(node)), "{late:?}");
    assert!(late.evidence[1].starts_with("the cluster recovered "), "{late:?}");
}

#[test]
fn a_cluster_that_recovers_too_late_is_a_violation() {
    let report = run_with(
        "[[step]]\nat = \"9s\"\ncrash = { node = \"leader(orders-0)\", down = \"1s\" }\n\
         [expect]\nconverges-within = \"2s\"\n",
    );
    let checks: Vec<&str> = report.violations.iter().map(|violation| violation.check.as_str()).collect();
    assert_eq!(checks, ["converges"], "the new process registers when the old session has ended");
}

/// Otherwise it would stay down, and the replicas would never get in sync.
#[test]
fn a_node_that_is_shutting_down_when_the_faults_end_starts_again() {
    let report = run_with("[[step]]\nat = \"10s\"\nshutdown = { node = \"leader(orders-0)\", down = \"5s\" }\n");
    assert_eq!(report.verdict, Verdict::Pass, "{:?}", report.reasons);
}

#[test]
fn a_run_whose_nemeses_never_fire_is_inconclusive() {
    let report = run_with(
        "[cluster]\ncontrollers = 1\n[[nemesis]]\ncrash = { nodes = 'any controller', every = '2s', down = '1s' }",
    );
    assert_eq!(report.verdict, Verdict::Inconclusive);
    assert!(report.reasons[0].contains("nemesis 1 (crash) never fired"), "{:?}", report.reasons);
}

#[test]
fn an_internal_topic_with_too_many_replicas_is_named() {
    let report = run_with(
        "[cluster]\nconfig = { 'offsets.topic.replication.factor' = 4 }\n\
         [[workload]]\nconsume = { topic = 'orders', group = 'g' }",
    );
    assert_eq!(report.verdict, Verdict::Inconclusive);
    let cause = "offsets.topic.replication.factor is 4, but the cluster has only 3 brokers";
    assert!(report.reasons[0].ends_with(cause), "{:?}", report.reasons);
}

#[test]
fn a_group_whose_members_all_fail_does_not_pass() {
    let report = run_with(
        "[cluster]\nconfig = { 'group.min.session.timeout.ms' = 20000 }\n\
         [[workload]]\nconsume = { topic = 'orders', group = 'g', max-poll-interval = '10s' }",
    );
    let error = "member-1 gets the fatal error INVALID_SESSION_TIMEOUT";
    for check in ["fatal-error", "canaries"] {
        let violation = report.violations.iter().find(|violation| violation.check == check).expect(check);
        assert_eq!(violation.subject.as_ref().unwrap().log, "group g");
        assert!(violation.evidence.iter().any(|line| line.contains(error)), "{violation:?}");
    }
}

#[test]
fn a_condition_on_a_partition_shows_its_isr() {
    let report = run_with(
        "[cluster]\nconfig = { 'min.insync.replicas' = 3 }\n[[step]]\nat = '1s'\nshutdown = { node = 'broker-1' }\n\
         [expect]\nby = { 9s = 'orders-0.acked >= 800' }",
    );
    let violation = &report.violations[0];
    assert_eq!(violation.subject.as_ref().unwrap().log, "orders-0");
    assert!(violation.evidence[1].ends_with("below min.insync.replicas=3"), "{violation:?}");
}

#[test]
fn progress_is_checked_with_packet_loss_and_limited_bandwidth() {
    let report = run_with("[network]\nloss = '0.1%'\nbandwidth = '10MB/s'");
    assert_eq!(report.verdict, Verdict::Pass, "{:?}", report.reasons);
    for id in ["commit-progress", "answer-in-time"] {
        assert!(report.checks.iter().any(|check| check.id == id && check.opportunities > 10), "{id}");
    }
}

#[test]
fn tiering_turns_no_check_off() {
    let scenario = scenarios::file::find("tiered-storage").unwrap().scenario;
    let report = scenarios::run::run(&scenario, 1, &scenarios::run::Options::default());
    let reasons: Vec<_> = report.checks.iter().filter_map(|check| check.turned_off.as_ref()).collect();
    assert!(report.verdict == checker::Verdict::Pass && reasons.is_empty(), "{:?}, {reasons:?}", report.verdict);
}

#[test]
fn a_time_without_writes_ends_when_the_topic_is_deleted() {
    let text = |more: &str| {
        let report = run_with(&format!("{more}\n[[step]]\nat = '5s'\ndelete-topic = {{ topic = 'orders' }}"));
        reports::terminal::render(&report, false, false)
    };
    assert!(!text("").contains("took no writes"));
    let after_crash = text("[[step]]\nat = '2s'\ncrash = { node = 'leader(orders-0)' }");
    let outage = after_crash.lines().find(|line| line.contains("took no writes"));
    assert!(outage.is_some_and(|line| line.contains(" to 5.")), "{after_crash}");
}

#[test]
fn a_time_without_writes_does_not_begin_before_the_topic_is_created() {
    let scenario = file::find("dropped-directory-of-former-topic").unwrap().scenario;
    let text = reports::terminal::render(&run(&scenario, 1, &Options::default()), false, false);
    assert!(text.contains("had no working leader") && !text.contains("with the leader and its ISR up"), "{text}");
}

#[test]
fn a_violation_is_explained_with_the_topic_that_had_its_name() {
    let mut report = run_with(
        "[[step]]\nat = '5s'\ndelete-topic = { topic = 'orders' }\n\
         [[step]]\nat = '6s'\ncreate-topic = { name = 'orders', replication-factor = 1 }\n\
         [expect]\nby = { 3s = 'orders-0.acked < 1' }",
    );
    let record = checker::Subject { log: "orders-0".to_owned(), offset: Some(0) };
    for (at_ns, is_former) in [(Some(3_000_000_000), true), (Some(9_000_000_000), false), (None, false)] {
        for subject in [None, Some(checker::Subject { offset: None, ..record.clone() })] {
            (report.violations[0].at_ns, report.violations[0].subject) = (at_ns, subject);
            let text = reports::terminal::render(&report, false, false);
            let state = text.lines().find(|line| line.contains("orders-0 at ") && line.contains("; ISR: "));
            assert_eq!(state.map(|line| line.contains(" and broker-")), Some(is_former), "{text}");
        }
        report.violations[0].subject = Some(record.clone());
        assert_eq!(reports::life_in(&report, &record).unwrap()[0].at.as_secs() < 5, is_former);
    }
}

/// A campaign ends a run as hung if this time stands still.
#[test]
fn the_status_advances_while_the_run_waits_for_the_log_cleaner() {
    let text = r#"
name = "idle"
defaults = "short"
cluster = { config = { "log.retention.check.interval.ms" = 15000 } }
topic = [{ name = "orders", config = { "cleanup.policy" = "compact" } }]
workload = [{ produce = { topic = "orders", rate = "5/s" } }]
run = { duration = "2s" }
"#;
    let options = Options::default();
    let report = run(&file::parse("test", text).unwrap(), 7, &options);
    assert_eq!(report.verdict, Verdict::Pass, "{:?}", report.reasons);

    // The report also counts the start of the cluster.
    let shown = options.status.simulated_ms.load(std::sync::atomic::Ordering::Relaxed);
    assert!(shown > 30_000 && shown + 15_000 > report.simulated_ms, "{shown} of {} ms", report.simulated_ms);
}
