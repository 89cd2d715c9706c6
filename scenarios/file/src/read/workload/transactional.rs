//! Reading the workloads that write in transactions.

use super::fetching::{read_fetch_requests, read_request_timeout, read_size};
use super::{read_assignor, read_compression, read_heartbeat_interval, read_protocol, read_subscription};
use super::{read_topic_name, read_topic_name_at};
use crate::grammar::fields::references::{Reference, References};
use crate::grammar::fields::shared_values::read_time;
use crate::grammar::fields::table::{Fields, Value};
use crate::grammar::workload::{Batching, ListAppend, Transfer, Transform};

pub(super) fn read_transform<'a>(value: &Value<'a>, references: &References<'a>) -> Option<Transform> {
    let mut fields = value.table("`consume-transform-produce`".to_string())?;
    let from = read_topic_name_at("from", &mut fields, references);
    let to = read_topic_name_at("to", &mut fields, references);
    let group = fields.need("group", "name the group whose members do this");
    let group = group.and_then(|value| value.text().map(str::to_string));
    references.groups.borrow_mut().extend(group.clone());
    let defaults = Transform::between("", "", "");
    let fetching = read_fetch_requests(&mut fields, references);
    let protocol = fields.or("protocol", defaults.protocol, read_protocol);
    let session_timeout =
        fields.or("session-timeout", crate::grammar::timers::SESSION.default(references.defaults), Value::parse);
    let transform = Transform {
        members: fields.or("members", defaults.members, |value| value.integer(1..=100)),
        protocol,
        static_members: fields.or("static-members", defaults.static_members, Value::boolean),
        assignor: read_assignor(&mut fields, protocol),
        subscription: fields.or("subscription", defaults.subscription, read_subscription),
        heartbeat_interval: read_heartbeat_interval(&mut fields, protocol, session_timeout),
        transactional_id: read_id(&mut fields, defaults.transactional_id),
        session_timeout,
        max_poll_interval: fields.or("max-poll-interval", defaults.max_poll_interval, Value::parse),
        batch: fields.or("batch", defaults.batch, |value| value.integer(1..=1000)),
        timeout: fields.or("timeout", defaults.timeout, Value::parse),
        request_timeout: read_request_timeout(&mut fields, fetching.fetch_max_wait),
        transaction_version: fields
            .or("transaction-version", defaults.transaction_version, |value| value.integer(0..=2)),
        abort: fields.or("abort", defaults.abort, Value::parse),
        batching: read_batching(&mut fields),
        fetching,
        from: from?,
        to: to?,
        group: group?,
    };
    fields.finish();
    Some(transform)
}

pub(super) fn read_transfer<'a>(value: &Value<'a>, references: &References<'a>) -> Option<Transfer> {
    let mut fields = value.table("`transfer`".to_string())?;
    let topic = read_topic_name(&mut fields, references);
    let defaults = Transfer::on("");
    let fetching = read_fetch_requests(&mut fields, references);
    let transfer = Transfer {
        clients: fields.or("clients", defaults.clients, |value| value.integer(1..=100)),
        accounts: fields.or("accounts", defaults.accounts, |value| value.integer(2..=1000)),
        rate: fields.or("rate", defaults.rate, Value::parse),
        transactional_id: read_id(&mut fields, defaults.transactional_id),
        timeout: fields.or("timeout", defaults.timeout, Value::parse),
        request_timeout: read_request_timeout(&mut fields, fetching.fetch_max_wait),
        transaction_version: fields
            .or("transaction-version", defaults.transaction_version, |value| value.integer(0..=2)),
        abort: fields.or("abort", defaults.abort, Value::parse),
        batching: read_batching(&mut fields),
        fetching,
        topic: topic?,
    };
    fields.finish();
    Some(transfer)
}

pub(super) fn read_list_append<'a>(value: &Value<'a>, references: &References<'a>) -> Option<ListAppend> {
    let mut fields = value.table("`list-append`".to_string())?;
    let topics = fields.need("topics", "name topics of this scenario: `topics = [\"orders\"]`").and_then(|value| {
        let topics = value.list("topics")?;
        if topics.is_empty() {
            value.wrong("`topics` is empty", "name at least one topic of this scenario");
        }
        let name = |value: &Value<'a>| {
            let name = value.text()?.to_string();
            references.note(value, Reference::Topic(name.clone()));
            Some(name)
        };
        topics.iter().map(name).collect::<Option<Vec<String>>>()
    });
    let defaults = ListAppend::on(Vec::new());
    let fetching = read_fetch_requests(&mut fields, references);
    let appends = ListAppend {
        keys: fields.or("keys", defaults.keys, |value| value.integer(1..=1_000_000)),
        clients: fields.or("clients", defaults.clients, |value| value.integer(1..=100)),
        ops_per_transaction: fields
            .or("ops-per-transaction", defaults.ops_per_transaction, |value| value.integer(1..=100)),
        rate: fields.or("rate", defaults.rate, Value::parse),
        transactional_id: read_id(&mut fields, defaults.transactional_id),
        timeout: fields.or("timeout", defaults.timeout, Value::parse),
        request_timeout: read_request_timeout(&mut fields, fetching.fetch_max_wait),
        transaction_version: fields
            .or("transaction-version", defaults.transaction_version, |value| value.integer(0..=2)),
        abort: fields.or("abort", defaults.abort, Value::parse),
        batching: read_batching(&mut fields),
        fetching,
        zombies: fields.or("zombies", defaults.zombies, Value::parse),
        topics: topics?,
    };
    fields.finish();
    Some(appends)
}

fn read_batching(fields: &mut Fields<'_>) -> Batching {
    Batching {
        linger: fields.get("linger").and_then(|value| read_time(&value, 0..=5000)),
        compression: fields.or("compression", Default::default(), read_compression),
        batch_bytes: fields.get("batch-bytes").and_then(|value| read_size(&value)),
        max_in_flight: fields.get("max-in-flight").and_then(|value| value.integer(1..=5)),
    }
}

fn read_id(fields: &mut Fields<'_>, default: String) -> String {
    fields.or("transactional-id", default, |value| value.text().map(str::to_string))
}
