//! Kafka's keys for clients, as `--set` takes them. Each stands for a field of some workloads.

use super::{ClientKind, Scenario, parse_for};
use std::collections::BTreeMap;
use toml::{Table, Value};

/// Stands for `consume` with a group.
const MEMBERS: &str = "group";
const TRANSACTIONAL: [&str; 3] = ["consume-transform-produce", "transfer", "list-append"];

/// The key, the workloads, and their field. `acks` comes before what depends on it.
pub(super) const KEYS: [(&str, &[&str], &str); 20] = [
    ("acks", &["produce"], "acks"),
    ("enable.idempotence", &["produce"], "idempotence"),
    ("linger.ms", &["produce"], "linger"),
    ("max.in.flight.requests.per.connection", &["produce"], "max-in-flight"),
    ("request.timeout.ms", &["produce"], "request-timeout"),
    ("delivery.timeout.ms", &["produce"], "delivery-timeout"),
    ("retries", &["produce"], "retries"),
    ("auto.offset.reset", &["consume"], "auto-offset-reset"),
    ("isolation.level", &["consume"], "isolation"),
    ("client.rack", &["consume"], "rack"),
    ("fetch.min.bytes", &["consume"], "fetch-min-bytes"),
    ("fetch.max.wait.ms", &["consume"], "fetch-max-wait"),
    ("max.partition.fetch.bytes", &["consume"], "max-partition-fetch-bytes"),
    ("max.poll.records", &["consume"], "max-poll-records"),
    ("max.poll.interval.ms", &[MEMBERS], "max-poll-interval"),
    ("session.timeout.ms", &[MEMBERS], "session-timeout"),
    ("enable.auto.commit", &[MEMBERS], "commit"),
    ("group.protocol", &[MEMBERS, TRANSACTIONAL[0]], "protocol"),
    ("transaction.timeout.ms", &TRANSACTIONAL, "timeout"),
    ("share.record.lock.duration.ms", &["share-consume"], "lock"),
];

/// The other keys of Kafka's producer and consumer, apart from those that brokers have too.
pub(super) const UNSUPPORTED: &[&str] = &[
    "allow.auto.create.topics",
    "auto.commit.interval.ms",
    "batch.size",
    "bootstrap.servers",
    "buffer.memory",
    "check.crcs",
    "client.dns.lookup",
    "client.id",
    "default.api.timeout.ms",
    "enable.metrics.push",
    "exclude.internal.topics",
    "group.id",
    "group.instance.id",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "interceptor.classes",
    "key.deserializer",
    "key.serializer",
    "max.block.ms",
    "max.request.size",
    "metadata.max.age.ms",
    "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms",
    "metadata.recovery.strategy",
    "partition.assignment.strategy",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.class",
    "partitioner.ignore.keys",
    "receive.buffer.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "sasl.mechanism",
    "security.protocol",
    "send.buffer.bytes",
    "share.acknowledgement.mode",
    "transactional.id",
    "value.deserializer",
    "value.serializer",
];

fn typed(key: &str, text: &str) -> Value {
    match (text.parse::<i64>(), text.to_ascii_lowercase().parse::<bool>()) {
        _ if key == "client.rack" => text.into(),
        (Ok(ms), _) if key.ends_with(".ms") => format!("{ms}ms").into(),
        (Ok(number), _) => number.into(),
        (_, Ok(is_on)) if key == "enable.auto.commit" => if is_on { "auto" } else { "after-processing" }.into(),
        (_, Ok(is_on)) => is_on.into(),
        _ => text.into(),
    }
}

/// Changes the workloads. Returns lines about the clients that a key does not reach.
///
/// # Errors
/// Why the grammar refuses a value.
pub(super) fn apply(values: &BTreeMap<String, String>, scenario: &mut Scenario) -> Result<Vec<String>, String> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let (mut file, mut lines) = (scenario.to_toml().parse::<Table>().map_err(|error| error.to_string())?, Vec::new());
    for ((key, words, field), text) in KEYS.iter().filter_map(|row| Some((row, values.get(row.0)?))) {
        let workloads = file.get_mut("workload").and_then(Value::as_array_mut).into_iter().flatten();
        let mut is_used = false;
        for (word, fields) in workloads.filter_map(Value::as_table_mut).flatten() {
            let Value::Table(fields) = fields else { continue };
            if words.contains(&word.as_str())
                || words.contains(&MEMBERS) && word == "consume" && fields.contains_key("group")
            {
                // As in Kafka, idempotence follows acks, unless it was turned off.
                if *key == "acks" && fields["idempotence"].as_bool() == Some(fields["acks"].as_str() == Some("all")) {
                    fields.remove("idempotence");
                }
                fields.insert((*field).to_owned(), typed(key, text));
                is_used = true;
            } else if TRANSACTIONAL.contains(&word.as_str()) {
                lines.push(format!("{key} does not apply to the clients of `{word}`"));
            }
        }
        lines.extend((!is_used).then(|| format!("{key} has no effect on clients: no workload has `{field}`")));
    }
    scenario.workloads = read_again(&file.to_string())?.workloads;
    Ok(lines)
}

/// Checks a scenario that `--set` has changed.
pub(super) fn read_again(file: &str) -> Result<Scenario, String> {
    parse_for(ClientKind::Outside, "", file).map_err(|errors| {
        let parts = errors.errors.iter().take(1).flat_map(|error| [&error.message].into_iter().chain(&error.help));
        format!("--set: {}", parts.cloned().collect::<Vec<_>>().join("; "))
    })
}
