//! The grammar of the delays that the Java agent puts into threads.

use super::arguments::Arguments;
use crate::grammar::fields::action_body::Body;
use crate::grammar::fields::shared_values::read_time;
use crate::grammar::fields::table::Value;
use crate::grammar::values::quantity::SimDuration;
use crate::grammar::values::target::Target;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ThreadDelays {
    /// Java threads sleep for up to this long at selected delay points, from 1ms to 1s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delays: Option<SimDuration>,
    /// The seed enables one in this many delay points. Default: 16.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub one_in: Option<u32>,
    /// The exact delay points to enable, each a class and a line: `kafka.cluster.Partition:912`. At most 5,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<String>,
}

impl ThreadDelays {
    pub const ONE_IN: u32 = 16;
    pub const MAX_SITES: usize = 5000;

    pub fn is_site(text: &str) -> bool {
        let (class, line) = text.rsplit_once(':').unwrap_or_default();
        let is_class = (1..=500).contains(&class.len()) && !class.contains(|one: char| one.is_control() || one == '/');
        is_class && line.parse::<u16>().is_ok_and(|number| number.to_string() == line)
    }

    pub(crate) fn read(body: &mut Body<'_, '_>) -> Self {
        let delays = body.fields.get("delays").and_then(|value| read_time(&value, 1..=1000));
        let (one_in, sites) = (body.fields.get("one-in"), body.fields.get("sites"));
        match (&one_in, &sites) {
            (Some(value), Some(_)) => value.contradicts("`one-in` has no effect beside `sites`", "remove one of them"),
            (Some(value), _) | (_, Some(value)) if !body.fields.has("delays") => {
                value.contradicts("this has no effect without `delays`", "add `delays = \"20ms\"`");
            }
            _ => {}
        }
        let one_in = one_in.and_then(|value| value.integer(1..=10_000));
        ThreadDelays { delays, one_in, sites: sites.as_ref().and_then(read_sites).unwrap_or_default() }
    }
}

fn read_sites(value: &Value<'_>) -> Option<Vec<String>> {
    let items = value.list("sites")?;
    if !(1..=ThreadDelays::MAX_SITES).contains(&items.len()) {
        value.wrong(
            format!("expected 1 to {} sites", ThreadDelays::MAX_SITES),
            "without `sites`, the seed chooses them",
        );
    }
    let read = |item: &Value<'_>| {
        let text = item.text()?;
        if !ThreadDelays::is_site(text) {
            item.wrong("expected a class and a line", "write it as the report does: \"kafka.cluster.Partition:912\"");
        }
        Some(text.to_owned())
    };
    items.iter().map(read).collect()
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NodeDelays {
    /// The target node.
    pub node: Target,
    #[serde(flatten)]
    pub threads: ThreadDelays,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

impl NodeDelays {
    pub fn new(node: Target, delays: SimDuration, one_in: u32) -> Self {
        NodeDelays {
            node,
            threads: ThreadDelays { delays: Some(delays), one_in: Some(one_in), sites: Vec::new() },
            lasts: None,
        }
    }
}

impl Arguments for NodeDelays {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let (node, threads, lasts) = (body.node(), ThreadDelays::read(body), body.lasts());
        body.fields.need("delays", "give the longest delay, such as `delays = \"20ms\"`")?;
        Some(NodeDelays { node: node?, threads, lasts: lasts? })
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        vec![&mut self.node]
    }

    fn lasts(&self) -> Option<SimDuration> {
        self.lasts
    }
}
