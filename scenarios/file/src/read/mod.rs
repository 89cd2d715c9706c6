//! Reads a scenario file.

mod action;
mod services;
mod workload;

use super::diagnostics::{Diagnostic, DiagnosticKind, Diagnostics};
use crate::grammar::client_kind::ClientKind;
use crate::grammar::cluster::{Cluster, Config, Topic};
use crate::grammar::fields::references::References;
use crate::grammar::fields::shared_values::{read_bytes, read_config, read_proportion, read_time, read_topic};
use crate::grammar::fields::table::{Errors, Fields, MAX_ERRORS, Value};
use crate::grammar::kafka_configs::ConfigScope;
use crate::grammar::preset::Preset;
use crate::grammar::run::{Budget, Heal, Run};
use crate::grammar::scenario::DiskModel;
use crate::grammar::scenario::*;
use crate::grammar::values::predicate::Predicate;
use crate::grammar::values::quantity::SimDuration;
use crate::layers::Layers;
use crate::suggestions;
use action::{read_nemesis, read_predicate, read_step};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::str::FromStr;
use toml::de::{DeTable, DeValue};
use workload::read_workloads;

/// Longer files are rejected.
pub const MAX_FILE_BYTES: usize = 16 << 20;

/// Reads a scenario. `file` is its name in error messages.
///
/// # Errors
///
/// Every error in the file.
pub fn parse(file: &str, text: &str) -> Result<Scenario, Diagnostics> {
    parse_for(ClientKind::Own, file, text)
}

pub fn parse_for(clients: ClientKind, file: &str, text: &str) -> Result<Scenario, Diagnostics> {
    if text.len() > MAX_FILE_BYTES {
        let message = format!("the file is too long: {} bytes, at most {MAX_FILE_BYTES} are allowed", text.len());
        return Err(Diagnostics::new(file, "", vec![Diagnostic::new(DiagnosticKind::Syntax, None, message)]));
    }
    let (document, syntax) = DeTable::parse_recoverable(text);
    let errors = Errors::default();
    let scenario = read_scenario(Fields::of_document(&document, &errors), clients);
    let mut errors = errors.into_vec();
    if !syntax.is_empty() {
        // A broken line may contain the key or the name that seems to be missing. So only errors in the remaining lines are
        // certain, and only those about single keys and values.
        let broken: Vec<Range<usize>> =
            syntax.iter().take(MAX_ERRORS).filter_map(|error| Some(line_of(text, error.span()?))).collect();
        let on_broken_line =
            |span: &Range<usize>| broken.iter().any(|line| span.start <= line.end && span.end >= line.start);
        errors.retain(|error| error.kind == DiagnosticKind::Shape && !error.span.as_ref().is_some_and(on_broken_line));
        errors.extend(syntax.iter().take(MAX_ERRORS).map(|error| {
            let message = suggestions::shortened(error.message().lines().next().unwrap_or("unreadable"));
            let help = error.message().lines().nth(1).unwrap_or_default().to_string();
            Diagnostic::new(DiagnosticKind::Syntax, error.span(), format!("invalid TOML: {message}")).help(help)
        }));
    }
    if errors.is_empty() { Ok(scenario) } else { Err(Diagnostics::new(file, text, errors)) }
}

/// Reads a scenario that may build on other files.
pub(crate) fn parse_layers(clients: ClientKind, layers: &Layers) -> Result<Scenario, Diagnostics> {
    let Some(document) = layers.document() else {
        let broken = layers.files().find(|(_, text)| DeTable::parse(text).is_err());
        let (file, text) = broken.expect("a file is not valid TOML");
        return parse_for(clients, file, text);
    };
    let errors = Errors::default();
    let scenario = read_scenario(Fields::of_document(&document, &errors), clients);
    let errors = errors.into_vec();
    if errors.is_empty() { Ok(scenario) } else { Err(layers.diagnostics(errors)) }
}

