//! Our broker reports its facts itself, so they can be compared with the derived ones.

use crate::run::{Options, run_on_own_broker};
use broker_types::{NodeId, Observation, Observer, Offset, ReplicaRole, TopicIdPartition};
use checker::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// What the nodes have reported in the runs with each seed. The judge did not get it.
static UNHEARD: Mutex<BTreeMap<u64, Vec<(NodeId, Observation)>>> = Mutex::new(BTreeMap::new());

struct Notebook(u64, NodeId);

impl Observer for Notebook {
    fn observe(&self, fact: Observation) {
        UNHEARD.lock().unwrap().entry(self.0).or_default().push((self.1, fact));
    }

    fn replayed(&self, _: Offset, changes: Vec<Observation>) {
        changes.into_iter().for_each(|fact| self.observe(fact));
    }
}

pub(in crate::cluster) fn unheard(seed: u64, node: NodeId) -> Arc<dyn Observer> {
    Arc::new(Notebook(seed, node))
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
        scenario.cluster.software.is_derived = true;
        let report = run_on_own_broker(&scenario, seed, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "{name}: {:?} {:?}", report.reasons, report.violations);
        let derived = comparable(report.timeline.observed.into_iter().map(|one| (one.node, one.fact)));
        let reported = comparable(UNHEARD.lock().unwrap().remove(&seed).unwrap().into_iter());
        assert!(derived.iter().any(|fact| fact.contains(kind)), "{name} has no {kind}");
        let [missing, invented] =
            [(&reported, &derived), (&derived, &reported)].map(|(a, b)| a.difference(b).take(5).collect::<Vec<_>>());
        assert!(missing.is_empty() && invented.is_empty(), "{name}: missing: {missing:#?}; invented: {invented:#?}");
    }
}
