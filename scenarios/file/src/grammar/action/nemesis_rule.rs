//! The arguments of a `[[nemesis]]`: those of a step, with ranges in place of fixed values.

use super::arguments::*;
use crate::grammar::fields::action_body::Body;
use crate::grammar::values::api::Api;
use crate::grammar::values::partition_name::PartitionName;
use crate::grammar::values::quantity::{ByteRate, DurationRange, Proportion, SignedDuration, SignedRange, SimDuration};
use crate::grammar::values::target::{Target, Targets};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::Value;
use std::borrow::Cow;

/// A fault that hits one node at a time, again and again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Draw<F> {
    /// Each draw hits one of these.
    pub nodes: Targets,
    /// The time from one draw to the next.
    pub every: DurationRange,
    #[serde(flatten)]
    pub fault: F,
}

/// A fault of clients or partitions that happens again and again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Repeat<F> {
    /// The time from one draw to the next.
    pub every: DurationRange,
    #[serde(flatten)]
    pub fault: F,
}

/// [`Draw`] or [`Repeat`].
pub(crate) trait Rule: Sized {
    type Fault: Drawn;

    fn read(body: &mut Body<'_, '_>) -> Option<Self>;

    fn nodes(&self) -> &Targets;
}

impl<F: Drawn> Rule for Draw<F> {
    type Fault = F;

    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let (nodes, every, fault) = (body.pool(), body.draws(), F::read(body));
        Some(Draw { nodes: nodes?, every: every?, fault: fault? })
    }

    fn nodes(&self) -> &Targets {
        &self.nodes
    }
}

impl<F: Drawn> Rule for Repeat<F> {
    type Fault = F;

    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let (every, fault) = (body.draws(), F::read(body));
        Some(Repeat { every: every?, fault: fault? })
    }

    fn nodes(&self) -> &Targets {
        static NONE: Targets = Targets(Vec::new());
        &NONE
    }
}

impl<F: JsonSchema> JsonSchema for Draw<F> {
    fn schema_name() -> Cow<'static, str> {
        F::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let schema = Repeat::<F>::json_schema(generator);
        with_field(
            schema,
            "nodes",
            generator.subschema_for::<Targets>(),
            "Each injected fault targets one of these nodes.",
        )
    }
}

impl<F: JsonSchema> JsonSchema for Repeat<F> {
    fn schema_name() -> Cow<'static, str> {
        F::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let schema = F::json_schema(generator);
        with_field(schema, "every", generator.subschema_for::<DurationRange>(), "The time between two injected faults.")
    }
}

/// Adds a required field. Draft-07 cannot combine a closed table with another one.
fn with_field(mut schema: Schema, key: &str, mut value: Schema, description: &str) -> Schema {
    value.insert("description".to_string(), description.into());
    let object = schema.ensure_object();
    let properties = object.entry("properties").or_insert_with(|| Value::Object(Default::default()));
    if let Some(properties) = properties.as_object_mut() {
        properties.insert(key.to_string(), value.to_value());
    }
    let required = object.entry("required").or_insert_with(|| Value::Array(Vec::new()));
    if let Some(required) = required.as_array_mut() {
        required.push(key.into());
    }
    schema
}

/// The arguments that one kind of fault has besides `nodes` and `every`.
pub(crate) trait Drawn: Sized {
    /// The arguments of the step that a draw produces.
    type Step;

    fn read(body: &mut Body<'_, '_>) -> Option<Self>;

    fn lasts(&self) -> Option<DurationRange>;

    /// `below(n)` draws a number from 0 to n, exclusive.
    fn draw(&self, node: Target, lasts: Option<SimDuration>, below: &mut dyn FnMut(u64) -> u64) -> Self::Step;
}