/// Reads a scenario from the bytes of a file, which may be anything.
///
/// # Errors
///
/// As [`parse`]; also if the bytes are not text.
pub fn parse_bytes(file: &str, bytes: &[u8]) -> Result<Scenario, Diagnostics> {
    parse(file, &user_text::decode(bytes).map_err(|error| unreadable(file, error))?)
}

/// The error for a file that cannot be read as text. It has no position.
pub(crate) fn unreadable(file: &str, why: impl std::fmt::Display) -> Diagnostics {
    let error = Diagnostic::new(DiagnosticKind::Syntax, None, format!("cannot read the file: {why}"));
    Diagnostics::new(file, "", vec![error])
}

impl FromStr for Scenario {
    type Err = Diagnostics;

    fn from_str(text: &str) -> Result<Self, Diagnostics> {
        parse("scenario", text)
    }
}

fn line_of(text: &str, span: Range<usize>) -> Range<usize> {
    let (mut start, mut end) = (span.start.min(text.len()), span.end.min(text.len()));
    let bytes = text.as_bytes();
    while start > 0 && bytes[start - 1] != b'\n' {
        start -= 1;
    }
    while end < bytes.len() && bytes[end] != b'\n' {
        end += 1;
    }
    start..end
}

fn read_scenario(mut fields: Fields<'_>, clients: ClientKind) -> Scenario {
    let presets = [("production", Preset::Production), ("short", Preset::Short)];
    let mut references = References::of(clients);
    let name = fields.need("name", "give it a name: `name = \"leader-crash\"`").and_then(|value| read_name(&value));
    let question = fields.or("question", String::new(), |value| value.text().map(str::to_string));
    let answer = fields.or("answer", String::new(), |value| value.text().map(str::to_string));
    let tags = fields.or("tags", Vec::new(), |value| {
        let items = value.list("words")?;
        items.iter().map(read_name).collect()
    });
    let is_generated = fields.or("generated", false, |value| value.boolean());
    if let Some(value) = fields.get("extends").filter(|value| value.text().is_some()) {
        value
            .contradicts("`extends` works only in a file that `trial` reads from disk", "copy the base into this text");
    }
    references.defaults = fields.or("defaults", Preset::default(), |value| value.choice(&presets));
    let cluster = fields.get("cluster").and_then(|value| read_cluster(&value)).unwrap_or_default();
    let topic_values = fields.get("topic").map(|value| value.tables()).unwrap_or_default();
    let mut topics = Vec::new();
    let mut names = BTreeSet::new();
    for value in &topic_values {
        let Some(mut topic_fields) = value.table("`[[topic]]`".to_string()) else {
            continue;
        };
        if let Some(mut topic) = read_topic(&mut topic_fields) {
            topic.take_defaults(&cluster);
            check_topic(&topic, &mut topic_fields, &mut names, &cluster);
            references.topics.borrow_mut().push(topic.clone());
            topics.push(topic);
        }
        topic_fields.finish();
    }
    let network = fields.get("network").and_then(|value| read_network(&value)).unwrap_or_default();
    let disk = fields.get("disk").and_then(|value| read_disk(&value)).unwrap_or_default();
    let run = fields.get("run").and_then(|value| read_run(&value)).unwrap_or_default();
    let workload_values = fields.get("workload").map(|value| value.tables()).unwrap_or_default();
    let (workloads, omitted) = read_workloads(&workload_values, &references);
    let step_values = fields.get("step").map(|value| value.tables()).unwrap_or_default();
    let mut steps = step_values.iter().filter_map(|value| read_step(value, &run, &references)).collect::<Vec<_>>();
    let nemesis_values = fields.get("nemesis").map(|value| value.tables()).unwrap_or_default();
    let nemesis = nemesis_values.iter().filter_map(|value| read_nemesis(value, &run, &references)).collect();
    let expect = fields.get("expect").and_then(|value| read_expect(&value, &run, &references)).unwrap_or_default();
    for step in &mut steps {
        if let super::Action::CreateTopic(topic) = &mut step.action {
            topic.take_defaults(&cluster);
        }
        if let super::Action::AddPartitions(more) = &step.action {
            let mut topics = references.topics.borrow_mut();
            if let Some(topic) = topics.iter_mut().find(|topic| topic.name == more.topic) {
                topic.partitions = topic.partitions.saturating_add(more.count);
            }
        }
    }
    references.check(&cluster, &workloads);
    fields.finish();
    Scenario {
        name: name.unwrap_or_default(),
        question,
        answer,
        tags,
        is_generated,
        defaults: references.defaults,
        omitted,
        cluster,
        topics,
        network,
        disk,
        workloads,
        steps,
        nemesis,
        run,
        expect,
    }
}

