//! What the judge expects of a cluster, derived from the scenario's configuration.

use super::time_limits::{self, millis};
use crate::cluster::{Behavior, properties};
use crate::faults::nemesis::Schedule;
use crate::node_names::node_name;
pub(super) use crate::partition_rules::{coordinators_topic, partition};
use broker_types::observation::CoordinatorKind;
use checker::{Allowed, Cleanup, Context, CoordinatorTimers, TransactionVersion};
use scenarios_file::{Action, Allowed as FileAllowed, Scenario};
use std::time::Duration;

/// The context in which the run is judged, without its topics: they get their ids later.
pub(super) fn context(scenario: &Scenario, schedule: &Schedule, behavior: &Behavior) -> Context {
    let retention_ms = millis(scenario, "offsets.retention.minutes", 10_080).saturating_mul(60_000);
    Context {
        defaults: partition(scenario, None),
        allowed: match scenario.expect.allowed {
            FileAllowed::NoLoss if !scenario.expect.allows_losses() => Allowed::NoLoss,
            FileAllowed::NoLoss | FileAllowed::Counted => Allowed::Counted,
            FileAllowed::None => Allowed::None,
            FileAllowed::StaleReads => Allowed::StaleReads,
        },
        nodes: scenario.cluster.node_ids().map(|node| (node, node_name(node))).collect(),
        voters: scenario.cluster.controller_ids().collect(),
        patience: time_limits::patience(scenario, Duration::ZERO, behavior.fetch_backoffs),
        pace: time_limits::pace(scenario)
            .map(|pace| checker::Pace { round: pace.round + linger(scenario, behavior), ..pace }),
        commit_timeout_ms: behavior.probes.as_ref().map(|_| millis(scenario, "offsets.commit.timeout.ms", 5000)),
        producer_expiration_ms: Some(millis(scenario, "producer.id.expiration.ms", 86_400_000))
            .filter(|limit| longest_run(scenario) > Duration::from_millis(*limit)),
        timestamp_error: (!behavior.measures_idle_time).then(|| timestamp_error(schedule)),
        offsets_retention_ms: Some(retention_ms.saturating_sub(clock_jumps_ms(schedule)))
            .filter(|limit| longest_run(scenario) > Duration::from_millis(*limit)),
        // Derived facts show only the deletion of whole segments.
        metadata_retention: if behavior.reports_facts() { metadata_retention(scenario, schedule) } else { None },
        has_small_fetches: time_limits::has_small_fetches(scenario),
        ledger: Some(Vec::new()),
        keeps_each_place: behavior.has_known_bugs,
        rules_off: behavior.rules_off(scenario),
        coordinator_timers: coordinator_timers(scenario),
        quorum_fetch_timeout: Some(Duration::from_millis(millis(scenario, "controller.quorum.fetch.timeout.ms", 2000))),
        recovery_timers: Some(time_limits::recovery_timers(scenario)),
        conserved_total: crate::workloads::conserved_total(scenario),
        transaction_version: transaction_version(scenario, behavior),
        ..Context::default()
    }
}

/// A clock that was set back delays the expiry.
fn metadata_retention(scenario: &Scenario, schedule: &Schedule) -> Option<Duration> {
    let of_node = |node| properties(scenario, node).get("metadata.max.retention.ms")?.trim().parse::<u64>().ok();
    let longest = scenario.cluster.node_ids().map(of_node).collect::<Option<Vec<_>>>()?.into_iter().max()?;
    Some(Duration::from_millis(longest.saturating_add(clock_jumps_ms(schedule))))
}

/// A frozen clock writes timestamps of any age.
fn timestamp_error(schedule: &Schedule) -> checker::TimestampError {
    let has_freeze = schedule.steps.iter().any(|step| matches!(step.action, Action::ClockFreeze(_)));
    checker::TimestampError { clock_jumps_ms: if has_freeze { u64::MAX } else { clock_jumps_ms(schedule) }, lag_ms: 0 }
}

/// How much older than it is a timestamp can appear. After one clock was set back, the others are ahead of it.
fn clock_jumps_ms(schedule: &Schedule) -> u64 {
    let jumps = schedule.steps.iter().map(|step| match &step.action {
        Action::ClockStep(fault) => fault.by.nanos,
        Action::ClockSkew(fault) => fault.by.nanos,
        _ => 0,
    });
    jumps.map(|nanos| nanos.unsigned_abs() / 1_000_000).fold(0, u64::saturating_add)
}

