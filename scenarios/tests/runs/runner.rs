//! Runs that end before their final checks, and what a run records.

use checker::Verdict;
use futures_util::future::LocalBoxFuture;
use reports::RunReport;
use scenarios_file::Scenario;
use scenarios_runner::cluster::{self, NodeSoftware, OwnBroker};
use scenarios_runner::faults::Faults;
use scenarios_runner::faults::nemesis::Schedule;
use scenarios_runner::phases::{Clients, Observer, Options, Setup, Workloads, run_on_own_broker, run_with};
use sim::World;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The workloads of a scenario, in a world that ends early.
struct CutOff {
    limit: Duration,
    prepare: fn(&World),
}

impl Clients for CutOff {
    fn follow_scenario(&self) -> bool {
        true
    }

    fn adapt(&self, config: &mut sim::Config) {
        config.time_limit = Some(self.limit);
    }

    fn work<'a>(&'a self, setup: &'a Setup, schedule: Schedule) -> LocalBoxFuture<'a, Result<Faults<'a>, String>> {
        Workloads.work(setup, schedule)
    }
}

impl Observer for CutOff {
    fn begin(&self, world: &World, _: &Arc<cluster::Shared>) {
        (self.prepare)(world);
    }

    fn end(&self, _: &World) {}
}

/// Runs for at most `limit` seconds, of which the boot takes ten. `prepare` runs before the boot.
fn cut_off(limit: u64, more: &str, prepare: fn(&World)) -> RunReport {
    let text = format!(
        "name = 'cut'\ndefaults = 'short'\n\
        [[topic]]\nname = 't'\n[[workload]]\nproduce = {{ topic = 't' }}\n{more}"
    );
    let scenario = scenarios_file::parse("test", &text).unwrap();
    let cut_off = Arc::new(CutOff { limit: Duration::from_secs(limit), prepare });
    let options = Options { observer: Some(cut_off.clone()), ..Options::default() };
    run_with(&scenario, 1, &options, Arc::new(OwnBroker::new(false)), cut_off, scenarios_requests::WORKLOADS).0
}

fn failed(report: &RunReport) -> Vec<&str> {
    assert_eq!(report.verdict, Verdict::Violation, "{:?}", report.reasons);
    report.violations.iter().map(|violation| violation.check.as_str()).collect()
}

#[test]
fn the_evidence_up_to_the_time_limit_is_judged() {
    let report = cut_off(12, "", |_| {});
    assert_eq!(report.verdict, Verdict::Inconclusive, "{:?}", report.reasons);
    assert!(report.run.clients.sends.ok > 0);
    assert_eq!(failed(&cut_off(12, "[expect]\nby = { 1s = 't-0.acked >= 1000' }", |_| {})), ["expected-by"]);
}

#[test]
fn a_panic_fails_a_run_that_does_not_finish() {
    let of_node = cut_off(12, "", |world| {
        world.start(world.add_node("bad", Arc::new(|_, _| Box::pin(async { panic!("in a node") }))));
    });
    assert_eq!(failed(&of_node), ["no-panic"]);
    assert_eq!(failed(&cut_off(12, "", |_| panic!("in the runner"))), ["no-panic"]);
}

#[test]
fn a_cluster_that_does_not_boot_fails() {
    let report = cut_off(100, "", |world| assert!(world.crash(world.find("broker-2").unwrap())));
    assert_eq!(failed(&report), ["canaries"]);
    assert_eq!(report.violations[0].evidence, ["the start of the cluster failed: after 60 s, broker-2 was down"]);
}

/// A broker that only writes down who has started it.
struct Other(OwnBroker, Mutex<Vec<broker_types::NodeId>>);

impl NodeSoftware for Other {
    fn behavior(&self) -> &cluster::Behavior {
        self.0.behavior()
    }

    fn refusals(&self, _: &Scenario) -> Vec<String> {
        Vec::new()
    }

    fn run(self: Arc<Self>, start: cluster::NodeStart) -> broker_env::Task {
        self.1.lock().unwrap().push(start.node);
        Box::pin(async {})
    }

    fn take_failures(&self) -> Vec<scenarios_runner::observers::node_failures::Failure> {
        Vec::new()
    }
}

