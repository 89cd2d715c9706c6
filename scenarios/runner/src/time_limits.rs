//! How long the phases of a run may take, in simulated time.

use checker::{Pace, Patience, RecoveryTimers};
use scenarios_file::{Action, ConfigValue, GroupProtocol, Produce, Scenario, Workload};
use std::time::Duration;

/// For the cluster to boot and create its topics.
pub(crate) const BOOT: Duration = Duration::from_secs(60);
/// For processes that were about to end when the faults ended. A controlled shutdown waits up to 30 s for new leaders.
pub(crate) const STOPPING: Duration = Duration::from_secs(60);
/// For clients to finish their requests after the last fault: `delivery.timeout.ms` and a margin.
pub const CLIENTS: Duration = Duration::from_secs(150);
/// The default of `request.timeout.ms`.
const REQUEST: Duration = Duration::from_secs(30);
/// How long the reader of a whole topic waits for more records. Open transactions may have to time out first.
pub(crate) const LONGEST_READ: Duration = Duration::from_secs(120);
/// From the end of the faults to the end of the final reads, however much progress there is.
pub(crate) const AFTER_FAULTS: Duration = Duration::from_secs(6 * 3600);
/// If packet loss or bandwidth delay data for longer, requests time out and sessions end, so progress has no limit.
const LONGEST_DELAY: Duration = Duration::from_secs(3);
/// Rounds of retention and compaction that brokers get at the end. The first may be too early for some segments.
const CLEANUP_ROUNDS: u64 = 3;
/// The most time for these rounds. With longer intervals, cleanup is not checked.
const LONGEST_CLEANUP: Duration = Duration::from_secs(24 * 3600);
const THROTTLES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
/// A throttle that stops a replica for longer counts as a cluster that does not recover.
const LONGEST_THROTTLE: Duration = Duration::from_secs(300);

/// For the whole run except the cleanup at its end.
pub(crate) fn without_cleanup(scenario: &Scenario) -> Duration {
    BOOT + scenario.run.duration.0 + AFTER_FAULTS
}

fn producers(scenario: &Scenario) -> impl Iterator<Item = &Produce> {
    scenario
        .workloads
        .iter()
        .filter_map(|workload| if let Workload::Produce(clients) = workload { Some(clients) } else { None })
}

/// [`CLIENTS`], or more for a longer `delivery-timeout`. A send that takes an hour without any fault counts as stuck.
pub(crate) fn clients(scenario: &Scenario) -> Duration {
    let timeouts = producers(scenario).filter_map(|clients| clients.delivery_timeout);
    timeouts.map(|timeout| timeout.0.min(Duration::from_secs(3600)) + REQUEST).fold(CLIENTS, Duration::max)
}

pub(crate) fn longest_request(scenario: &Scenario) -> Duration {
    producers(scenario).filter_map(|clients| Some(clients.request_timeout?.0)).fold(REQUEST, Duration::max)
}

/// For a group to become stable, to commit further offsets, or to lose all members. Zero without groups.
pub(crate) fn groups(scenario: &Scenario) -> Duration {
    let limits = scenario.memberships().map(|(_, group)| {
        // A member that has just joined may have to wait for others, which may work on their records for that long.
        group.session_timeout.0 + group.max_poll_interval.0 * 2 + Duration::from_secs(60)
    });
    limits.max().unwrap_or_default()
}

/// The longest session of a member; `None` without groups. With KIP-848, a setting of the brokers wins over the workload's.
pub(crate) fn longest_session(scenario: &Scenario) -> Option<Duration> {
    let sessions = scenario.memberships().map(|(_, group)| {
        let keywords = group.protocol.keyword().into_iter().chain(
            (group.protocol == GroupProtocol::Streams && scenario.defaults == scenarios_file::Preset::Short)
                .then_some("consumer"),
        );
        let mut given = keywords.map(|word| millis(scenario, &format!("group.{word}.session.timeout.ms"), 0));
        given.find(|ms| *ms > 0).map_or(group.session_timeout.0, Duration::from_millis)
    });
    sessions.max()
}

