//! A cluster that is described once: in a base file, or in the files of `--config`.

use crate::user::User;
use serde_json::Value;

const BASE: &str = "name = 'base'
defaults = 'short'
cluster = { racks = ['a', 'b', 'c'], config = { 'min.insync.replicas' = 2 } }
run.duration = '12s'
topic = [{ name = 'orders', partitions = 3 }, { name = 'clicks', replicas = [[1]] }]
workload = [
    { produce = { topic = 'orders', rate = '20/s', clients = 3, runs-in = ['a', 'b', 'c'] } },
    { produce = { topic = 'clicks', rate = '10/s' } },
    { consume = { topic = 'orders', group = 'g', members = 2, runs-in = ['b', 'c'] } },
    { consume = { topic = 'orders', runs-in = ['b'] } },
]
";

const DESCRIBED: &str = "\
Topic: orders\tTopicId: 5bPS6_FGSAekOv5SqRCxcg\tPartitionCount: 2\tReplicationFactor: 2\t\
Configs: cleanup.policy=compact,delete,message.format.version=2.8-IV1,message.timestamp.difference.max.ms=900000
\tTopic: orders\tPartition: 0\tLeader: 40\tReplicas: 40,0\tIsr: 40,0\tElr: \tLastKnownElr:\x20
\tTopic: orders\tPartition: 1\tLeader: 7\tReplicas: 7,12\tIsr: 7\tElr: \tLastKnownElr:\x20
Topic: __consumer_offsets\tPartitionCount: 1\tReplicationFactor: 1\tConfigs: cleanup.policy=compact
\tTopic: __consumer_offsets\tPartition: 0\tLeader: 0\tReplicas: 0\tIsr: 0
";

const ONLY_CLIENTS: &str = "name = 'mine'\nrun.duration = '1s'\nworkload = [{ produce = { topic = 'orders' } }]\n";

/// A user with `team/base.toml`, and a scenario `team/mine.toml` that extends it.
fn team(scenario: &str) -> User {
    let user = User::new();
    std::fs::create_dir(user.0.path().join("team")).unwrap();
    user.write("team/base.toml", BASE);
    user.write("team/mine.toml", &format!("extends = 'base.toml'\nname = 'mine'\n{scenario}"));
    user
}

fn saved_scenario(user: &User) -> toml::Value {
    toml::from_str(&user.read("out/scenario.toml")).unwrap()
}

