use super::*;
use broker_types::NodeId;
use std::collections::BTreeMap;

/// The bugs of violations, each with its check, its second and its evidence. broker-1 has logged `line` at 5 s.
fn names(version: &str, line: &str, violations: &[(&str, u64, &str)]) -> Vec<Option<&'static str>> {
    let mut kafka = Kafka::default();
    kafka.version = version.to_owned();
    kafka.log(Duration::from_secs(5), NodeId(1), line);
    let partitions = [("a-1", 1), ("a-10", 2)].map(|(name, node)| (name.to_owned(), [NodeId(node)].into())).into();
    let layout = Layout {
        nodes: [1, 2].map(|id| (format!("broker-{id}"), NodeId(id))).into(),
        partitions,
        homes: BTreeMap::new(),
        open_transactions: BTreeMap::new(),
    };

    let violation = |(check, second, evidence): &(&str, u64, &str)| {
        let mut result = checker::CheckResult::new(check);
        let mut proof = checker::Proof::default();
        proof.facts.quoted.push((*evidence).to_owned());
        proof.facts.latest_ns = evidence.contains("acknowledged at 8").then_some(8_000_000_000);
        proof.facts.grouped_as = evidence.strip_prefix("grouped as: ").map(str::to_owned);
        result.violate("", proof, Some(second * 1_000_000_000));
        result.violations.remove(0)
    };
    let violations: Vec<Violation> = violations.iter().map(violation).collect();
    let run = Run { kafka: &kafka, signs: &Signs::new(), layout: &layout, violations: &violations };
    run.bugs().into_iter().map(|bug| Some(bug?.name)).collect()
}

#[test]
fn a_loss_explains_nothing_on_another_node_in_another_partition_or_before_its_time() {
    let (line, name) =
        ("[LogLoader partition=a-1] Found invalid offset during recovery", Some("recovery-deletes-segments"));
    let own = ("recovered-log", 5, "a-1: broker-1 opened its log");
    for (other, expected) in [
        (("lost-write", 9, "a-1: sent at 1.000s"), name),
        (("nonmonotonic-send", 4, "a-1: sent at 4.000s, acknowledged at 8.000s"), name),
        (("lost-write", 4, "a-1: sent at 1.000s"), None),
        (("lost-write", 9, "a-10: sent at 1.000s"), None),
        (("recovered-log", 9, "a-1: broker-2 opened its log"), None),
        (("no-exception", 9, "grouped as: NullPointerException of broker-1 in a-1"), None),
    ] {
        assert_eq!(names("4.3.1", line, &[own, other]), [name, expected], "{other:?}");
        assert_eq!(names("4.3.1", line, &[other]), [None], "its own check has not failed");
    }
}

#[test]
fn an_exit_explains_only_the_outage_of_its_partitions_in_versions_with_the_bug() {
    let violations = [
        ("no-node-failure", 5, "broker-1 exited: the log does not have a topic ID"),
        ("converges", 9, "a-1 had no leader"),
        ("converges", 9, "a-10 had no leader"),
        ("lost-write", 9, "a-1: sent"),
        ("no-node-failure", 9, "broker-1 exited"),
    ];
    assert_eq!(names("3.7.0", "", &violations), [Some("KAFKA-16814"), Some("KAFKA-16814"), None, None, None]);
    assert_eq!(names("3.10.0-SNAPSHOT", "", &violations), [None; 5]);
}

#[test]
fn each_finding_has_a_name_and_each_check_exists() {
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/findings")).unwrap() {
        let path = file.unwrap().path();
        let Some(name) = path.file_name().unwrap().to_str().unwrap().strip_suffix(".md") else { continue };
        let page = std::fs::read_to_string(&path).unwrap();
        let is_named =
            BUGS.iter().any(|bug| bug.name == name || bug.name.starts_with("KAFKA-") && page.contains(bug.name));
        assert!(is_named || !page.lines().next().unwrap().contains("Kafka 4"), "{name}");
    }
    for check in BUGS.iter().flat_map(|bug| bug.checks.iter().chain(bug.effects.unwrap_or_default())) {
        assert!(
            CheckInfo::find(check).is_some()
                || [reports::NO_EXCEPTION, reports::NO_NODE_FAILURE, "command"].contains(check)
        );
    }
}
