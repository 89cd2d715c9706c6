//! Reading `[[workload]]`.

mod fetching;
mod transactional;

use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::grammar::fields::references::{Place, Reference, References};
use crate::grammar::fields::shared_values::{read_bytes, read_time};
use crate::grammar::fields::table::{Fields, Value};
use crate::grammar::preset::OmittedTimers;
use crate::grammar::values::quantity::{ByteRange, SimDuration};
use crate::grammar::values::target::Target;
use crate::grammar::workload::*;
use crate::suggestions;
use toml::de::DeValue;

const WORKLOADS: [&str; 11] = [
    "produce",
    "consume",
    "consume-transform-produce",
    "transfer",
    "list-append",
    "admin-churn",
    "query",
    "admin-requests",
    "request-sequences",
    "access",
    "share-consume",
];

pub(crate) fn read_workloads<'a>(items: &[Value<'a>], references: &References<'a>) -> (Vec<Workload>, OmittedTimers) {
    let mut workloads = Vec::new();
    let mut omitted = Vec::new();
    for item in items {
        let Some(mut workload) = read_workload(item, references) else { continue };
        let has = |field: &str| {
            WORKLOADS
                .iter()
                .any(|word| item.raw().get(*word).is_some_and(|fields| fields.get_ref().get(field).is_some()))
        };
        for (timer, value) in workload.timers().into_iter().filter(|(timer, _)| !has(timer.field)) {
            *value = timer.default(references.defaults);
            omitted.push((workloads.len(), timer.field));
        }
        workloads.push(workload);
    }

    omitted.sort_unstable();
    (workloads, OmittedTimers(omitted))
}

fn read_workload<'a>(item: &Value<'a>, references: &References<'a>) -> Option<Workload> {
    let mut fields = item.table("`[[workload]]`".to_string())?;
    let built: Vec<Value<'a>> = WORKLOADS.iter().filter_map(|word| fields.get(word)).collect();
    let workload = match built.as_slice() {
        [value] => match value.name.as_str() {
            "produce" => read_produce(value, references).map(Workload::Produce),
            "consume" => read_consume(value, references).map(Workload::Consume),
            "consume-transform-produce" => transactional::read_transform(value, references).map(Workload::Transform),
            "transfer" => transactional::read_transfer(value, references).map(Workload::Transfer),
            "list-append" => transactional::read_list_append(value, references).map(Workload::ListAppend),
            "share-consume" => read_share(value, references).map(Workload::ShareConsume),
            "query" => read_requests(value).map(Workload::Query),
            "admin-requests" => read_requests(value).map(Workload::AdminRequests),
            "request-sequences" => read_requests(value).map(Workload::RequestSequences),
            "access" => read_requests(value).map(Workload::Access),
            _ => read_admin_churn(value, references).map(Workload::AdminChurn),
        },
        [] => {
            if fields.entries().is_empty() {
                fields.missing("this workload is empty", &suggestions::expected(WORKLOADS));
            }
            None
        }
        [first, second, ..] => {
            let message =
                format!("a workload has one kind, and this one has two: `{}` and `{}`", first.name, second.name);
            let error = Diagnostic::new(DiagnosticKind::Shape, Some(second.key_span.clone()), message);
            second.report(error.help("write a second `[[workload]]` for it"));
            None
        }
    };
    fields.finish();
    workload
}

fn read_admin_churn<'a>(value: &Value<'a>, references: &References<'a>) -> Option<AdminChurn> {
    let mut fields = value.table("`admin-churn`".to_string())?;
    let defaults = AdminChurn::default();
    let churn = AdminChurn {
        clients: fields.or("clients", defaults.clients, |value| value.integer(1..=100)),
        rate: fields.or("rate", defaults.rate, Value::parse),
        topics: fields.or("topics", defaults.topics, |value| value.integer(1..=100)),
    };
    let own: Vec<String> = (0..churn.topics).map(AdminChurn::topic).collect();
    if let Some(taken) = references.topics.borrow().iter().find(|topic| own.contains(&topic.name)) {
        value.contradicts(
            format!("`admin-churn` would delete the topic `{}`", taken.name),
            format!("rename the topic: `admin-churn` uses the names {} to {}", own[0], own[own.len() - 1]),
        );
    }
    fields.finish();
    Some(churn)
}

