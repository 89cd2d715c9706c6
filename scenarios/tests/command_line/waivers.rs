//! Whatever a run cannot simulate or check prevents a pass, until the user waives it by name.

use crate::user::User;

const TOPICS: &str = "Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2
\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\n";
const SCENARIO: &str = "name = 'short'\ndefaults = 'short'\nrun = { duration = '2s' }
topic = [{ name = 'orders' }]\nworkload = [{ produce = { topic = 'orders', rate = '5/s' } }]\n";
const RUN: &str = "run short.toml --seed 1 --no-files";

fn user(more: &str) -> User {
    let user = User::new();
    user.write("short.toml", &format!("{SCENARIO}{more}"));
    user.write("topics.txt", TOPICS);
    user.write("node.properties", "node.id=1\nmin.insync.replicas=2\ndefault.replication.factor=3");
    user
}

#[test]
fn a_description_without_brokers_needs_their_settings_or_a_waiver() {
    let user = user("");
    let run = format!("{RUN} --config topics.txt");
    user.sees(&run, 11, &["No file has the settings of your brokers", "add --waive broker-settings"]);
    user.sees(&format!("{run} --waive broker-count"), 11, &["add --waive broker-settings"]);
    user.sees(&format!("{run} --config node.properties"), 0, &[]);

    let phrases = ["not all was checked", "waived: broker-settings", "--waive broker-settings"];
    user.sees(&format!("{run} --waive broker-settings"), 0, &phrases);
    user.write("short.toml", &format!("{SCENARIO}expect = {{ waive = ['broker-settings'] }}"));
    user.sees(&run, 0, &phrases[..2]);
}

#[test]
fn each_difference_needs_its_own_waiver() {
    let user = user("cluster = { brokers = 4, racks = ['a', 'b'] }");
    let run = format!("{RUN} --config topics.txt --config node.properties");
    user.sees(&run, 11, &["Your cluster has 3 brokers, but this scenario has 4", "--waive racks"]);
    user.sees(&format!("{run} --waive racks"), 11, &["add --waive broker-count"]);
    user.sees(&format!("{run} --waive racks --waive broker-count"), 0, &[]);
}

#[test]
fn a_setting_of_an_internal_topic_counts_only_in_a_run_that_uses_the_topic() {
    let user = user("cluster = { brokers = 2 }");
    user.edit("short.toml", "name = 'orders'", "name = 'orders', replication-factor = 2");
    user.write("node.properties", "node.id=1");
    let run = format!("{RUN} --config node.properties");
    user.sees(&run, 0, &[]);

    user.edit("short.toml", "} }]", "} }, { consume = { topic = 'orders', group = 'billing' } }]");
    user.edit("short.toml", "'2s'", "'8s'");
    user.sees(&run, 11, &["add --waive setting:offsets.topic.replication.factor"]);
}

#[test]
fn a_value_of_set_that_the_clients_lack_prevents_a_pass() {
    let user = user("");
    let group = "} }, { consume = { topic = 'orders', group = 'billing', protocol = 'classic' } }]";
    user.edit("short.toml", "} }]", group);
    user.edit("short.toml", "'2s'", "'8s'");
    let run = format!("{RUN} --set partition.assignment.strategy");
    user.sees(&format!("{run}=range"), 0, &[]);
    user.sees(&format!("{run}=roundrobin"), 11, &["add --waive setting:partition.assignment.strategy"]);
}

#[test]
fn a_campaign_runs_on_and_needs_the_same_waiver() {
    let user = user("");
    user.write("accepted.txt", "short / inconclusive");
    let explore = "explore short.toml --runs 2 --config topics.txt";
    user.sees(explore, 11, &["2 runs", "add --waive broker-settings"]);
    user.sees(&format!("{explore} --accept accepted.txt"), 11, &["add --waive broker-settings"]);
    user.sees(&format!("{explore} --waive broker-settings"), 0, &["waived: broker-settings"]);

    for shard in 0..2 {
        user.sees(&format!("{explore} --shard {shard}/2 --out shards"), 11, &[]);
    }
    user.sees("merge shards", 11, &["add --waive broker-settings"]);
}

#[test]
fn a_waiver_hides_no_failure_and_a_replay_keeps_it() {
    let user = user("");
    let waived = "--seed 1 --config topics.txt --waive broker-settings";
    user.sees(&format!("run short.toml {waived} --out waived"), 0, &[]);
    user.sees("replay waived", 0, &["waived: broker-settings"]);
    user.sees("run short.toml --seed 1 --config topics.txt --out open", 11, &[]);
    user.sees("replay open", 11, &["add --waive broker-settings"]);

    user.write("short.toml", &format!("{SCENARIO}expect = {{ by = {{ 1s = 'orders-0.acked >= 500' }} }}"));
    user.sees(&format!("run short.toml {waived} --no-files"), 10, &[]);
}

#[test]
fn a_waiver_names_exactly_one_known_item() {
    let user = user("expect = { waive = ['store'] }");
    user.sees(RUN, 14, &["store:SERVICE"]);
    user.sees("run idle --waive lost-write", 2, &["expected one of broker-settings"]);
}
