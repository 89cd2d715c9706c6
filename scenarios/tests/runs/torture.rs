//! The verdict on a cluster that fails while the clients work. It is simulated, because they wait for minutes.

use broker_security::ClientSettings;
use checker::{CheckResult, CheckedHistory, Context, UNKNOWN_FAULTS, Verdict, WhiteBox};
use scenarios_cli::torture::{Kind, Plan, Recording, run_in};
use scenarios_file::Scenario;
use scenarios_runner::cluster::{Cluster, Shared, bootstrap};
use sim::{HostId, NetworkTap, Sent, SimTime, TapVerdict, World};
use std::sync::Arc;
use std::time::Duration;

fn judged_after(fault: fn(&World, HostId)) -> CheckedHistory {
    judged(Kind::Produce, "", fault)
}

/// Runs a workload on one broker with these settings.
fn judged(workload: Kind, config: &'static str, fault: fn(&World, HostId)) -> CheckedHistory {
    let cluster = format!("brokers = 1, controllers = 0, config = {{ {config} }}");
    judged_on(cluster, workload, Duration::from_secs(2), fault)
}

/// Runs a workload for `time`. After 1.5 s, `fault` is called with each node.
fn judged_on(cluster: String, workload: Kind, time: Duration, fault: fn(&World, HostId)) -> CheckedHistory {
    let run = sim::run(1, sim::Config::default(), move |world| async move {
        let scenario: Scenario = format!("name = 'torture'\ncluster = {{ {cluster} }}").parse().unwrap();
        let cluster = Cluster::build(world.clone(), &scenario, Shared::new(WhiteBox::new(Context::default())));
        cluster.start_all();
        let host = world.add_node("clients", Arc::new(|_, _| Box::pin(std::future::pending())));
        world.start(host);
        world.sleep(Duration::from_secs(10)).await;
        let plan = Plan {
            bootstrap: bootstrap(&scenario),
            workloads: vec![workload],
            time,
            replication_factor: None,
            keep_topics: true,
            security: ClientSettings::default(),
        };
        let fail = async {
            world.sleep(Duration::from_millis(1_500)).await;
            cluster.hosts.values().for_each(|host| fault(&world, *host));
        };
        futures_util::future::join(run_in(world.env(host).unwrap(), &plan, &|_| false), fail).await.0
    });
    let Recording { context, history } = run.expect_clean().unwrap();
    checker::check_recorded_history(&checker::write_recording(&context, &history), &checker::Options::default())
        .unwrap()
}

fn progress(judged: &CheckedHistory) -> &CheckResult {
    judged.checks.iter().find(|check| check.id == "client-progress").unwrap()
}

/// Resets the connection of each fetch of a consumer until this time.
struct RefusedFetches(SimTime);

impl NetworkTap for RefusedFetches {
    fn on_send(&mut self, sent: &Sent<'_>) -> TapVerdict {
        // A request begins with its size and its API key. The client id follows at byte 14.
        let request = sent.bytes.concat();
        let is_fetch = sent.by_initiator && request.get(4..6) == Some(&[0, 1]);
        let is_of_consumer = request.get(14..).is_some_and(|rest| rest.starts_with(b"consumer-"));
        if is_fetch && is_of_consumer && sent.at < self.0 { TapVerdict::Reset } else { TapVerdict::Pass }
    }
}

fn refuse_fetches(world: &World, seconds: u64) {
    world.set_tap(Box::new(RefusedFetches(world.now() + Duration::from_secs(seconds))));
}

#[test]
fn a_short_run_passes_and_says_that_progress_was_not_checked() {
    let judged = judged_after(|_, _| {});
    assert_eq!(judged.verdict, Verdict::Pass, "{:?}", judged.reasons);
    assert_eq!(progress(&judged).opportunities, 0);

    let checked = reports::Checked { history: "torture".to_owned(), judged: Ok(judged) };
    let text = reports::terminal::render_checked(&checked, false, false);
    assert!(text.contains("Not checked (unknown-faults): 12 cases of client-progress"), "{text}");
}

#[test]
fn a_consumer_stall_that_ends_before_the_final_reads_fails_if_it_exceeds_the_deadline() {
    let judged =
        |fault| judged_on("brokers = 1, controllers = 0".to_owned(), Kind::Produce, Duration::from_secs(80), fault);

    let short = judged(|world, _| refuse_fetches(world, 50));
    assert_eq!(short.verdict, Verdict::Pass, "{:?}", short.reasons);
    assert_eq!((progress(&short).opportunities, progress(&short).not_judged[UNKNOWN_FAULTS]), (6, 6));

    let long = judged(|world, _| refuse_fetches(world, 70));
    assert_eq!((long.verdict, long.reasons.len()), (Verdict::Violation, 1), "{:?}", long.reasons);
    assert_eq!(progress(&long).violations_in_all, 6);
}

#[test]
fn consumers_meet_their_deadline_while_a_broker_is_silent() {
    for workload in [Kind::Group, Kind::Transform] {
        let cluster = "brokers = 3, controllers = 1".to_owned();
        let judged = judged_on(cluster, workload, Duration::from_secs(130), |world, host| {
            if world.name(host) == "broker-1" {
                assert!(world.pause(host));
            }
        });
        assert!(progress(&judged).opportunities > 0, "{workload:?}");
        assert_eq!(progress(&judged).violations, [], "{workload:?}");
    }
}

#[test]
fn a_cluster_that_was_wiped_fails() {
    let judged = judged_after(|world, host| {
        world.wipe_disk(host);
        world.start(host);
    });
    assert_eq!(judged.verdict, Verdict::Violation, "{:?}", judged.reasons);
    let mut violations = judged.checks.iter().flat_map(|check| &check.violations);
    assert!(violations.any(|violation| violation.evidence[0].contains("has vanished")), "{:?}", judged.reasons);
}

#[test]
fn a_cluster_that_stays_down_is_inconclusive() {
    let judged = judged_after(|world, host| assert!(world.crash(host)));
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reasons);
    assert!(judged.reasons[0].starts_with("6 partitions could not be read"), "{:?}", judged.reasons);
}

#[test]
fn a_group_whose_members_are_all_refused_is_inconclusive() {
    let judged = judged(Kind::Group, "'group.min.session.timeout.ms' = 600000", |_, _| {});
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reasons);
    assert!(judged.reasons[0].contains("read no record"), "{:?}", judged.reasons);
}
