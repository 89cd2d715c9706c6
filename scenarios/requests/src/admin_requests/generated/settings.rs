//! The settings of a topic without records.

use super::OPERATIONS;
use crate::admin_requests::configs::{APPEND, DELETE, SET, SUBTRACT, TOPIC, alter};
use crate::admin_requests::round::Round;
use crate::admin_requests::topics::MAX_BATCH_BYTES;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::{AlterConfigsRequest, DescribeConfigsRequest};
use std::collections::BTreeMap;

const LIST: &str = "leader.replication.throttled.replicas";
/// Each key with two valid values, at its limits if it has any, and an invalid one.
const KEYS: [(&str, [&str; 3]); 8] = [
    (LIST, ["0:1", "1:2", "first"]),
    ("max.message.bytes", ["0", "2147483647", "2147483648"]),
    ("segment.bytes", ["1048576", "2000000", "1048575"]),
    ("retention.ms", ["-1", "86400000", "-2"]),
    ("min.cleanable.dirty.ratio", ["0.0", "1.0", "1.01"]),
    ("compression.type", ["lz4", "producer", "zip"]),
    ("compression.lz4.level", ["1", "17", "18"]),
    ("message.timestamp.type", ["CreateTime", "LogAppendTime", "Now"]),
];

type Model = BTreeMap<String, String>;

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    let first = [("cleanup.policy", "delete".to_owned()), ("max.message.bytes", MAX_BATCH_BYTES.to_string())];
    let (mut model, name) = (Model::from(first.map(|(key, value)| (key.to_owned(), value))), round.topic.clone());
    for _ in 0..OPERATIONS {
        let (replaces_all, is_trial) = (round.caller.below(6) == 0, round.caller.below(6) == 0);
        let (mut next, mut changes, mut error) =
            (if replaces_all { Model::new() } else { model.clone() }, Vec::new(), E::None);
        for (key, values) in KEYS {
            if round.caller.below(if key == LIST { 2 } else { 5 }) > 0 {
                continue;
            }
            let operations: &[i8] =
                if key == LIST { &[SET, DELETE, APPEND, APPEND, SUBTRACT] } else { &[SET, SET, DELETE] };
            let operation = if replaces_all { SET } else { round.caller.pick(operations)? };
            let value = values[round.caller.pick(&[0, 0, 0, 1, 1, 1, 2])?];
            if value == values[2] && [SET, APPEND].contains(&operation) {
                error = E::InvalidConfig;
            }
            apply(&mut next, operation, key, value);
            changes.push((operation, key, value));
        }
        if replaces_all {
            replace(round, &next, is_trial, error).await?;
        } else {
            alter(round, (TOPIC, name.as_str()), &changes, is_trial, error).await?;
        }
        if error.is_none() && !is_trial {
            model = next;
        }
        compare(round, &model, &format!("{changes:?}")).await?;
    }
    Some(())
}

fn apply(model: &mut Model, operation: i8, key: &str, value: &str) {
    let old = model.remove(key).unwrap_or_default();
    let mut items: Vec<&str> = old.split(',').filter(|item| !item.is_empty()).collect();
    match operation {
        DELETE => return,
        SET => items = vec![value],
        SUBTRACT => items.retain(|item| *item != value),
        _ if items.contains(&value) => {}
        _ => items.push(value),
    }
    model.insert(key.to_owned(), items.join(","));
}

async fn replace(round: &mut Round<'_>, values: &Model, is_trial: bool, error: E) -> Option<()> {
    round.use_controller();
    let configs =
        values.iter().map(|(key, value)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value))));
    let resource =
        AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(round.topic.as_str()));
    let body = AlterConfigsRequest::default().with_resources(vec![resource.with_configs(configs.collect())]);
    let result = ask!(round, AlterConfigs, body.with_validate_only(is_trial)).responses.pop()?;
    round.expect_code(&format!("AlterConfigs with {values:?}"), result.error_code, error)
}

async fn compare(round: &mut Round<'_>, model: &Model, change: &str) -> Option<()> {
    /// The source of a value that is set on the topic.
    const OWN: i8 = 1;
    round.use_informed_broker().await?;
    let resource =
        DescribeConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(round.topic.as_str()));
    let body = DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
    let result = ask!(round, DescribeConfigs, body).results.pop()?;
    round.expect_code("DescribeConfigs", result.error_code, E::None)?;
    let own = result.configs.iter().filter(|one| one.config_source == OWN);
    let own: Model =
        own.map(|one| (one.name.to_string(), one.value.as_deref().unwrap_or_default().to_owned())).collect();
    round.caller.expect(&format!("the settings of {} after {change}", round.topic), &own, model)
}