/// The coordinators that the workloads need.
pub(super) fn coordinators(scenario: &Scenario) -> impl Iterator<Item = CoordinatorKind> {
    let has_sequences = scenario.has_request_sequences();
    let groups = (has_sequences || scenario.memberships().next().is_some()).then_some(CoordinatorKind::Group);
    let has_transactions = scenario.workloads.iter().any(|workload| workload.transactional().is_some());
    let transactions = (has_sequences || has_transactions).then_some(CoordinatorKind::Transaction);
    groups.into_iter().chain(transactions).chain(scenario.share_groups().next().map(|_| CoordinatorKind::Share))
}

/// From the configuration that the brokers get, or else Kafka's defaults.
fn coordinator_timers(scenario: &Scenario) -> Option<CoordinatorTimers> {
    let properties = properties(scenario, scenario.cluster.broker_ids().next()?);
    let time = |key: &str, default: u64| {
        properties.get(key).map_or(Some(default), |text| text.trim().parse().ok()).map(Duration::from_millis)
    };
    let consumer_session = time("group.consumer.session.timeout.ms", 45_000)?;
    // The judge has one session timeout for both protocols.
    (time("group.streams.session.timeout.ms", 45_000)? == consumer_session).then_some(CoordinatorTimers {
        consumer_session,
        initial_rebalance_delay: time("group.initial.rebalance.delay.ms", 3000)?,
        transaction_check: time("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000)?,
    })
}

/// The lowest `transaction.version` that the cluster or a client has in this run.
fn transaction_version(scenario: &Scenario, behavior: &Behavior) -> TransactionVersion {
    let changes = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::SetTransactionVersion(change) => Some(change.level),
        _ => None,
    });
    let clients = scenario.workloads.iter().filter_map(|workload| Some(workload.transactional()?.version));
    let first = scenario.cluster.transaction_version.min(behavior.transaction_version);
    TransactionVersion(changes.chain(clients).fold(first, u8::min))
}

/// The simulated time that a run may take, from the start of the nodes to the verdict.
pub(super) fn longest_run(scenario: &Scenario) -> Duration {
    time_limits::without_cleanup(scenario) + time_for_cleanup(scenario).unwrap_or_default()
}

/// The time for retention and compaction at the end of a run; `None` if no topic needs it, or it would take too long.
pub(super) fn time_for_cleanup(scenario: &Scenario) -> Option<Duration> {
    let mut topics = scenario.topics.iter();
    let is_needed = topics.any(|topic| is_awaited(partition(scenario, Some(topic)).cleanup));
    // As in Kafka, the cleaner gives up a damaged log until its broker restarts.
    let may_give_up = scenario.actions().any(|action| action.word() == "bit-rot")
        || scenario.cluster.config.get("log.cleaner.enable").is_some_and(|value| value.to_string().trim() == "false")
        || cleaner_threads(scenario) == 0;
    let longest = |key: &str, default| all_values(scenario, key, default).into_iter().max().unwrap_or(default);
    time_limits::cleanup_rounds(longest).filter(|_| is_needed && !may_give_up)
}

/// The fewest threads that a log cleaner has during the run.
pub(super) fn cleaner_threads(scenario: &Scenario) -> u64 {
    all_values(scenario, "log.cleaner.threads", 1).into_iter().min().unwrap_or(1)
}

/// Whether `cleanup-progress` waits for this cleanup. `remote-progress` judges that of tiered topics.
pub(super) fn is_awaited(cleanup: Cleanup) -> bool {
    cleanup != Cleanup::default() && !cleanup.is_tiered
}

/// The first value of a broker's setting, and those that steps give it.
fn all_values(scenario: &Scenario, key: &str, default: u64) -> Vec<u64> {
    let later = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::AlterConfig(change) => change.config.get(key)?.to_string().trim().parse().ok(),
        _ => None,
    });
    later.chain([millis(scenario, key, default)]).collect()
}

/// How long a coordinator may collect records before it writes them.
fn linger(scenario: &Scenario, behavior: &Behavior) -> Duration {
    let keys = ["group.coordinator.append.linger.ms", "share.coordinator.append.linger.ms"];
    let longest = keys.into_iter().filter_map(|key| Some(millis(scenario, key, behavior.default_linger_ms?))).max();
    Duration::from_millis(longest.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::OwnBroker;
    use crate::faults::nemesis::resolve;

    #[test]
    fn a_clock_step_counts_towards_the_retention_of_offsets() {
        let retention = |by: &str| {
            let text = format!("name = 'clock'\n[[step]]\nat = '1s'\nclock-step = {{ node = 'all', by = '{by}' }}");
            let scenario = scenarios_file::parse("test", &text).unwrap();
            context(
                &scenario,
                &resolve(&scenario, |name| sim::Seed(1).stream(name)),
                crate::cluster::NodeSoftware::behavior(&OwnBroker::new(false)),
            )
            .offsets_retention_ms
        };
        assert_eq!(["1h", "167h", "169h"].map(retention), [None, Some(3_600_000), Some(0)]);
    }
}
