//! Kafka's keys for clients, as `--set` takes them. Each stands for a field of some workloads.

/// Stands for `consume` with a group.
pub(crate) const MEMBERS: &str = "group";
pub(crate) const TRANSACTIONAL: [&str; 3] = ["consume-transform-produce", "transfer", "list-append"];
const PRODUCERS: [&str; 4] = ["produce", TRANSACTIONAL[0], TRANSACTIONAL[1], TRANSACTIONAL[2]];
const CONSUMERS: [&str; 4] = ["consume", TRANSACTIONAL[0], TRANSACTIONAL[1], TRANSACTIONAL[2]];

pub(crate) const STRATEGY: &str = "partition.assignment.strategy";

/// The key, the workloads, and their field. `acks` comes before what depends on it.
pub(crate) const KEYS: [(&str, &[&str], &str); 24] = [
    ("acks", &["produce"], "acks"),
    ("enable.idempotence", &["produce"], "idempotence"),
    ("linger.ms", &PRODUCERS, "linger"),
    ("max.in.flight.requests.per.connection", &PRODUCERS, "max-in-flight"),
    ("request.timeout.ms", &["produce"], "request-timeout"),
    ("delivery.timeout.ms", &["produce"], "delivery-timeout"),
    ("batch.size", &PRODUCERS, "batch-bytes"),
    ("metadata.max.age.ms", &["produce"], "metadata-max-age"),
    ("retries", &["produce"], "retries"),
    ("auto.offset.reset", &["consume"], "auto-offset-reset"),
    ("isolation.level", &["consume"], "isolation"),
    ("client.rack", &CONSUMERS, "rack"),
    ("fetch.min.bytes", &CONSUMERS, "fetch-min-bytes"),
    ("fetch.max.wait.ms", &CONSUMERS, "fetch-max-wait"),
    ("max.partition.fetch.bytes", &CONSUMERS, "max-partition-fetch-bytes"),
    ("max.poll.records", &["consume"], "max-poll-records"),
    ("max.poll.interval.ms", &[MEMBERS, TRANSACTIONAL[0]], "max-poll-interval"),
    ("session.timeout.ms", &[MEMBERS, TRANSACTIONAL[0]], "session-timeout"),
    ("heartbeat.interval.ms", &[MEMBERS, TRANSACTIONAL[0]], "heartbeat-interval"),
    ("enable.auto.commit", &[MEMBERS], "commit"),
    ("group.protocol", &[MEMBERS, TRANSACTIONAL[0]], "protocol"),
    (STRATEGY, &[MEMBERS, TRANSACTIONAL[0]], "assignor"),
    ("transaction.timeout.ms", &TRANSACTIONAL, "timeout"),
    ("share.record.lock.duration.ms", &["share-consume"], "lock"),
];

/// The other keys of Kafka's producer and consumer, apart from those that brokers have too.
pub(crate) const UNSUPPORTED: &[&str] = &[
    "allow.auto.create.topics",
    "auto.commit.interval.ms",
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
    "interceptor.classes",
    "key.deserializer",
    "key.serializer",
    "max.block.ms",
    "max.request.size",
    "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms",
    "metadata.recovery.strategy",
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
