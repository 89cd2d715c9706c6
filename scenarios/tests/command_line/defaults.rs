//! Compares each default of the grammar with that of Kafka 4.3.1 or of Linux. A new field needs a place in one of these lists.

use broker_node::KafkaKey;
use broker_types::NodeId;
use scenarios::file::Scenario;
use std::time::Duration;

/// The default of the Java client's setting that a field stands for.
const REAL: &str = "acks=all idempotence=true linger=5ms compression=none max-in-flight=5 isolation=read_uncommitted \
    protocol=classic commit=auto static-members=false session-timeout=45s max-poll-interval=300s timeout=60s \
    transaction-version=2 lock=30s record-limit=false";
/// These describe the traffic, which production has no default for.
const OF_TRAFFIC: &str = "topic topics from to group members clients rate keys tombstones value-bytes processing \
    transactional-id batch abort accounts ops-per-transaction zombies release reject renew stall reconnect max-records";
/// With `latest`, the checks would miss the first records. The verdict lists it.
const ASSUMED: &str = "auto-offset-reset";

fn scenario(defaults: &str) -> Scenario {
    let text = format!(
        "name = 'a'
        defaults = '{defaults}'
        topic = [{{ name = 'a' }}, {{ name = 'b' }}, {{ name = 'c' }}, {{ name = 'd' }}]
        workload = [
            {{ produce = {{ topic = 'a' }} }},
            {{ consume = {{ topic = 'a', group = 'g' }} }},
            {{ consume-transform-produce = {{ from = 'a', to = 'b', group = 'h' }} }},
            {{ transfer = {{ topic = 'c' }} }},
            {{ list-append = {{ topics = ['d'] }} }},
            {{ share-consume = {{ topic = 'a', group = 's' }} }},
        ]"
    );
    text.parse().unwrap()
}

#[test]
fn a_default_is_productions_or_a_timer_that_the_verdict_names() {
    for scenario in ["production", "short"].map(scenario) {
        let timers = scenario.short_timers();
        let workloads = serde_json::to_value(&scenario.workloads).unwrap();
        let tables = workloads.as_array().unwrap().iter().flat_map(|workload| workload.as_object().unwrap().values());
        for (field, value) in tables.flat_map(|table| table.as_object().unwrap()) {
            let setting = format!("{field}={value}").replace('"', "");
            let is_real =
                REAL.split(' ').any(|real| real == setting) || OF_TRAFFIC.split(' ').any(|name| name == field);
            assert!(is_real || field == ASSUMED || timers.iter().any(|timer| timer.field == field), "{setting}");
        }
    }
    let linux = sim::Config::default().network.guests_give_up;
    assert_eq!(scenario("production").tcp_timeout().0.as_secs() / 60, linux.as_secs() / 60);
    assert_eq!(scenario("production").to_toml().parse::<Scenario>().unwrap(), scenario("production"));
}

#[test]
fn an_optional_field_leaves_kafkas_default_to_the_client() {
    let producer = broker_client::ProducerConfig::default();
    assert_eq!([producer.request_timeout, producer.delivery_timeout], [30, 120].map(Duration::from_secs));
}

#[test]
fn the_nodes_of_production_differ_from_kafka_only_in_their_layout() {
    let properties = scenarios_runner::cluster::properties(&scenario("production"), NodeId(1));
    let differing =
        KafkaKey::all().iter().filter(|key| properties.get(key.name).is_some_and(|own| !key.is_default(own)));
    let layout = ["listener", "voters", "log.dirs", "node.id", "process.roles", ".num.partitions"];
    assert_eq!(differing.map(|key| key.name).find(|name| layout.iter().all(|part| !name.contains(part))), None);
}