/// For the transactions of crashed producers to end: their timeout, two checks of the coordinator, and the markers.
pub(crate) fn open_transactions(scenario: &Scenario) -> Duration {
    let timeouts = scenario.workloads.iter().filter_map(|workload| Some(workload.transactional()?.timeout.0));
    let check = millis(scenario, "transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000);
    let longest = timeouts.max().unwrap_or_default() + Duration::from_millis(check) * 2 + Duration::from_secs(10);
    longest.max(LONGEST_READ)
}

/// How long replicas may make no progress after the last fault. By default three times the sum of the timers involved:
/// election, fetch, backoff, session, replica lag and fetch wait.
pub(crate) fn recovery(scenario: &Scenario) -> Duration {
    if let Some(within) = scenario.expect.converges_within {
        return within.0;
    }
    let timers = [
        ("controller.quorum.election.timeout.ms", 1000),
        ("controller.quorum.fetch.timeout.ms", 2000),
        ("controller.quorum.election.backoff.max.ms", 1000),
        ("broker.heartbeat.interval.ms", 2000),
        ("broker.session.timeout.ms", 9000),
        ("replica.lag.time.max.ms", 30_000),
        ("replica.fetch.wait.max.ms", 500),
    ];
    Duration::from_millis(3 * timers.iter().map(|(key, default)| millis(scenario, key, *default)).sum::<u64>())
        + throttled_pause(scenario)
}

/// One fetch can overdraw a throttle, and the next one waits until that is paid.
fn throttled_pause(scenario: &Scenario) -> Duration {
    let partitions: u64 = scenario.topics.iter().map(|topic| u64::from(topic.partitions)).sum();
    let bytes = millis(scenario, "replica.fetch.max.bytes", 1 << 20) * partitions;
    let bytes = bytes.min(millis(scenario, "replica.fetch.response.max.bytes", 10 << 20));
    let pauses = THROTTLES.iter().filter_map(|key| bytes.checked_div(millis(scenario, key, 0)));
    Duration::from_secs(pauses.max().unwrap_or(0)).min(LONGEST_THROTTLE)
}

/// For records to be committed, if packet loss and bandwidth add at most `delay` to the latency. `None` if there is no limit.
pub(crate) fn patience(scenario: &Scenario, delay: Duration, fetch_backoffs: u32) -> Option<Patience> {
    let network = &scenario.network;
    if delay > LONGEST_DELAY {
        return None;
    }
    let time = |key, default| Duration::from_millis(millis(scenario, key, default));
    // A few requests, one after the other: to the leader, to the controller, and the fetches of records and metadata.
    let round_trip = (network.latency.max.0 + delay) * 2;
    let request = round_trip + scenario.disk.sync_latency.max.0;
    let wait = time("replica.fetch.wait.max.ms", 500);
    // With a minimum, a fetch waits although it has records. With small fetches, the partitions take turns.
    let waits = if millis(scenario, "replica.fetch.min.bytes", 1) > 1 { wait } else { Duration::ZERO };
    let turns = if has_small_fetches(scenario) { partitions(scenario) } else { 0 };
    let high_watermark = wait + request * 10;
    let backoff = time("replica.fetch.backoff.ms", 1000) * fetch_backoffs;
    let commit = high_watermark + backoff + waits + (waits + request) * turns;
    Some(Patience {
        high_watermark,
        commit,
        fencing: time("broker.session.timeout.ms", 9000) + commit,
        // The leader looks for lagging members twice in this time.
        lag: time("replica.lag.time.max.ms", 30_000) * 3 / 2 + commit,
        per_mebibyte: round_trip * u32::try_from((1u64 << 20).div_ceil(network.send_buffer.0.max(1))).unwrap_or(1),
    })
}

/// The settings from which the checker derives the deadlines of recoveries.
pub(crate) fn recovery_timers(scenario: &Scenario) -> RecoveryTimers {
    let kafka = RecoveryTimers::default();
    let time = |key, default: Duration| Duration::from_millis(millis(scenario, key, default.as_millis() as u64));
    let is_off = |key| {
        scenario.cluster.config.get(key).is_some_and(|value| value.to_string().trim().eq_ignore_ascii_case("false"))
    };
    let preferred_election = kafka.preferred_election.map(|default| {
        Duration::from_secs(millis(scenario, "leader.imbalance.check.interval.seconds", default.as_secs()).min(1 << 32))
    });

    RecoveryTimers {
        session: time("broker.session.timeout.ms", kafka.session),
        heartbeat_interval: time("broker.heartbeat.interval.ms", kafka.heartbeat_interval),
        replica_lag: time("replica.lag.time.max.ms", kafka.replica_lag),
        replica_fetch_wait: time("replica.fetch.wait.max.ms", kafka.replica_fetch_wait),
        replica_request: time("replica.socket.timeout.ms", kafka.replica_request),
        quorum_fetch: time("controller.quorum.fetch.timeout.ms", kafka.quorum_fetch),
        election: time("controller.quorum.election.timeout.ms", kafka.election),
        election_backoff: time("controller.quorum.election.backoff.max.ms", kafka.election_backoff),
        quorum_request: time("controller.quorum.request.timeout.ms", kafka.quorum_request),
        controller_request: time("controller.socket.timeout.ms", kafka.controller_request),
        request: time("request.timeout.ms", kafka.request),
        preferred_election: if is_off("auto.leader.rebalance.enable") { None } else { preferred_election },
        has_controlled_shutdown: !is_off("controlled.shutdown.enable"),
    }
}

/// The time that one request can take, including the syncs that the request needs.
fn round(scenario: &Scenario) -> Duration {
    /// A flush after a roll: the epochs and their folder, two segments with their indexes, and the list of checksums.
    const SYNCS: u32 = 8;
    // Even a network and a disk without latency need some time for a node's own connections.
    scenario.network.latency.max.0 * 2 + scenario.disk.sync_latency.max.0 * SYNCS + Duration::from_millis(1)
}

/// Whether no timeout of a node expires without a fault, even if a broker's heartbeat is `late`.
pub(crate) fn has_slack(scenario: &Scenario, late: Duration) -> bool {
    let time = |key, default| Duration::from_millis(millis(scenario, key, default));
    let round = round(scenario);
    // Each timeout, and the longest regular pause between the messages that reset it.
    let timers = [
        (time("broker.session.timeout.ms", 9000), time("broker.heartbeat.interval.ms", 2000) + late),
        (time("controller.quorum.fetch.timeout.ms", 2000), Duration::from_millis(500)),
        (time("controller.quorum.request.timeout.ms", 2000), Duration::from_millis(500)),
        (
            time("replica.lag.time.max.ms", 30_000),
            time("replica.fetch.wait.max.ms", 500) + time("replica.fetch.backoff.ms", 1000),
        ),
        (time("replica.socket.timeout.ms", 30_000), time("replica.fetch.wait.max.ms", 500)),
        (time("connections.max.idle.ms", 600_000), time("broker.heartbeat.interval.ms", 2000)),
        (time("offsets.commit.timeout.ms", 5000), round),
    ];
    timers.iter().all(|(timeout, pause)| *timeout > *pause + round * 4)
}

/// For a cluster that nothing disturbs. `None` if the network always does.
pub fn pace(scenario: &Scenario) -> Option<Pace> {
    let (network, time) = (&scenario.network, |key, default| Duration::from_millis(millis(scenario, key, default)));
    let round = round(scenario);
    // The checks of a calm cluster object to a single session that ends, so they need a margin.
    let has_slack = has_slack(scenario, Duration::from_secs(1));
    let replicates_at_once =
        has_slack && !has_small_fetches(scenario) && millis(scenario, "replica.fetch.min.bytes", 1) <= 1;
    let retention = Duration::from_secs(millis(scenario, "offsets.retention.minutes", 10_080).saturating_mul(60));
    let idle = time("producer.id.expiration.ms", 86_400_000);
    let lives = [
        retention + time("offsets.retention.check.interval.ms", 600_000),
        time("transactional.id.expiration.ms", 604_800_000)
            + time("transaction.remove.expired.transaction.cleanup.interval.ms", 3_600_000),
        // Only our broker shows its producers. It looks for idle ones once per expiration, and at least every ten minutes.
        idle + idle.min(Duration::from_secs(600)),
    ];
    let expiry =
        (!scenario.actions().any(|action| action.word().starts_with("clock-") || action.word() == "alter-config"))
            .then_some(lives);

    let store_wait = values(scenario, "remote.fetch.max.wait.ms").fold(500, u64::max);
    (network.loss.ppm == 0 && network.bandwidth.is_none()).then_some(Pace {
        reads_store_at_once: values(scenario, "remote.log.manager.fetch.max.bytes.per.second").next().is_none(),
        store_wait: Duration::from_millis(store_wait),
        has_throttles: THROTTLES.iter().any(|key| values(scenario, key).next().is_some()),
        round,
        replicates_at_once,
        has_slack,
        expiry,
    })
}

/// The numbers that a broker key is set to, at the start or by a step.
fn values(scenario: &Scenario, key: &str) -> impl Iterator<Item = u64> {
    let changes = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::AlterConfig(change) => Some(&change.config),
        _ => None,
    });
    changes.chain([&scenario.cluster.config]).filter_map(move |config| config.get(key)?.to_string().trim().parse().ok())
}

