//! Applies Kafka's keys for clients to the workloads.

use crate::grammar::kafka_configs::client_keys::{KEYS, MEMBERS, STRATEGY, TRANSACTIONAL};
use crate::{ClientKind, Scenario, SetEffect, parse_for};
use std::collections::BTreeMap;
use toml::{Table, Value};

fn typed(key: &str, text: &str) -> Value {
    match (text.parse::<i64>(), text.to_ascii_lowercase().parse::<bool>()) {
        _ if key == "client.rack" => text.into(),
        // Kafka Streams sets the largest integer. No run lasts as long as our largest time either.
        (Ok(ms), _) if key == "delivery.timeout.ms" && ms == i64::from(i32::MAX) => {
            crate::SimDuration::MAX.to_string().into()
        }
        (Ok(ms), _) if key.ends_with(".ms") => format!("{ms}ms").into(),
        (Ok(number), _) => number.into(),
        (_, Ok(is_on)) if key == "enable.auto.commit" => if is_on { "auto" } else { "after-processing" }.into(),
        (_, Ok(is_on)) => is_on.into(),
        _ => text.into(),
    }
}

/// Takes the names of Java's client and of librdkafka. The first in a list wins. Returns an effect if our clients
/// lack that assignor.
fn set_strategy(fields: &mut Table, list: &str) -> Result<Option<SetEffect>, String> {
    if !matches!(fields["protocol"].as_str(), Some("classic" | "cooperative")) {
        return Err(format!("--set: as in Kafka, {STRATEGY} needs group.protocol=classic"));
    }
    let names: Vec<&str> = list.split(',').filter_map(|name| name.trim().rsplit('.').next()).collect();
    let is_cooperative = |name: &&str| matches!(*name, "CooperativeStickyAssignor" | "cooperative-sticky");
    let is_round_robin = matches!(names[0], "RoundRobinAssignor" | "roundrobin");

    // A single eager assignor in the list makes rebalances eager.
    let (protocol, assignor) = match names[0] {
        _ if names.iter().all(is_cooperative) => ("cooperative", None),
        "RangeAssignor" | "range" => ("classic", Some("range")),
        name if name == "StickyAssignor" || is_cooperative(&name) || is_round_robin => ("classic", Some("uniform")),
        _ => {
            return Err(format!(
                "--set: unknown {STRATEGY}; expected range, roundrobin, cooperative-sticky, or a class of Kafka"
            ));
        }
    };
    fields.insert("protocol".to_owned(), protocol.into());
    fields.remove("assignor");
    fields.extend(assignor.map(|name| ("assignor".to_owned(), name.into())));
    let clause = "our clients have no round robin, so they use the sticky assignor with eager rebalances";
    Ok(is_round_robin.then(|| SetEffect::NotSimulated { key: STRATEGY.to_owned(), clause: clause.to_owned() }))
}

/// The effect of a key that the transactional workload `word` has no field for. `words` are the workloads that have
/// such a field.
fn without_field(key: &str, text: &str, words: &[&str], word: &str) -> SetEffect {
    let clause = format!("{key} does not apply to the clients of `{word}`");
    // Transactions need these values in Kafka too.
    let is_implied = matches!((key, text), ("acks" | "enable.idempotence", _) | ("isolation.level", "read_committed"));
    // The other keys are for kinds of group that this workload does not join.
    let is_of_each_client = matches!(words, ["produce" | "consume"]);
    if is_of_each_client && !is_implied {
        SetEffect::NotSimulated { key: key.to_owned(), clause }
    } else {
        SetEffect::AsInKafka(clause)
    }
}

/// Changes the workloads. Returns an effect for each client that a key does not reach.
///
/// # Errors
/// Why the grammar refuses a value.
pub(crate) fn apply(values: &BTreeMap<String, String>, scenario: &mut Scenario) -> Result<Vec<SetEffect>, String> {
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
                if *key == STRATEGY {
                    lines.extend(set_strategy(fields, text)?);
                } else {
                    fields.insert((*field).to_owned(), typed(key, text));
                }
                is_used = true;
            } else if TRANSACTIONAL.contains(&word.as_str()) {
                lines.push(without_field(key, text, words, word));
            }
        }
        if !is_used {
            lines.push(SetEffect::AsInKafka(format!("{key} has no effect on clients: no workload has `{field}`")));
        }
    }
    let changed = read_again(&file.to_string())?;
    scenario.workloads = changed.workloads;
    scenario.omitted = changed.omitted;
    Ok(lines)
}

/// Checks a scenario that `--set` has changed.
pub(crate) fn read_again(file: &str) -> Result<Scenario, String> {
    parse_for(ClientKind::Outside, "", file).map_err(|errors| {
        let parts = errors.errors.iter().take(1).flat_map(|error| [&error.message].into_iter().chain(&error.help));
        format!("--set: {}", parts.cloned().collect::<Vec<_>>().join("; "))
    })
}