/// A word of lower-case letters, digits and hyphens.
fn read_name(value: &Value<'_>) -> Option<String> {
    let text = value.text()?;
    let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if text.is_empty() || text.len() > 80 || !text.chars().all(fine) || text.starts_with('-') {
        value.wrong(
            format!("invalid `{}`: `{}`", value.name, suggestions::shortened(text)),
            "use at most 80 lower-case letters, digits and hyphens: `leader-crash`",
        );
        return None;
    }
    Some(text.to_string())
}

fn read_cluster(value: &Value<'_>) -> Option<Cluster> {
    let defaults = Cluster::default();
    let mut fields = value.table("`[cluster]`".to_string())?;
    let brokers = fields.or("brokers", defaults.brokers, |value| value.integer(1..=i128::from(Cluster::MAX_BROKERS)));
    let controllers =
        fields.or("controllers", defaults.controllers, |value| value.integer(0..=i128::from(Cluster::MAX_CONTROLLERS)));
    let racks = fields.or("racks", Vec::new(), |value| {
        let items = value.list("names of racks")?;
        items.iter().map(read_rack).collect()
    });
    let kafka_version = fields.or("kafka-version", None, |value| value.parse().map(Some));
    let transaction_version =
        fields.or("transaction-version", defaults.transaction_version, |value| value.integer(0..=2));
    let eligible_leaders = fields.or("eligible-leaders", defaults.eligible_leaders, Value::boolean);
    let log_dirs =
        fields.or("log-dirs", defaults.log_dirs, |value| value.integer(1..=i128::from(Cluster::MAX_LOG_DIRS)));
    let config = fields.or("config", Config::new(), |value| Some(read_config(value, ConfigScope::Broker)));
    let required = crate::grammar::cluster::RequiredFeatures {
        transaction_version: fields.has("transaction-version") && transaction_version == defaults.transaction_version,
        eligible_leaders: fields.has("eligible-leaders") && eligible_leaders,
    };
    fields.finish();
    let mut cluster = Cluster {
        required,
        brokers,
        controllers,
        racks,
        kafka_version,
        transaction_version,
        eligible_leaders,
        log_dirs,
        config,
        ..Cluster::default()
    };
    cluster.limit_features();
    Some(cluster)
}

fn read_rack(value: &Value<'_>) -> Option<String> {
    let text = value.text()?;
    if text.is_empty()
        || text.len() > 80
        || text.contains(['(', ')', '"'])
        || text.trim() != text
        || text.contains(char::is_control)
    {
        value.wrong("invalid rack name", "use a short word: `a`, `eu-west-1a`");
        return None;
    }
    Some(text.to_string())
}

/// Checks a topic against the cluster and the topics before it.
fn check_topic(topic: &Topic, fields: &mut Fields<'_>, before: &mut BTreeSet<String>, cluster: &Cluster) {
    if !before.insert(topic.name.clone())
        && let Some(value) = fields.get("name")
    {
        value.contradicts(format!("duplicate topic `{}`", topic.name), "rename one of them");
    }
    if let Some((id, value)) =
        topic.replicas.iter().flatten().find(|id| **id > cluster.brokers).zip(fields.get("replicas"))
    {
        return value.contradicts(format!("there is no broker {id}"), format!("choose 1 to {}", cluster.brokers));
    }
    let replication = fields.get("replication-factor");
    if topic.replication_factor > cluster.brokers {
        let message = format!(
            "topic `{}` needs {} replicas, but there are only {} brokers",
            topic.name, topic.replication_factor, cluster.brokers
        );
        let help = format!("choose 1 to {}: each replica needs its own broker", cluster.brokers);
        match &replication {
            Some(value) => value.contradicts(message, help),
            None => fields.errors().push(
                Diagnostic::new(DiagnosticKind::Reference, Some(fields.span()), message)
                    .label("`replication-factor` is 3 by default")
                    .help(help),
            ),
        }
    }
}

