//! Compares each default of the grammar with that of Kafka 4.3.1 or of Linux. A new field needs a place in one of these lists.

use crate::user::User;
use broker_node::KafkaKey;
use broker_types::NodeId;
use scenarios::file::{DiskModel, Scenario};
use std::time::Duration;

/// The default of the Java client's setting that a field stands for.
const REAL: &str = "acks=all idempotence=true linger=5ms compression=none max-in-flight=5 isolation=read_uncommitted \
    protocol=classic commit=auto static-members=false session-timeout=45s max-poll-interval=300s timeout=60s \
    transaction-version=2 lock=30s record-limit=false auto-offset-reset=latest-after-start";
/// These describe the traffic, which production has no default for.
const OF_TRAFFIC: &str = "topic topics from to group members clients rate keys tombstones value-bytes processing \
    transactional-id batch abort accounts ops-per-transaction zombies release reject renew stall reconnect max-records";
/// A share group that was already running has its start before the first record, and reads a new partition whole.
const OF_RUNNING_SHARE_GROUP: &str = "auto-offset-reset=earliest";

fn scenario() -> Scenario {
    let text = "name = 'a'
        topic = [{ name = 'a' }, { name = 'b' }, { name = 'c' }, { name = 'd' }]
        workload = [
            { produce = { topic = 'a' } },
            { consume = { topic = 'a', group = 'g' } },
            { consume-transform-produce = { from = 'a', to = 'b', group = 'h' } },
            { transfer = { topic = 'c' } },
            { list-append = { topics = ['d'] } },
            { share-consume = { topic = 'a', group = 's' } },
        ]";
    text.parse().unwrap()
}

#[test]
fn each_default_is_productions() {
    let workloads = serde_json::to_value(scenario().workloads).unwrap();
    for (word, table) in workloads.as_array().unwrap().iter().flat_map(|workload| workload.as_object().unwrap()) {
        for (field, value) in table.as_object().unwrap() {
            let setting = format!("{field}={value}").replace('"', "");
            let is_real =
                REAL.split(' ').any(|real| real == setting) || OF_TRAFFIC.split(' ').any(|name| name == field);
            assert!(is_real || word == "share-consume" && setting == OF_RUNNING_SHARE_GROUP, "{word}: {setting}");
        }
    }
    let linux = sim::Config::default().network.guests_give_up;
    assert_eq!(scenario().tcp_timeout().0.as_secs() / 60, linux.as_secs() / 60);
    assert_eq!(scenario().to_toml().parse::<Scenario>().unwrap(), scenario());
}

#[test]
fn an_optional_field_leaves_kafkas_default_to_the_client() {
    let producer = broker_client::ProducerConfig::default();
    assert_eq!([producer.request_timeout, producer.delivery_timeout], [30, 120].map(Duration::from_secs));
}

#[test]
fn the_nodes_of_production_differ_from_kafka_only_in_their_layout() {
    let properties = scenarios_runner::cluster::properties(&scenario(), NodeId(1));
    let differing =
        KafkaKey::all().iter().filter(|key| properties.get(key.name).is_some_and(|own| !key.is_default(own)));
    let layout = ["listener", "voters", "log.dirs", "node.id", "process.roles", ".num.partitions"];
    assert_eq!(differing.map(|key| key.name).find(|name| layout.iter().all(|part| !name.contains(part))), None);
}

#[test]
fn the_partition_of_a_crashed_member_waits_for_kafkas_session_timeout() {
    let user = User::new();
    let text = user.sees("run member-crash.toml --seed 1 --no-files", 0, &["45.0 s"]);
    assert!(!text.contains("Note: "), "{text}");
}

#[test]
fn a_limit_that_needs_a_short_timer_holds_only_if_the_file_asks_for_one() {
    let user = User::new();
    // A worker gets the scenario as text.
    user.sees("-q explore killed-consumer.toml --runs 1 --campaign 1 --no-shrink", 10, &[]);

    for file in ["killed-consumer.toml", "dead-machine.toml"] {
        user.sees(&format!("run {file} --seed 1 --no-files"), 10, &["limits"]);
        user.write("short.toml", &format!("defaults = 'short'\n{}", user.read(file)));
        user.sees("run short.toml --seed 1 --no-files", 0, &[]);
    }
}

#[test]
fn a_group_reads_its_first_partitions_whole_and_skips_the_start_of_an_added_one() {
    let user = User::new();
    let calm = "name = 'a'
        cluster = { brokers = 1, controllers = 0 }
        topic = [{ name = 'a', partitions = 1, replication-factor = 1 }]
        workload = [
            { produce = { topic = 'a', rate = '5/s', metadata-max-age = '1s' } },
            { consume = { topic = 'a', group = 'g' } },
        ]
        run.duration = '20s'
        expect.at-most.never-delivered = 0";
    user.write("calm.toml", calm);
    user.sees("run calm.toml --seed 1 --no-files", 0, &[]);

    user.write("grown.toml", &format!("{calm}\n[[step]]\nat = '8s'\nadd-partitions = {{ topic = 'a', count = 1 }}"));
    user.sees("run grown.toml --seed 1 --no-files", 10, &["limits never-delivered"]);
    user.sees("run grown.toml --seed 1 --no-files --set auto.offset.reset=earliest", 0, &[]);
}

#[test]
fn only_our_own_broker_with_built_in_clients_gets_torn_appends() {
    let for_kafka = |mut scenario: Scenario| {
        scenario.cluster.software = scenarios_file::Software::Apache(Default::default());
        scenario
    };
    let for_application = |mut scenario: Scenario| {
        scenarios_application::add_defaults(&mut scenario, &[], &Default::default(), 0);
        scenario
    };
    let mut torn = scenario();
    torn.disk.model = Some(DiskModel::Torn);

    assert_eq!(scenario().disk_model(), DiskModel::Torn);
    for adapt in [for_kafka, for_application] {
        assert_eq!(adapt(scenario()).disk_model(), DiskModel::Ordered);
        assert!(adapt(scenario()).to_toml().contains("model = \"ordered\""));
        assert_eq!(adapt(torn.clone()).disk_model(), DiskModel::Torn);
    }
}