fn read_requests(value: &Value<'_>) -> Option<Requests> {
    let mut fields = value.table(format!("`{}`", value.name))?;
    let defaults = Requests::default();
    let clients = fields.or("clients", defaults.clients, |value| value.integer(1..=100));
    let rate = fields.or("rate", defaults.rate, Value::parse);
    fields.finish();
    Some(Requests { clients, rate })
}

fn read_protocol(value: &Value<'_>) -> Option<GroupProtocol> {
    value.choice(&[
        ("classic", GroupProtocol::Classic),
        ("cooperative", GroupProtocol::Cooperative),
        ("consumer", GroupProtocol::Consumer),
        ("streams", GroupProtocol::Streams),
    ])
}

fn read_topic_name<'a>(fields: &mut Fields<'a>, references: &References<'a>) -> Option<String> {
    read_topic_name_at("topic", fields, references)
}

fn read_topic_name_at<'a>(field: &'static str, fields: &mut Fields<'a>, references: &References<'a>) -> Option<String> {
    let value = fields.need(field, "name a topic of this scenario")?;
    let name = value.text()?.to_string();
    references.note(&value, Reference::Topic(name.clone()));
    Some(name)
}

fn read_racks<'a>(fields: &mut Fields<'a>, references: &References<'a>) -> Vec<String> {
    let rack = |value: &Value<'a>| {
        let rack = value.text()?.to_owned();
        references.note(value, Reference::Target(Target::Rack(rack.clone()), Place::Side));
        Some(rack)
    };
    fields.or("runs-in", Vec::new(), |value| value.list("names of racks")?.iter().map(rack).collect())
}

fn read_produce<'a>(value: &Value<'a>, references: &References<'a>) -> Option<Produce> {
    let mut fields = value.table("`produce`".to_string())?;
    let topic = read_topic_name(&mut fields, references);
    let defaults = Produce::to("");
    let acks = fields.or("acks", defaults.acks, |value| {
        // `acks = 1` means the same as `acks = "1"`.
        if let DeValue::Integer(_) = value.raw() {
            let number: i64 = value.integer(-1..=1)?;
            return Some(match number {
                0 => Acks::None,
                1 => Acks::Leader,
                _ => Acks::All,
            });
        }
        value.choice(&[("all", Acks::All), ("1", Acks::Leader), ("0", Acks::None), ("-1", Acks::All)])
    });
    let idempotence = fields.or("idempotence", acks == Acks::All, |value| {
        let on = value.boolean()?;
        if on && acks != Acks::All {
            value.contradicts(
                "an idempotent producer needs `acks = \"all\"`",
                "set `acks = \"all\"` or `idempotence = false`",
            );
        }
        Some(on)
    });
    let produce = Produce {
        topic: String::new(),
        runs_in: read_racks(&mut fields, references),
        clients: fields.or("clients", defaults.clients, |value| value.integer(1..=1000)),
        rate: fields.or("rate", defaults.rate, Value::parse),
        acks,
        idempotence,
        keys: fields.or("keys", defaults.keys, |value| value.integer(0..=1_000_000)),
        tombstones: fields.or("tombstones", defaults.tombstones, Value::parse),
        value_bytes: fields.or("value-bytes", defaults.value_bytes, |value| {
            let range: ByteRange = match value.raw() {
                DeValue::Integer(_) => {
                    let only = read_bytes(value, 0)?;
                    ByteRange { min: only, max: only }
                }
                _ => value.parse()?,
            };
            if range.max.0 > 16 << 20 {
                value.wrong("`value-bytes` is too large", "the maximum is 16MiB");
                return None;
            }
            Some(range)
        }),
        linger: fields.or("linger", SimDuration::ZERO, Value::parse),
        compression: fields.or("compression", defaults.compression, read_compression),
        max_in_flight: fields.or("max-in-flight", defaults.max_in_flight, |value| {
            let most: u32 = value.integer(1..=100)?;
            if idempotence && most > 5 {
                value.contradicts(
                    "an idempotent producer can have at most 5 requests in flight",
                    "choose 1 to 5, or set `idempotence = false`",
                );
            }
            Some(most)
        }),
        request_timeout: fields.get("request-timeout").and_then(|value| read_time(&value, 100..=300_000)),
        metadata_max_age: fields.get("metadata-max-age").and_then(|value| read_time(&value, 100..=300_000)),
        delivery_timeout: fields.get("delivery-timeout").and_then(|value| read_time(&value, 100..=i32::MAX as u64)),
        retries: fields.get("retries").and_then(|value| value.integer(i128::from(idempotence)..=i128::from(i32::MAX))),
        batch_bytes: fields.get("batch-bytes").and_then(|value| fetching::read_size(&value)),
        timestamp_age: fields.get("timestamp-age").and_then(|value| read_time(&value, 1..=60_000)),
        any_bytes: fields.or("any-bytes", defaults.any_bytes, Value::boolean),
    };
    let least = SimDuration(produce.linger.0 + produce.request_timeout.unwrap_or(SimDuration::from_millis(100)).0);
    if produce.delivery_timeout.is_some_and(|timeout| timeout < least) {
        fields.get("delivery-timeout")?.contradicts(
            "`delivery-timeout` must cover `linger` and `request-timeout`",
            format!("choose at least {least}"),
        );
    }
    if produce.delivery_timeout.is_none()
        && least > SimDuration::from_secs(120)
        && let Some(value) = fields.get("request-timeout")
    {
        value.contradicts("`request-timeout` and `linger` exceed 2m", "set a longer `delivery-timeout`");
    }
    fields.finish();
    Some(Produce { topic: topic?, ..produce })
}