/// Defines the arguments of one kind of fault: its fields with the expressions that read them, how long it lasts, and the
/// step that a draw produces.
macro_rules! drawn {
    (
        $type:ident { $($(#[$attribute:meta])* $field:ident: $kind:ty = $read:ident($($key:literal)?)),* }
        lasts $lasts:expr;
        draw $step:ty = $draw:expr;
    ) => {
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
        #[schemars(deny_unknown_fields)]
        pub struct $type {
            $($(#[$attribute])* pub $field: $kind,)*
        }

        impl Drawn for $type {
            type Step = $step;

            fn read(body: &mut Body<'_, '_>) -> Option<Self> {
                $(let $field = body.$read($($key)?);)*
                Some($type { $($field: $field?),* })
            }

            fn lasts(&self) -> Option<DurationRange> {
                let lasts: fn(&Self) -> Option<DurationRange> = $lasts;
                lasts(self)
            }

            fn draw(&self, node: Target, lasts: Option<SimDuration>, below: &mut dyn FnMut(u64) -> u64) -> $step {
                let draw: fn(&Self, Target, Option<SimDuration>, &mut dyn FnMut(u64) -> u64) -> $step = $draw;
                draw(self, node, lasts, below)
            }
        }
    };
}

drawn! {
    DrawnDown {
        /// Only for `wipe`: one of the broker's log directories, from 1. Without it, all of them.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 8))]
        directory: Option<u32> = directory(),
        /// How long the node stays down, drawn each time.
        down: DurationRange = range("down")
    }
    lasts |fault| Some(fault.down);
    draw NodeDown = |fault, node, down, _| NodeDown { node, directory: fault.directory, down };
}

drawn! {
    DrawnBrokerAway {
        /// The time until `add-broker` brings it back, drawn each time.
        down: DurationRange = range("down")
    }
    lasts |fault| Some(fault.down);
    draw BrokerOnly = |_, node, _, _| BrokerOnly { node };
}

drawn! {
    DrawnVoterAway {
        /// The time until `add-voter` brings it back, drawn each time.
        down: DurationRange = range("down")
    }
    lasts |fault| Some(fault.down);
    draw ControllerOnly = |_, node, _, _| ControllerOnly { node };
}

drawn! {
    DrawnFault {
        /// Only for a fault of a disk: one of the broker's log directories, from 1. Without it, all of them.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 8))]
        directory: Option<u32> = directory(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw NodeFault = |fault, node, lasts, _| NodeFault { node, directory: fault.directory, lasts };
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DrawnRestart {}

impl Drawn for DrawnRestart {
    type Step = NodeOnly;

    fn read(_: &mut Body<'_, '_>) -> Option<Self> {
        Some(DrawnRestart {})
    }

    fn lasts(&self) -> Option<DurationRange> {
        None
    }

    fn draw(&self, node: Target, _: Option<SimDuration>, _: &mut dyn FnMut(u64) -> u64) -> NodeOnly {
        NodeOnly { node }
    }
}

drawn! {
    DrawnSplit {
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    // `nemesis::resolve` adds more nodes to the first group.
    draw Partition = |_, node, lasts, _| {
        Partition::Groups(PartitionGroups { groups: vec![vec![node], vec![Target::Rest]], lasts })
    };
}

drawn! {
    DrawnSlowLink {
        /// The latency while it lasts, added to the latency of the network.
        latency: DurationRange = range("latency"),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw SlowLink = |fault, node, lasts, _| {
        SlowLink { between: [node, Target::All], latency: fault.latency, lasts }
    };
}

drawn! {
    DrawnLossyLink {
        /// The share of packets that is lost and sent again.
        loss: Proportion = loss(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw LossyLink = |fault, node, lasts, _| LossyLink { between: [node, Target::All], loss: fault.loss, lasts };
}

drawn! {
    DrawnFlakyLink {
        /// The time from one reset to the next.
        resets: DurationRange = interval("resets"),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw FlakyLink = |fault, node, lasts, _| FlakyLink { between: [node, Target::All], every: fault.resets, lasts };
}

drawn! {
    DrawnThrottle {
        /// The bandwidth that is left.
        rate: ByteRate = rate(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw Throttle = |fault, node, lasts, _| Throttle { between: [node, Target::All], rate: fault.rate, lasts };
}

drawn! {
    DrawnSlowDisk {
        /// Only for a fault of a disk: one of the broker's log directories, from 1. Without it, all of them.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 8))]
        directory: Option<u32> = directory(),
        /// Added to the latency of each read and sync, or of each request for tiered storage.
        latency: DurationRange = range("latency"),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw SlowDisk = |fault, node, lasts, _| SlowDisk { node, directory: fault.directory, latency: fault.latency, lasts };
}

drawn! {
    DrawnShift {
        /// How far the clock moves, drawn each time.
        by: SignedRange = by(),
        /// How long it lasts, drawn each time. Without it, until the end of the run.
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        lasts: Option<DurationRange> = optional("for")
    }
    lasts |fault| fault.lasts;
    draw ClockShift = |fault, node, lasts, below| {
        let span = fault.by.max.nanos.abs_diff(fault.by.min.nanos).saturating_add(1);
        let nanos = fault.by.min.nanos.saturating_add_unsigned(below(span));
        ClockShift { node, by: SignedDuration { nanos }, lasts }
    };
}

drawn! {
    DrawnDrift {
        /// The most parts per million, fast or slow; drawn each time.
        ppm: i32 = most_ppm(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw ClockDrift = |fault, node, lasts, below| {
        let most = u64::from(fault.ppm.unsigned_abs());
        let drawn = i64::try_from(below(2 * most + 1)).unwrap_or(0) - i64::from(fault.ppm);
        ClockDrift { node, ppm: i32::try_from(drawn).unwrap_or(0), lasts }
    };
}

drawn! {
    DrawnRoll {
        /// The time between the return of one node and the shutdown of the next.
        pause: SimDuration = pause()
    }
    lasts |_| None;
    draw RollingRestart = |fault, node, _, _| RollingRestart { nodes: node.into(), pause: fault.pause, down: None };
}

drawn! {
    DrawnDrop {
        /// The API of the request. Without it, any request.
        #[serde(skip_serializing_if = "Api::is_any")]
        #[schemars(default = "Api::any")]
        api: Api = api()
    }
    lasts |_| None;
    draw RequestFault = |fault, node, _, _| RequestFault { api: fault.api, node, nth: 1 };
}

drawn! {
    DrawnDelay {
        /// The API of the request. Without it, any request.
        #[serde(skip_serializing_if = "Api::is_any")]
        #[schemars(default = "Api::any")]
        api: Api = api(),
        /// How much later it arrives, drawn each time.
        by: DurationRange = by()
    }
    lasts |fault| Some(fault.by);
    draw DelayedRequestFault = |fault, node, by, _| {
        DelayedRequestFault { api: fault.api, node, nth: 1, by: by.unwrap_or(fault.by.min) }
    };
}

drawn! {
    DrawnElection {
        /// The partition, as `orders-0`.
        partition: PartitionName = partition(),
        /// Whether a replica that is not in sync may lead.
        #[schemars(default)]
        unclean: bool = unclean()
    }
    lasts |_| None;
    draw ElectLeader = |fault, _, _, _| ElectLeader { partition: fault.partition.clone(), unclean: fault.unclean };
}

drawn! {
    DrawnReassignment {
        /// The partition, as `orders-0`.
        partition: PartitionName = partition(),
        /// Its new replicas. Each `any broker` is drawn anew every time.
        replicas: Vec<Target> = replicas()
    }
    lasts |_| None;
    draw Reassign = |fault, _, _, _| Reassign { partition: fault.partition.clone(), replicas: fault.replicas.clone() };
}

drawn! {
    DrawnPartition {
        /// The partition, as `orders-0`.
        partition: PartitionName = partition()
    }
    lasts |_| None;
    draw PartitionOnly = |fault, _, _, _| PartitionOnly { partition: fault.partition.clone() };
}

drawn! {
    DrawnMove {
        /// The partition, as `orders-0`. Each replica moves to the next directory.
        partition: PartitionName = partition()
    }
    lasts |_| None;
    draw MoveReplicas = |fault, _, _, _| MoveReplicas { partition: fault.partition.clone(), directory: None };
}

drawn! {
    DrawnDeletion {
        /// The partition, as `orders-0`.
        partition: PartitionName = partition()
    }
    lasts |_| None;
    draw DeleteRecords = |fault, _, _, _| DeleteRecords { partition: fault.partition.clone(), before: None };
}

drawn! {
    DrawnGroup {
        /// `group.id`.
        group: String = group()
    }
    lasts |_| None;
    draw GroupOnly = |fault, _, _, _| GroupOnly { group: fault.group.clone() };
}

drawn! {
    DrawnGroupPause {
        /// `group.id`.
        group: String = group(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw GroupPause = |fault, _, lasts, _| GroupPause { group: fault.group.clone(), lasts };
}

drawn! {
    DrawnGroupCrash {
        /// `group.id`.
        group: String = group(),
        /// How long the process stays down, drawn each time.
        down: DurationRange = range("down")
    }
    lasts |fault| Some(fault.down);
    draw GroupCrash = |fault, _, down, _| GroupCrash { group: fault.group.clone(), down };
}

drawn! {
    DrawnProducer {
        /// A topic that the producer writes to.
        topic: String = written_topic()
    }
    lasts |_| None;
    draw ProducerOnly = |fault, _, _, _| ProducerOnly { topic: fault.topic.clone() };
}

drawn! {
    DrawnProducerPause {
        /// A topic that the producer writes to.
        topic: String = written_topic(),
        /// How long it lasts, drawn each time.
        #[serde(rename = "for")]
        lasts: DurationRange = range("for")
    }
    lasts |fault| Some(fault.lasts);
    draw ProducerPause = |fault, _, lasts, _| ProducerPause { topic: fault.topic.clone(), lasts };
}

drawn! {
    DrawnProducerCrash {
        /// A topic that the producer writes to.
        topic: String = written_topic(),
        /// How long the process stays down, drawn each time.
        down: DurationRange = range("down")
    }
    lasts |fault| Some(fault.down);
    draw ProducerCrash = |fault, _, down, _| ProducerCrash { topic: fault.topic.clone(), down };
}