/// Whether a limit on the fetches of followers is below Kafka's default for one partition.
pub(crate) fn has_small_fetches(scenario: &Scenario) -> bool {
    let keys = ["replica.fetch.max.bytes", "replica.fetch.response.max.bytes", "fetch.max.bytes"];
    keys.iter().any(|key| millis(scenario, key, u64::MAX) < 1 << 20)
}

fn partitions(scenario: &Scenario) -> u32 {
    scenario.topics.iter().map(|topic| topic.partitions).sum::<u32>() + 2 * scenario.cluster.offsets_partitions()
}

/// For retention and compaction at the end; `None` if their intervals are too long. `millis` finds a setting or its default.
pub(crate) fn cleanup_rounds(millis: impl Fn(&str, u64) -> u64) -> Option<Duration> {
    let timers = [("log.retention.check.interval.ms", 300_000), ("log.cleaner.backoff.ms", 15_000)];
    let round = timers.iter().fold(0u64, |sum, (key, default)| sum.saturating_add(millis(key, *default)));
    Some(Duration::from_millis(round.saturating_mul(CLEANUP_ROUNDS))).filter(|time| *time <= LONGEST_CLEANUP)
}

/// A broker's setting in milliseconds.
pub fn millis(scenario: &Scenario, key: &str, default: u64) -> u64 {
    match scenario.cluster.config.get(key) {
        Some(ConfigValue::Integer(ms)) => u64::try_from(*ms).unwrap_or(default),
        Some(ConfigValue::Text(text)) => text.trim().parse().unwrap_or(default),
        _ => default,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttle_adds_only_the_time_of_one_fetch_to_the_recovery() {
        let seconds = |config: &str| {
            recovery(
                &format!(
                    "name = 't'\ndefaults = 'short'\n\
                    cluster.config = {{ {config} }}\ntopic = [{{ name = 't', partitions = 1 }}]"
                )
                .parse()
                .unwrap(),
            )
            .as_secs()
        };
        assert_eq!(["", "'follower.replication.throttled.rate' = 65536"].map(seconds), [136, 152]);
    }

    #[test]
    fn a_second_backoff_adds_only_its_own_time_and_none_for_the_high_watermark() {
        let [once, twice] = [1, 2].map(|backoffs| patience(&Scenario::default(), Duration::ZERO, backoffs).unwrap());
        assert_eq!((twice.commit, twice.high_watermark), (once.commit + Duration::from_secs(1), once.high_watermark));
    }

    #[test]
    fn the_brokers_decide_the_session_only_with_the_new_protocol() {
        let session = |protocol: &str| {
            let text = format!(
                "name = 't'\ndefaults = 'short'\n\
                    cluster.config = {{ 'group.consumer.session.timeout.ms' = 50000 }}\n[[topic]]\nname = 't'\n\
                 [[workload]]\nconsume = {{ topic = 't', group = 'g', protocol = '{protocol}', session-timeout = '10s' }}"
            );
            longest_session(&text.parse().unwrap()).map(|time| time.as_secs())
        };
        assert_eq!(["classic", "consumer"].map(session), [Some(10), Some(50)]);
    }

    #[test]
    fn brokers_get_three_rounds_of_cleanup_but_at_most_a_day() {
        assert_eq!(cleanup_rounds(|_, default| default), Some(Duration::from_secs(3 * 315)));
        assert_eq!(cleanup_rounds(|_, _| 4 * 3_600_000), Some(LONGEST_CLEANUP));
        assert_eq!(cleanup_rounds(|_, _| 4 * 3_600_000 + 1), None);
        assert_eq!(cleanup_rounds(|_, _| u64::MAX), None);
    }
}