fn read_compression(value: &Value<'_>) -> Option<Compression> {
    value.choice(&[
        ("none", Compression::None),
        ("gzip", Compression::Gzip),
        ("snappy", Compression::Snappy),
        ("lz4", Compression::Lz4),
        ("zstd", Compression::Zstd),
    ])
}

fn read_heartbeat_interval(
    fields: &mut Fields<'_>,
    protocol: GroupProtocol,
    session_timeout: SimDuration,
) -> Option<SimDuration> {
    let value = fields.get("heartbeat-interval")?;
    if protocol.keyword().is_some() {
        value.contradicts("with this protocol, the brokers set the interval", "remove `heartbeat-interval`");
    }
    read_time(&value, 10..=(session_timeout.0.as_millis() as u64 / 2).max(10))
}

fn read_assignor(fields: &mut Fields<'_>, protocol: GroupProtocol) -> Option<GroupAssignor> {
    let value = fields.get("assignor")?;
    if protocol == GroupProtocol::Cooperative {
        value.contradicts("the protocol `cooperative` has only one assignor", "remove `assignor`");
    }
    value.choice(&[("range", GroupAssignor::Range), ("uniform", GroupAssignor::Uniform)])
}

fn read_subscription(value: &Value<'_>) -> Option<Subscription> {
    value.choice(&[("names", Subscription::Names), ("pattern", Subscription::Pattern)])
}

/// The fields of `consume` that need a `group`.
const GROUP_FIELDS: [&str; 12] = [
    "members",
    "protocol",
    "processing",
    "commit",
    "static-members",
    "session-timeout",
    "max-poll-interval",
    "assignor",
    "subscription",
    "revoke-delay",
    "heartbeat-interval",
    "threads",
];

fn read_membership<'a>(
    value: &Value<'a>,
    fields: &mut Fields<'a>,
    references: &References<'a>,
) -> Option<GroupMembership> {
    let defaults = GroupMembership::of(&read_group(value, references)?);
    let protocol = fields.or("protocol", defaults.protocol, read_protocol);
    let session_timeout =
        fields.or("session-timeout", crate::grammar::timers::SESSION.default(references.defaults), Value::parse);
    Some(GroupMembership {
        members: fields.or("members", defaults.members, |value| value.integer(1..=1000)),
        protocol,
        processing: fields.or("processing", defaults.processing, Value::parse),
        commit: fields.or("commit", defaults.commit, |value| {
            value.choice(&[("auto", CommitMode::Auto), ("after-processing", CommitMode::AfterProcessing)])
        }),
        static_members: fields.or("static-members", defaults.static_members, Value::boolean),
        session_timeout,
        heartbeat_interval: read_heartbeat_interval(fields, protocol, session_timeout),
        threads: fields.get("threads").and_then(|value| {
            if protocol != GroupProtocol::Streams {
                value.contradicts("only the protocol `streams` has processes", "remove `threads`");
            }
            value.integer(1..=1000)
        }),
        max_poll_interval: fields.or("max-poll-interval", defaults.max_poll_interval, Value::parse),
        assignor: read_assignor(fields, protocol),
        subscription: fields.or("subscription", defaults.subscription, read_subscription),
        revoke_delay: fields.or("revoke-delay", defaults.revoke_delay, Value::parse),
        group: defaults.group,
    })
}