fn read_network(value: &Value<'_>) -> Option<Network> {
    let defaults = Network::default();
    let mut fields = value.table("`[network]`".to_string())?;
    let network = Network {
        latency: fields.or("latency", defaults.latency, Value::parse),
        loss: fields.or("loss", defaults.loss, read_proportion),
        bandwidth: fields.get("bandwidth").and_then(|value| value.parse()),
        send_buffer: fields.or("send-buffer", defaults.send_buffer, |value| read_bytes(value, 1024)),
        tcp_timeout: fields.get("tcp-timeout").and_then(|value| read_time(&value, 1000..=1_200_000)),
    };
    fields.finish();
    Some(network)
}

fn read_disk(value: &Value<'_>) -> Option<Disk> {
    let defaults = Disk::default();
    let mut fields = value.table("`[disk]`".to_string())?;

    // Stored scenarios contain this key.
    let _: Option<crate::DurationRange> = fields.get("read-latency").and_then(|value| value.parse());
    let disk = Disk {
        model: fields
            .get("model")
            .and_then(|value| value.choice(&[("torn", DiskModel::Torn), ("ordered", DiskModel::Ordered)])),
        sync_latency: fields.or("sync-latency", defaults.sync_latency, Value::parse),
        write_back: fields.or("write-back", defaults.write_back, |value| {
            let range: crate::grammar::values::quantity::DurationRange = value.parse()?;
            if range.max > SimDuration::from_secs(30) {
                value.wrong("`write-back` is too long", "the maximum is 30s");
                return None;
            }
            Some(range)
        }),
        bandwidth: fields.get("bandwidth").and_then(|value| value.parse()),
        capacity: fields.get("capacity").and_then(|value| read_bytes(&value, 1 << 20)),
    };
    fields.finish();
    Some(disk)
}

fn read_run(value: &Value<'_>) -> Option<Run> {
    let defaults = Run::default();
    let mut fields = value.table("`[run]`".to_string())?;
    let run = Run {
        duration: fields.or("duration", defaults.duration, |value| {
            let duration: SimDuration = value.parse()?;
            if duration < SimDuration::from_secs(1) {
                value.wrong("the run is too short", "the minimum is 1s");
                return None;
            }
            Some(duration)
        }),
        seed: fields.get("seed").and_then(|value| read_seed(&value)),
        budget: fields.or("budget", defaults.budget, |value| {
            value.choice(&[("recoverable", Budget::Recoverable), ("none", Budget::None)])
        }),
        heal: fields.or("heal", defaults.heal, |value| value.choice(&[("all", Heal::All), ("core", Heal::Core)])),
        max_work: fields.get("max-work").and_then(|value| value.integer(10_000..=50_000_000)),
        overtime: fields.or("overtime", false, |value| value.boolean()),
        fail_fast: fields.or("fail-fast", false, |value| value.boolean()),
        spare_consumers: fields.or("spare-consumers", None, |value| value.integer(0..=16).map(Some)),
    };
    fields.finish();
    Some(run)
}

/// A number, or a string as on the command line.
fn read_seed(value: &Value<'_>) -> Option<u64> {
    if matches!(value.raw(), DeValue::Integer(_)) {
        return value.integer(0..=i128::from(u64::MAX));
    }
    let seed = parse_seed(value.text()?);
    if seed.is_none() {
        value.wrong("invalid seed", "expected 16 hexadecimal digits, `0x...`, or a shorter decimal number");
    }
    seed
}