fn faults(report: &Value) -> Vec<String> {
    let line = |fault: &Value| format!("{} {}", fault["kind"].as_str().unwrap(), fault["target"].as_str().unwrap());
    report["faults"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn a_scenario_changes_its_base_and_replays_without_it() {
    let user = team("run.duration = '1s'\ncluster.brokers = 4\ntopic = [{ name = 'orders', partitions = 5 }]");
    user.sees("run team/mine.toml --seed 1 --out out", 0, &["PASS mine"]);

    let saved = saved_scenario(&user);
    assert_eq!(saved["cluster"]["brokers"].as_integer(), Some(4));
    assert_eq!(saved["cluster"]["config"]["min.insync.replicas"].as_integer(), Some(2));
    assert_eq!(saved["topic"][0]["partitions"].as_integer(), Some(5));
    assert_eq!(saved["workload"].as_array().unwrap().len(), 4);
    std::fs::remove_dir_all(user.0.path().join("team")).unwrap();
    user.sees("replay out", 0, &[]);
}

#[test]
fn an_error_names_the_file_that_has_it() {
    let user = team("cluster.brokerz = 4");
    user.sees("scenario check team/mine.toml", 14, &["team/mine.toml:3:", "brokerz"]);
    user.edit("team/base.toml", "partitions = 3", "partitions = 0");
    user.sees("scenario check team/mine.toml", 14, &["team/base.toml:5:"]);
    user.edit("team/base.toml", "name = 'base'", "extends = 'mine.toml'");
    user.sees("scenario check team/mine.toml", 14, &["only one level"]);
    user.edit("team/mine.toml", "base.toml", "gone.toml");
    user.sees("scenario check team/mine.toml", 14, &["cannot read team/gone.toml"]);
}

#[test]
fn the_clients_of_a_rack_fail_with_it() {
    let user = team("[[step]]\nat = '3s'\npower-loss = { node = 'rack(b)', down = '4s' }");
    let hit = faults(&user.json("run team/mine.toml --seed 1 --no-files"));
    let clients = [
        "crash-producer producer-2 in rack(b)",
        "crash-client consumer-1 in rack(b)",
        "crash-client member-1 in rack(b)",
    ];
    assert_eq!(hit[2..], clients);

    user.edit("team/mine.toml", "power-loss", "shutdown");
    assert_eq!(faults(&user.json("run team/mine.toml --seed 1 --no-files")).len(), 2);
    user.edit("team/base.toml", "['b']", "['d']");
    user.sees("scenario check team/mine.toml", 14, &["team/base.toml:10:", "rack"]);
}

#[test]
fn a_limit_on_one_topic_ignores_the_others() {
    let user = team(
        "expect.at-most = { 'without-writes(orders)' = '3s' }
        step = [{ at = '1s', shutdown = { node = 'broker-1', down = '8s' } }]",
    );
    user.sees("run team/mine.toml --seed 1 --no-files", 0, &[]);
    user.edit("team/mine.toml", "(orders)", "(clicks)");
    user.sees("run team/mine.toml --seed 1 --no-files", 10, &["limits without-writes(clicks) to 3s"]);
    user.edit("team/mine.toml", "'without-writes(clicks)' = '3s'", "'lag(clicks)' = 5");
    user.sees("run team/mine.toml --seed 1 --no-files", 11, &["no group read the topic"]);
    user.edit("team/mine.toml", "(clicks)", "(klicks)");
    user.sees("scenario check team/mine.toml", 14, &["klicks"]);
}

#[test]
fn a_rolling_restart_keeps_each_node_down() {
    let user = team(
        "expect.at-most = { 'without-leader(clicks)' = '2s' }
        step = [{ at = '0s', rolling-restart = { nodes = 'broker-1', pause = '1s' } }]",
    );
    user.sees("run team/mine.toml --seed 1 --no-files", 0, &[]);
    user.edit("team/mine.toml", "pause", "down = '5s', pause");
    user.sees("run team/mine.toml --seed 1 --no-files", 10, &["limits without-leader(clicks) to 2s"]);
}

#[test]
fn a_rolling_restart_that_outlasts_the_run_is_inconclusive() {
    let user = team("step = [{ at = '0s', rolling-restart = { nodes = 'any broker', pause = '1m' } }]");
    user.sees("run team/mine.toml --seed 1 --no-files", 11, &["reached its last 2 nodes; raise `duration`"]);
}

#[test]
fn described_topics_keep_their_replicas_and_settings() {
    let user = User::new();
    user.write("topics.txt", DESCRIBED);
    user.write("mine.toml", ONLY_CLIENTS);
    let phrases = ["read 4 brokers and 1 topic", "add --waive broker-settings"];
    user.sees("run mine.toml --seed 1 --config topics.txt --out out", 11, &phrases);

    let topic = &saved_scenario(&user)["topic"][0];
    assert_eq!(topic["replicas"].to_string(), "[[4, 1], [2, 3]]");
    assert_eq!(topic["config"]["cleanup.policy"].as_str(), Some("compact,delete"));
    assert_eq!(topic["config"]["message.timestamp.after.max.ms"].as_integer(), Some(900_000));
    user.sees("run leader-crash --config topics.txt", 14, &["has its own topics"]);
    user.edit("topics.txt", "message.format.version", "vendor.key");
    user.sees("run mine.toml --config topics.txt", 14, &["topic orders", "vendor.key", "remove it from the file"]);
    user.edit("topics.txt", "PartitionCount: 2", "PartitionCount: 3");
    user.sees("run mine.toml --config topics.txt", 14, &["topic orders has 3 partitions, but 2 are listed"]);
}

#[test]
fn the_resources_of_strimzi_describe_nodes_and_topics() {
    let resource = |kind: &str, name: &str, spec: &str| {
        format!("apiVersion: kafka.strimzi.io/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec: {spec}\n")
    };
    let resources = [
        resource("Kafka", "shop", "{ kafka: { version: 4.1.0, config: { min.insync.replicas: 2 } } }"),
        resource("KafkaNodePool", "small", "{ replicas: 2, roles: [broker] }"),
        resource("KafkaNodePool", "large", "{ replicas: 3, roles: [broker] }"),
        resource("KafkaNodePool", "voters", "{ replicas: 1, roles: [controller] }"),
        resource("KafkaTopic", "other-name", "{ topicName: orders, partitions: 7, replicas: 4 }"),
    ];
    let user = User::new();
    user.write("shop.yaml", &resources.join("---\n"));
    user.write("mine.toml", ONLY_CLIENTS);
    user.sees("run mine.toml --seed 1 --config shop.yaml --out out", 0, &["read 5 brokers and 1 topic"]);

    let saved = saved_scenario(&user);
    let cluster = &saved["cluster"];
    let topic = &saved["topic"][0];
    let sizes = [&cluster["brokers"], &cluster["controllers"], &topic["partitions"], &topic["replication-factor"]];
    assert_eq!(sizes.map(|size| size.as_integer().unwrap()), [5, 1, 7, 4]);
}

#[test]
fn a_broker_above_the_hundredth_is_not_taken_for_a_controller() {
    let user = User::new();
    user.write(
        "large.toml",
        "name = 'large'\ndefaults = 'short'\nrun.duration = '3s'\ncluster.brokers = 103
        topic = [{ name = 'orders', replicas = [[101, 102, 103]] }]
        workload = [{ produce = { topic = 'orders', rate = '10/s' } }]
        step = [{ at = '1s', shutdown = { node = 'broker-101', down = '1s' } }]",
    );
    user.sees("run large.toml --seed 1 --no-files -v", 0, &["broker-101 shuts down", "broker-102 becomes leader"]);
}

#[test]
fn a_base_without_a_name_is_not_a_scenario() {
    let user = User::new();
    std::fs::create_dir(user.0.path().join("team")).unwrap();
    user.write("team/base.toml", "topic = [{ name = 'orders' }]");
    user.write("team/MINE.TOML", &format!("extends = 'base.toml'\n{ONLY_CLIENTS}"));
    user.sees("explore ./team --runs 1", 0, &["1 run: 1 pass"]);
    user.sees("explore team/base.toml team/MINE.TOML --runs 1", 0, &["1 run: 1 pass"]);
    user.sees("scenario check team/base.toml team/MINE.TOML", 0, &["ok, scenario mine"]);

    // No file extends this one, so its author has forgotten the name.
    user.write("team/other.toml", "topic = [{ name = 'orders' }]");
    user.sees("explore ./team --runs 1", 14, &["`name` is missing", "other.toml"]);
}

#[test]
fn an_error_in_a_described_cluster_names_its_topic_and_no_line() {
    let user = User::new();
    user.write("mine.toml", ONLY_CLIENTS);
    let topic = |name, count| format!("Topic: {name}\tPartitionCount: {count}\tReplicationFactor: 3\tConfigs: \n");
    user.write("topics.txt", &[topic("clicks", 1), topic("orders", 9901), topic("views", 1)].concat());
    let text = user.sees("scenario check mine.toml --config topics.txt", 14, &["topic `orders`: ", "9900"]);
    assert!(!text.contains("partitions = "), "{text}");
}