fn read_consume<'a>(value: &Value<'a>, references: &References<'a>) -> Option<Consume> {
    let mut fields = value.table("`consume`".to_string())?;
    let topic = read_topic_name(&mut fields, references);
    let clients = fields.get("clients");
    let group = fields.get("group");
    let of_groups = GROUP_FIELDS.map(|key| fields.get(key));
    let isolation = fields.or("isolation", Isolation::ReadUncommitted, read_isolation);
    let forms = "`{ topic, clients }` reads every partition, `{ topic, group, members }` shares them";
    if let (Some(clients), Some(_)) = (&clients, &group) {
        clients.contradicts("`clients` cannot be combined with `group`", forms);
    }
    if group.is_none() {
        for value in of_groups.iter().flatten() {
            value.contradicts(format!("`{}` needs a `group`", value.name), forms);
        }
    }
    let membership = group.as_ref().and_then(|value| read_membership(value, &mut fields, references));
    let clients = match &group {
        Some(_) => None,
        None => Some(clients.and_then(|value| value.integer(1..=1000)).unwrap_or(1)),
    };
    let mut other_topics = Vec::new();
    for value in fields.or("other-topics", Vec::new(), |value| value.list("topics")) {
        let Some(name) = value.text().map(str::to_owned) else { continue };
        if topic.iter().chain(&other_topics).any(|known| *known == name) {
            value.contradicts(format!("topic `{}` is named twice", suggestions::shortened(&name)), "remove it here");
        }
        references.note(&value, Reference::Topic(name.clone()));
        other_topics.push(name);
    }
    let fetching = fetching::read_fetching(&mut fields, references);
    let runs_in = read_racks(&mut fields, references);
    fields.finish();
    Some(Consume { topic: topic?, other_topics, runs_in, fetching, clients, group: membership, isolation })
}

fn read_isolation(value: &Value<'_>) -> Option<Isolation> {
    value.choice(&[("read_uncommitted", Isolation::ReadUncommitted), ("read_committed", Isolation::ReadCommitted)])
}

fn read_share<'a>(value: &Value<'a>, references: &References<'a>) -> Option<ShareConsume> {
    let mut fields = value.table("`share-consume`".to_string())?;
    let topic = read_topic_name(&mut fields, references);
    let group = fields.need("group", "name the share group").and_then(|value| read_group(&value, references));
    let defaults = ShareConsume::of("", "");
    let share = ShareConsume {
        members: fields.or("members", defaults.members, |value| value.integer(1..=1000)),
        processing: fields.or("processing", defaults.processing, Value::parse),
        release: fields.or("release", defaults.release, Value::parse),
        reject: fields.or("reject", defaults.reject, Value::parse),
        renew: fields.or("renew", defaults.renew, Value::parse),
        stall: fields.or("stall", defaults.stall, Value::parse),
        reconnect: fields.or("reconnect", defaults.reconnect, Value::parse),
        max_records: fields.or("max-records", defaults.max_records, |value| value.integer(1..=10_000)),
        record_limit: fields.or("record-limit", defaults.record_limit, Value::boolean),
        quota: fields.get("quota").and_then(|value| value.parse()),
        batch_size: fields.get("batch-size").and_then(|value| value.integer(1..=10_000)),
        fetch_min_bytes: fields.get("fetch-min-bytes").and_then(|value| fetching::read_size(&value)),
        fetch_max_bytes: fields.get("fetch-max-bytes").and_then(|value| fetching::read_size(&value)),
        fetch_max_wait: fields.get("fetch-max-wait").and_then(|value| read_time(&value, 10..=1000)),
        session_timeout: fields.or("session-timeout", defaults.session_timeout, Value::parse),
        lock: fields.or("lock", defaults.lock, |value| read_time(value, 1000..=60_000)),
        isolation: fields.or("isolation", defaults.isolation, read_isolation),
        auto_offset_reset: fields.or("auto-offset-reset", defaults.auto_offset_reset, |value| {
            value.choice(&[("earliest", AutoOffsetReset::Earliest), ("latest", AutoOffsetReset::Latest)])
        }),
        ..defaults
    };
    fields.finish();
    Some(ShareConsume { topic: topic?, group: group?, ..share })
}

fn read_group<'a>(value: &Value<'a>, references: &References<'a>) -> Option<String> {
    let group = value.text()?;
    if group.is_empty() {
        value.wrong("`group` is empty", "");
    }
    references.groups.borrow_mut().push(group.to_string());
    Some(group.to_owned())
}