/// Reads a seed: 16 digits or `0x...` are hexadecimal, anything shorter is decimal.
#[must_use]
pub fn parse_seed(text: &str) -> Option<u64> {
    let text = text.trim();
    if text.starts_with('+') {
        return None;
    }
    if let Some(digits) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return if digits.starts_with('+') { None } else { u64::from_str_radix(digits, 16).ok() };
    }
    if text.len() == 16 { u64::from_str_radix(text, 16).ok() } else { text.parse().ok() }
}

fn read_expect<'a>(value: &Value<'a>, run: &Run, references: &References<'a>) -> Option<Expect> {
    let defaults = Expect::default();
    let mut fields = value.table("`[expect]`".to_string())?;
    let verdict = fields.or("verdict", defaults.verdict, |value| {
        value.choice(&[
            ("pass", ExpectedVerdict::Pass),
            ("violation", ExpectedVerdict::Violation),
            ("inconclusive", ExpectedVerdict::Inconclusive),
        ])
    });
    let checks = fields.or("checks", Vec::new(), |value| {
        let items = value.list("names of checks")?;
        if verdict != ExpectedVerdict::Violation && !items.is_empty() {
            value.contradicts(
                "`checks` only works with `verdict = \"violation\"`",
                "set that verdict, or remove `checks`",
            );
        }
        items.iter().map(read_name).collect()
    });
    let marks = fields.or("marks", Vec::new(), |value| {
        let items = value.list("marks")?;
        let marks: Vec<_> = items.iter().map(|item| item.parse()).collect();
        marks.into_iter().collect()
    });
    let by = fields.or("by", BTreeMap::new(), |value| read_by(value, run, references));
    let allowed = fields.or("allowed", defaults.allowed, |value| {
        value.choice(&[
            ("counted", Allowed::Counted),
            ("no-loss", Allowed::NoLoss),
            ("none", Allowed::None),
            ("stale-reads", Allowed::StaleReads),
        ])
    });
    let converges_within = fields.get("converges-within").and_then(|value| value.parse());
    let at_most = fields.or("at-most", BTreeMap::new(), |value| crate::grammar::limits::read_limits(value, references));
    let waive = fields.or("waive", Vec::new(), |value| {
        let items = value.list("names of requirements")?;
        let waivers: Vec<_> = items.iter().map(|item| item.parse()).collect();
        waivers.into_iter().collect()
    });
    fields.finish();
    Some(Expect { verdict, checks, marks, by, allowed, converges_within, at_most, waive })
}

/// Conditions by the time at which they must hold: `{ "20s" = "orders-0.acked >= 500" }`.
fn read_by<'a>(value: &Value<'a>, run: &Run, references: &References<'a>) -> Option<BTreeMap<SimDuration, Predicate>> {
    let mut conditions = BTreeMap::new();
    for entry in value.table("`by`".to_string())?.dotted_entries() {
        let wrong_time = |kind, message: String, help: String| {
            entry.report(Diagnostic::new(kind, Some(entry.key_span.clone()), message).help(help));
        };
        let name = suggestions::shortened(&entry.name);
        let condition = read_predicate(&entry, references);
        match entry.name.parse::<SimDuration>() {
            Err(why) => wrong_time(DiagnosticKind::Shape, format!("invalid time `{name}`"), why),
            Ok(time) if time > run.duration => wrong_time(
                DiagnosticKind::Reference,
                format!("`{name}` is after the end of the run"),
                format!("the run takes {}: increase `[run] duration`, or choose an earlier time", run.duration),
            ),
            Ok(time) if conditions.contains_key(&time) => wrong_time(
                DiagnosticKind::Reference,
                format!("`{name}` is the time of another condition"),
                "choose a slightly different time for one of them".to_string(),
            ),
            Ok(time) => conditions.extend(condition.map(|condition| (time, condition))),
        }
    }
    Some(conditions)
}