#[test]
fn a_node_runs_other_software_from_its_next_start() {
    let ended = sim::run(1, sim::Config::default(), |world| async move {
        let shared = cluster::Shared::new(checker::WhiteBox::new(checker::Context::default()));
        let cluster = cluster::Cluster::build(world.clone(), &Scenario::default(), shared.clone());
        let (other, node) = (Arc::new(Other(OwnBroker::new(false), Mutex::default())), broker_types::NodeId(2));
        cluster.start_all();
        world.sleep(Duration::from_secs(1)).await;
        shared.install(node, other.clone());
        assert!(shared.is_running(node));

        assert!(cluster.hosts.values().all(|host| world.crash(*host)));
        cluster.start_all();
        world.sleep(Duration::from_secs(1)).await;
        assert!(cluster.hosts.keys().all(|one| shared.is_running(*one) == (*one != node)));
        *other.1.lock().unwrap() == [node]
    });
    assert!(matches!(ended.end, sim::RunEnd::Finished(true)));
}

#[test]
fn a_crash_ends_the_request_for_a_producer_id() {
    let scenario = scenarios_file::find("crash-before-producer-id").unwrap().scenario;
    for seed in 1..=2 {
        let report = run_on_own_broker(&scenario, seed, &Options::default(), scenarios_requests::WORKLOADS);
        assert_eq!(report.exit_code(), 0, "{:?}", report.reasons);
    }
}

#[test]
fn a_run_without_observations_has_the_same_results() {
    let text = "name = 'x'\ndefaults = 'short'\n\
        [[topic]]\nname = 't'\n[[workload]]\nproduce = { topic = 't', rate = '5/s' }\n\
                [[workload]]\nconsume = { topic = 't', group = 'g' }\n\
                [run]\nduration = '2s'\n[expect]\nby = { 1s = 't-0.acked >= 1000' }";
    let scenario = scenarios_file::parse("test", text).unwrap();
    let mut whole = run_on_own_broker(&scenario, 1, &Options::default(), scenarios_requests::WORKLOADS);
    let lean = run_on_own_broker(
        &scenario,
        1,
        &Options { without_observations: true, ..Options::default() },
        scenarios_requests::WORKLOADS,
    );
    assert_eq!(reports::failure(&lean).unwrap(), reports::failure(&whole).unwrap());
    assert!(!std::mem::take(&mut whole.run.observed).is_empty());
    assert!(!std::mem::take(&mut whole.run.traffic).messages.is_empty());
    assert_eq!(format!("{lean:?}"), format!("{whole:?}"));
}

#[test]
fn the_timeline_has_real_messages_and_the_direction_of_a_cut_link() {
    use broker_types::NodeId;
    use reports::MessageKind::{BrokerHeartbeat, Fetch, MetadataFetch, Produce};
    let scenario = r#"
        name = "one-way"
        defaults = "short"
        network = { latency = "2ms..3ms" }
        topic = [{ name = "orders" }]
        workload = [{ produce = { topic = "orders", rate = "20/s" } }]
        step = [{ at = "1s", partition = { from = "broker-1", to = "broker-2", for = "1s" }, required = false },
                { at = "3s", isolate = { node = "leader(orders-0)", for = "1s" } }]
        run = { duration = "5s" }
    "#;
    let timeline =
        run_on_own_broker(&scenario.parse().unwrap(), 1, &Options::default(), scenarios_requests::WORKLOADS).run;
    assert_eq!(timeline.faults[0].links, [(NodeId(1), NodeId(2))]);
    assert!(timeline.faults[1].links.contains(&(checker::Conditions::CLIENTS, timeline.faults[1].nodes[0])));
    let (hosts, messages) = (&timeline.traffic.hosts, &timeline.traffic.messages);
    let early = || messages.iter().filter(|one| one.at_us < 1_000_000);
    assert!(early().all(|one| one.took_us.is_some_and(|took| (2_000..10_000).contains(&took))));
    for kind in [Produce, Fetch, MetadataFetch, BrokerHeartbeat] {
        assert!(
            [true, false]
                .iter()
                .all(|is| messages.iter().any(|one| (one.flow.kind, one.flow.is_response) == (kind, *is))),
            "{kind:?}"
        );
    }
    let is_blocked =
        |one: &&reports::Message| one.took_us.is_none() && one.flow.kind == Produce && !one.flow.is_response;
    let blocked = messages.iter().find(is_blocked).expect("the producer writes to the isolated leader");
    assert!(
        hosts[blocked.flow.from as usize] == "producer-1" && (3_000_000..4_000_000).contains(&blocked.at_us),
        "{blocked:?}"
    );
}
