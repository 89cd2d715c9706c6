//! Reads the arguments of an action.

use super::references::{Place, Reference, References};
use super::shared_values::read_proportion;
use super::table::{Fields, Value};
use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::grammar::cluster::Cluster;
use crate::grammar::run::Run;
use crate::grammar::values::api::Api;
use crate::grammar::values::partition_name::PartitionName;
use crate::grammar::values::quantity::{ByteRate, DurationRange, Proportion, SimDuration};
use crate::grammar::values::target::{TARGETS, Target, Targets};
use crate::suggestions;
use std::str::FromStr;

/// These actions have the arguments of a fault of a disk, except for `directory`.
pub(crate) const OF_WHOLE_NODES: [&str; 6] = ["crash", "power-loss", "shutdown", "pause", "isolate", "clock-freeze"];

/// The arguments of one action while they are read. Each method reads the field with the method's name, reports what is
/// wrong with it, and then returns `None`.
pub(crate) struct Body<'r, 'a> {
    /// The key of the action.
    pub(crate) word: &'r str,
    pub(crate) fields: Fields<'a>,
    pub(crate) references: &'r References<'a>,
    pub(crate) run: &'r Run,
}

impl<'a> Body<'_, 'a> {
    pub(crate) fn target(&mut self, key: &'static str, place: Place) -> Option<Target> {
        let value = self.fields.need(key, "name a node or a role: `broker-1`, `leader(orders-0)`, `any broker`")?;
        read_target(&value, place, self.references)
    }

    pub(crate) fn targets(&mut self, key: &'static str, place: Place) -> Option<Targets> {
        let value = self.fields.need(key, "name nodes or a role: `\"any broker\"`, `[\"broker-1\", \"broker-2\"]`")?;
        self.read_targets(&value, place).map(Targets)
    }

    pub(crate) fn read_targets(&self, value: &Value<'a>, place: Place) -> Option<Vec<Target>> {
        read_targets(value, place, self.references)
    }

    pub(crate) fn node(&mut self) -> Option<Target> {
        self.target("node", Place::Node)
    }

    pub(crate) fn nodes(&mut self) -> Option<Targets> {
        self.targets("nodes", Place::Node)
    }

    /// The `nodes` of a nemesis.
    pub(crate) fn pool(&mut self) -> Option<Targets> {
        self.targets("nodes", Place::Pool)
    }

    pub(crate) fn between(&mut self) -> Option<[Target; 2]> {
        let value = self.fields.need("between", "name the two ends: `between = [\"broker-1\", \"broker-2\"]`")?;
        match <[Target; 2]>::try_from(self.read_targets(&value, Place::Side)?) {
            Ok(ends) => Some(ends),
            Err(ends) => {
                value.wrong(format!("`between` needs two ends, and has {}", ends.len()), "");
                None
            }
        }
    }

    pub(crate) fn groups(&mut self) -> Option<Vec<Vec<Target>>> {
        let value = self.fields.get("groups")?;
        let lists = value.list("lists of targets: `[[\"broker-1\"], [\"rest\"]]`")?;
        let groups: Vec<Option<Vec<Target>>> = lists.iter().map(|list| self.read_targets(list, Place::Side)).collect();
        if groups.len() < 2 {
            value.wrong(
                "a partition needs at least two groups",
                "`rest` stands for all other nodes: `[[\"broker-1\"], [\"rest\"]]`",
            );
        }
        let groups = groups.into_iter().collect::<Option<Vec<Vec<Target>>>>()?;
        if groups.iter().flatten().filter(|target| **target == Target::Rest).count() > 1 {
            value.contradicts("`rest` appears twice", "only one group can stand for all other nodes");
        }
        Some(groups)
    }

    /// A value that may be missing: `Some(None)`. A wrong value has been reported, and counts as missing.
    pub(crate) fn optional<T: FromStr<Err = String>>(&mut self, key: &'static str) -> Option<Option<T>> {
        Some(self.fields.get(key).and_then(|value| value.parse()))
    }

    /// A text that may be missing.
    pub(crate) fn name(&mut self, key: &'static str) -> Option<String> {
        self.fields.get(key)?.text().map(str::to_owned)
    }

    pub(crate) fn down(&mut self) -> Option<Option<SimDuration>> {
        self.optional("down")
    }

    pub(crate) fn lasts(&mut self) -> Option<Option<SimDuration>> {
        self.optional("for")
    }

    pub(crate) fn pause(&mut self) -> Option<SimDuration> {
        Some(self.fields.or("pause", SimDuration::ZERO, Value::parse))
    }

    pub(crate) fn range(&mut self, key: &'static str) -> Option<DurationRange> {
        self.fields.need(key, "give a duration or a range: `\"5s\"`, `\"5s..20s\"`")?.parse()
    }

    /// The time between repetitions. It has a lower limit, so that a run can still make progress.
    pub(crate) fn interval(&mut self, key: &'static str) -> Option<DurationRange> {
        self.at_least(key, SimDuration::from_millis(10))
    }

    fn at_least(&mut self, key: &'static str, least: SimDuration) -> Option<DurationRange> {
        let range = self.range(key)?;
        if range.min < least
            && let Some(value) = self.fields.get(key)
        {
            value.wrong(format!("`{key}` is too short"), format!("the minimum is `{least}`"));
            return None;
        }
        Some(range)
    }

    pub(crate) fn every(&mut self) -> Option<DurationRange> {
        self.interval("every")
    }

    /// The `every` of a nemesis.
    pub(crate) fn draws(&mut self) -> Option<DurationRange> {
        let every = self.at_least("every", SimDuration::from_millis(1))?;
        if every.min >= self.run.duration
            && let Some(value) = self.fields.get("every")
        {
            value.contradicts("this nemesis never fires", format!("the run takes {}", self.run.duration));
        }
        Some(every)
    }

    pub(crate) fn latency(&mut self) -> Option<DurationRange> {
        self.range("latency")
    }

    pub(crate) fn loss(&mut self) -> Option<Proportion> {
        read_proportion(&self.fields.need("loss", "give the share of lost packets: `loss = \"5%\"`")?)
    }

    pub(crate) fn rate(&mut self) -> Option<ByteRate> {
        self.fields.need("rate", "give the bandwidth that is left: `rate = \"64KiB/s\"`")?.parse()
    }

    pub(crate) fn api(&mut self) -> Option<Api> {
        Some(self.fields.or("api", Api::any(), Value::parse))
    }

    pub(crate) fn nth(&mut self) -> Option<u32> {
        Some(self.fields.or("nth", 1, |value| value.integer(1..=1_000_000)))
    }

    /// By how much something is late, or a clock is wrong.
    pub(crate) fn by<T: FromStr<Err = String>>(&mut self) -> Option<T> {
        self.fields.need("by", "say by how much: `by = \"5s\"`")?.parse()
    }

    pub(crate) fn ppm(&mut self) -> Option<i32> {
        let value = self.fields.need("ppm", "give parts per million; positive runs fast: `ppm = 200`")?;
        value.integer(-500_000..=500_000)
    }

    /// The `ppm` of a nemesis: a limit for both directions.
    pub(crate) fn most_ppm(&mut self) -> Option<i32> {
        let value = self.fields.need("ppm", "give the most parts per million, fast or slow: `ppm = 200`")?;
        value.integer(1..=500_000)
    }

    pub(crate) fn partition(&mut self) -> Option<PartitionName> {
        let value = self.fields.need("partition", "name a partition: `orders-0`")?;
        match crate::grammar::values::target::read_partition(value.text()?) {
            Ok(partition) => {
                self.references.note(&value, Reference::Partition(partition.clone()));
                Some(PartitionName(partition))
            }
            Err(why) => {
                value.wrong(why, "");
                None
            }
        }
    }

    pub(crate) fn replicas(&mut self) -> Option<Vec<Target>> {
        let value = self.fields.need("replicas", "name brokers: `replicas = [\"broker-2\", \"any broker\"]`")?;
        let replicas = self.read_targets(&value, Place::Node)?;
        let is_broker = |one: &Target| {
            matches!(one, Target::Broker(_) | Target::AnyBroker | Target::Leader(_) | Target::Follower(..))
        };
        if let Some(other) = replicas.iter().find(|one| !is_broker(one)) {
            value.wrong(
                format!("`{other}` is not one broker"),
                "use `broker-N`, `any broker`, `leader(T-P)` or `follower(T-P, N)`",
            );
        }
        if (1..replicas.len()).any(|at| replicas[at] != Target::AnyBroker && replicas[..at].contains(&replicas[at])) {
            value.contradicts("`replicas` names a broker twice", "a broker has at most one replica of a partition");
        }
        Some(replicas)
    }

    pub(crate) fn topic(&mut self) -> Option<String> {
        let value = self.fields.need("topic", "name a topic")?;
        let name = value.text()?.to_string();
        self.references.note(&value, Reference::Topic(name.clone()));
        Some(name)
    }

    /// The `topic` of a fault of producers.
    pub(crate) fn written_topic(&mut self) -> Option<String> {
        let name = self.topic()?;
        self.references.note(&self.fields.get("topic")?, Reference::Written(name.clone()));
        Some(name)
    }

    pub(crate) fn group(&mut self) -> Option<String> {
        let value = self.fields.need("group", "name a consumer group")?;
        let group = value.text()?.to_string();
        self.references.note(&value, Reference::Group(group.clone()));
        Some(group)
    }

    pub(crate) fn count(&mut self) -> Option<u32> {
        Some(self.fields.or("count", 1, |value| value.integer(1..=1000)))
    }

    pub(crate) fn directory(&mut self) -> Option<Option<u32>> {
        if OF_WHOLE_NODES.contains(&self.word) {
            return Some(None);
        }
        Some(self.fields.get("directory").and_then(|value| value.integer(1..=i128::from(Cluster::MAX_LOG_DIRS))))
    }

    pub(crate) fn level(&mut self) -> Option<u8> {
        self.fields.need("level", "name the new level: `level = 2`")?.integer(0..=2)
    }

    pub(crate) fn unclean(&mut self) -> Option<bool> {
        Some(self.fields.or("unclean", false, Value::boolean))
    }

    pub(crate) fn before(&mut self) -> Option<Option<u64>> {
        Some(self.fields.get("before").and_then(|value| value.integer(0..=i128::from(i64::MAX))))
    }
}

fn read_target<'a>(value: &Value<'a>, place: Place, references: &References<'a>) -> Option<Target> {
    let text = value.text()?;
    match text.parse::<Target>() {
        Ok(target) => {
            references.note(value, Reference::Target(target.clone(), place));
            Some(target)
        }
        Err(why) => {
            let (message, near) = why.split_once("; ").unwrap_or((&why, ""));
            let error = Diagnostic::new(DiagnosticKind::Shape, Some(value.span()), message);
            value.report(error.label(near).help(suggestions::expected(TARGETS.iter().map(|(target, _)| *target))));
            None
        }
    }
}

/// Reads one target or a list of at least one.
fn read_targets<'a>(value: &Value<'a>, place: Place, references: &References<'a>) -> Option<Vec<Target>> {
    if value.raw().is_str() {
        return read_target(value, place, references).map(|target| vec![target]);
    }
    let items = value.list("targets, or one target,")?;
    if items.is_empty() {
        value.wrong(format!("`{}` is empty", value.name), "name at least one target");
        return None;
    }
    let targets: Vec<Option<Target>> = items.iter().map(|item| read_target(item, place, references)).collect();
    targets.into_iter().collect()
}
