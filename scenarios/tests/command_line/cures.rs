//! Each cure that a report offers is tried on a run that gets it.

use crate::user::User;
use checker::Reason;

/// The arguments of a run, the cure in its report, and each way to follow it: a setting, or `old -> new` in the file.
const CURES: [(&str, &str, &[&str]); 19] = [
    ("acks-1-power-loss", "acks=all", &["acks=all"]),
    ("unplugged.toml --set acks=0", "acks=all", &["acks=all"]),
    (
        "leader-alone --set min.insync.replicas=1 --set flush.messages=1 --set unclean.leader.election.enable=true",
        "unclean.leader.election.enable=false",
        &["unclean.leader.election.enable=false"],
    ),
    (
        "leader-alone --set min.insync.replicas=1",
        "flush.messages=1 against power losses, or a higher min.insync.replicas with eligible leaders",
        &["flush.messages=1", "min.insync.replicas=2"],
    ),
    ("late-response.toml --set enable.idempotence=false", "enable.idempotence=true", &["enable.idempotence=true"]),
    (
        "late-response.toml --set producer.id.expiration.ms=5000",
        "producer.id.expiration.ms above delivery.timeout.ms",
        &["producer.id.expiration.ms=121000"],
    ),
    ("retry-at-new-replica.toml", "retention.ms above delivery.timeout.ms", &["retention.ms=121000"]),
    ("empty-group.toml", "a higher offsets.retention.minutes", &["offsets.retention.minutes=10"]),
    ("group-behind-retention.toml", "a higher retention.ms or retention.bytes", &["retention.ms=86400000"]),
    ("new-partitions.toml", "auto.offset.reset=earliest", &["auto.offset.reset=earliest"]),
    ("late-tombstone.toml", "a higher delete.retention.ms", &["delete.retention.ms=86400000"]),
    (
        "slow-member.toml",
        "a higher max.poll.interval.ms or a lower max.poll.records",
        &["max.poll.interval.ms=120000", "max.poll.records=10"],
    ),
    ("disks-fill.toml", "larger disks", &["8MiB -> 32MiB"]),
    ("leader-down.toml --set max.message.bytes=300", "a higher max.message.bytes", &["max.message.bytes=100000"]),
    ("leader-down.toml", "a lower broker.session.timeout.ms", &["broker.session.timeout.ms=5000"]),
    ("rack-down.toml", "a lower request.timeout.ms of the producer", &["request.timeout.ms=3000"]),
    ("rack-down.toml", "more replicas, in other racks", &["replication-factor = 2 -> replication-factor = 3"]),
    (
        "no-quorum.toml",
        "more controllers, so that a majority stays up",
        &["[run] -> [cluster]\ncontrollers = 5\n[run]"],
    ),
    ("member-down.toml", "a lower session.timeout.ms", &["session.timeout.ms=6000"]),
];

fn try_cure((run, cure, ways): (&str, &str, &[&str])) {
    let before = User::new().json(&format!("run {run} --seed 1 --no-files"));
    let mut entries = before["account"]["entries"].as_array().unwrap().iter();
    let offer = entries
        .find_map(|entry| Some((entry, entry["causes"].as_array()?.iter().find(|cause| cause["cure"] == cure)?)));
    let (entry, cause) = offer.unwrap_or_else(|| panic!("{run} does not offer {cure}: {}", before["account"]));
    let (kind, amount) = (entry["kind"].as_str().unwrap(), entry["amount"].as_u64().unwrap());
    for way in ways {
        let (user, mut words) = (User::new(), format!("run {run} --seed 1 --no-files"));
        match way.split_once(" -> ") {
            Some((old, new)) => user.edit(run, old, new),
            None => words += &format!(" --set {way}"),
        }
        let after = user.json(&words);
        let cured = if kind.ends_with("_ms") { 1000 } else { cause["amount"].as_u64().unwrap() };
        let left = after["account"]["totals"][kind].as_u64().unwrap();
        assert!(
            after["verdict"] == "pass" && left + cured <= amount,
            "{run} with {way}: {kind} from {amount} to {left}, {}",
            after["verdict"]
        );
    }
}

#[test]
fn each_cure_prevents_or_shortens_what_it_is_offered_for() {
    std::thread::scope(|scope| CURES.into_iter().for_each(|row| _ = scope.spawn(move || try_cure(row))));
    for reason in Reason::ALL.iter().filter(|reason| **reason != Reason::LateEndTxn) {
        assert!(reason.prevention().is_none_or(|cure| CURES.iter().any(|row| row.1 == cure)), "{reason} is not tried");
    }
}

#[test]
fn new_clients_cure_a_late_end_of_a_transaction() {
    let (user, text) = (User::new(), include_str!("../../catalog/transactions/late-commit-of-old-client.toml"));
    std::fs::write(user.0.path().join("late.toml"), text).unwrap();
    user.sees("run late.toml --seed 1 --no-files", 0, &[Reason::LateEndTxn.prevention().unwrap()]);
    user.edit("late.toml", "transaction-version = 0", "transaction-version = 2");
    assert!(!user.sees("run late.toml --seed 1 --no-files", 0, &["each as a whole"]).contains("Allowed"));
}
