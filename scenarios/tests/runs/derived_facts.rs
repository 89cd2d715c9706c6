//! Our broker reports its facts itself, so they can be compared with the derived ones.

use broker_types::{NodeId, Observation, Observer, Offset, ReplicaRole, TopicIdPartition};
use checker::Verdict;
use scenarios_runner::cluster::OwnBroker;
use scenarios_runner::phases::{Options, Workloads, run_with};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// What the nodes have reported in the present run. The judge did not get it.
static UNHEARD: Mutex<Vec<(NodeId, Observation)>> = Mutex::new(Vec::new());

struct Notebook(NodeId);

impl Observer for Notebook {
    fn observe(&self, fact: Observation) {
        UNHEARD.lock().unwrap().push((self.0, fact));
    }

    fn replayed(&self, _: Offset, changes: Vec<Observation>) {
        changes.into_iter().for_each(|fact| self.observe(fact));
    }
}

/// The facts that must be equal, and the last high watermark of each leader of records.
fn comparable(facts: impl Iterator<Item = (NodeId, Observation)>) -> BTreeSet<String> {
    let (mut all, mut high_watermarks) = (BTreeSet::new(), BTreeMap::new());
    for (node, fact) in facts.filter(|(_, fact)| fact.partition() != Some(TopicIdPartition::METADATA)) {
        match fact {
            Observation::Appended(_)
            | Observation::Truncated(_)
            | Observation::BecameLeader(_)
            | Observation::TransactionMarker(_)
            | Observation::QuorumVoters(_)
            | Observation::QuorumLeader(_) => _ = all.insert(format!("{node}: {fact:?}")),
            Observation::PartitionChanged(_) | Observation::BrokerFenced(_) => _ = all.insert(format!("{fact:?}")),
            Observation::HighWatermark(fact) if fact.role == ReplicaRole::Leader => {
                high_watermarks.insert(fact.partition, fact.high_watermark);
            }
            _ => {}
        }
    }
    all.extend(high_watermarks.iter().map(|last| format!("{last:?}")));
    all
}

#[test]
fn derived_facts_agree_with_what_our_broker_reports() {
    let cases = [
        ("leader-crash", "BrokerFenced"),
        ("delayed-fetch-response", "Truncated"),
        ("controller-crash", "QuorumLeader"),
        ("no-leader-for-markers", "TransactionMarker"),
        ("voters-change", "QuorumVoters"),
    ];
    for (seed, (name, kind)) in (0x54_0000..).zip(cases) {
        let mut scenario = scenarios_file::find(name).unwrap().scenario;
        scenario.cluster.software = scenarios_file::Software::BuiltIn { derives_facts: true };
        let mut broker = OwnBroker::new(true);
        broker.unheard = |node| Arc::new(Notebook(node));
        let (report, _) = run_with(
            &scenario,
            seed,
            &Options::default(),
            Arc::new(broker),
            Arc::new(Workloads),
            scenarios_requests::WORKLOADS,
        );
        assert_eq!(report.verdict, Verdict::Pass, "{name}: {:?} {:?}", report.reasons, report.violations);
        let derived = comparable(report.run.observed.into_iter().map(|one| (one.node, one.fact)));
        let reported = comparable(UNHEARD.lock().unwrap().drain(..));
        assert!(derived.iter().any(|fact| fact.contains(kind)), "{name} has no {kind}");
        let [missing, invented] =
            [(&reported, &derived), (&derived, &reported)].map(|(a, b)| a.difference(b).take(5).collect::<Vec<_>>());
        assert!(missing.is_empty() && invented.is_empty(), "{name}: missing: {missing:#?}; invented: {invented:#?}");
    }
}

/// Only some seeds have the order of events that each file describes.
#[test]
fn facts_that_the_files_show_late_or_never_raise_no_false_alarm() {
    for (text, seeds) in [
        (include_str!("../derived/elected-again.toml"), 5),
        (include_str!("../derived/vote-before-exit.toml"), 30),
        (include_str!("../derived/fetch-after-deletion.toml"), 6),
    ] {
        let mut scenario: scenarios_file::Scenario = text.parse().unwrap();
        scenario.cluster.software = scenarios_file::Software::BuiltIn { derives_facts: true };
        for seed in 1..=seeds {
            let broker = Arc::new(OwnBroker::new(true));
            let (report, _) = run_with(
                &scenario,
                seed,
                &Options::default(),
                broker,
                Arc::new(Workloads),
                scenarios_requests::WORKLOADS,
            );
            assert_eq!(report.verdict, Verdict::Pass, "{}, seed {seed}: {:?}", scenario.name, report.violations);
        }
    }
}
