//! Draws a workload, step or nemesis from the schema of scenario files, and lets the parser check it.

pub(crate) mod targets;
pub(crate) mod values;

use reports::FaultKind;
use scenarios_file::Scenario;
use serde_json::Value as Schema;
use std::sync::LazyLock;
use toml::{Table, Value};
use values::{Field, Values};

static SCHEMA: LazyLock<Schema> = LazyLock::new(scenarios_file::schema);

/// A word of the grammar, such as `crash`, with the schema of its arguments.
#[derive(Clone, Copy)]
pub(super) struct Word<Kind = ()> {
    pub name: &'static str,
    /// The [`FaultKind`] of a step or a nemesis.
    pub kind: Kind,
    /// The array of tables that it stands in: `workload`, `step` or `nemesis`.
    section: &'static str,
    arguments: &'static Schema,
}

pub(super) fn workloads() -> Vec<Word> {
    words("workload", &SCHEMA["definitions"]["Workload"], |_| ())
}

pub(super) fn steps() -> Vec<Word<FaultKind>> {
    let mut steps = words("step", &SCHEMA["definitions"]["Step"]["allOf"][1], fault_kind);
    steps.retain(|step| {
        step.kind != FaultKind::DelayThreads
            && !scenarios_file::OUTSIDE_ACTIONS.contains(&step.name)
            && !scenarios_file::UPGRADE_ACTIONS.contains(&step.name)
    });
    steps
}

pub(super) fn step(kind: FaultKind) -> Word<FaultKind> {
    static ALL: LazyLock<Vec<Word<FaultKind>>> = LazyLock::new(steps);
    *ALL.iter().find(|word| word.kind == kind).unwrap_or_else(|| panic!("the swarm cannot draw `{kind}`"))
}

pub(super) fn nemeses() -> Vec<Word<FaultKind>> {
    words("nemesis", &SCHEMA["definitions"]["NemesisRule"], fault_kind)
}

/// Panics if no step has this name.
pub(super) fn fault_kind(name: &str) -> FaultKind {
    Value::from(name).try_into().unwrap_or_else(|_| panic!("unknown step `{name}`"))
}

fn words<Kind>(section: &'static str, choice: &'static Schema, kind: fn(&str) -> Kind) -> Vec<Word<Kind>> {
    let entries = list(&choice["oneOf"]).iter().flat_map(properties);
    entries.map(|(name, arguments)| Word { name, kind: kind(name), section, arguments }).collect()
}

fn list(schema: &Schema) -> &[Schema] {
    schema.as_array().map_or(&[], Vec::as_slice)
}

fn properties(schema: &Schema) -> impl Iterator<Item = (&String, &Schema)> {
    schema["properties"].as_object().into_iter().flatten()
}

/// `latest-after-start` only combines the two other ways to reset an offset.
fn is_drawn(form: &Schema) -> bool {
    form["type"] != "null" && form["const"] != "latest-after-start"
}

/// Follows references, and draws one of several forms. Returns [`Field::kind`] and [`Field::schema`].
fn resolve(mut schema: &'static Schema, values: &mut Values<'_>) -> (&'static str, &'static Schema) {
    let mut kind = None;
    loop {
        let forms = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|key| list(&schema[key]));
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            (kind, schema) = (kind.or(Some(name)), &SCHEMA["definitions"][name]);
        } else if let Some(form) = values.dice.pick(forms.filter(|form| is_drawn(form))) {
            schema = form;
        } else {
            return (kind.or(schema["type"].as_str()).or(schema["type"][0].as_str()).unwrap_or_default(), schema);
        }
    }
}

/// Whether any form of this table has the field.
fn has_field(schema: &Schema, name: &str) -> bool {
    let referred =
        schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()).map(|kind| &SCHEMA["definitions"][kind]);
    let forms = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|key| list(&schema[key]));
    !schema["properties"][name].is_null() || forms.chain(referred).any(|form| has_field(form, name))
}

impl<Kind: Copy> Word<Kind> {
    pub(super) fn has_length(self) -> bool {
        has_field(self.arguments, "for") || has_field(self.arguments, "down")
    }

    /// Draws the arguments, and returns a scenario whose last entry in this word's section has them. `head` has the other
    /// keys of the entry, such as a trigger.
    ///
    /// An optional argument is left out if the parser or `permits` rejects it. Returns `None` if that is not enough.
    pub(super) fn draw(
        self,
        head: &str,
        values: &mut Values<'_>,
        permits: impl Fn(&Scenario) -> bool,
    ) -> Option<Scenario> {
        let (mut arguments, optional) = self.arguments(values);
        let context = values.context();
        let read = |arguments: Table| {
            let text = format!("{context}[[{}]]\n{head}\n{} = {}", self.section, self.name, Value::Table(arguments));
            let scenario = scenarios_file::parse(super::NAME, &text).ok()?;
            (scenarios_file::check_supported(super::NAME, &text, &scenario).is_ok() && permits(&scenario))
                .then_some(scenario)
        };
        read(arguments.clone().into_iter().chain(optional.clone()).collect()).or_else(|| {
            let mut last = read(arguments.clone());
            for (name, value) in optional {
                arguments.insert(name.clone(), value);
                match read(arguments.clone()) {
                    Some(scenario) => last = Some(scenario),
                    None => drop(arguments.remove(&name)),
                }
            }
            last
        })
    }

    /// The required arguments, and some optional ones.
    fn arguments(self, values: &mut Values<'_>) -> (Table, Vec<(String, Value)>) {
        let (_, table) = resolve(self.arguments, values);
        let (mut required, mut optional) = (Table::new(), Vec::new());
        for (name, property) in properties(table) {
            let (kind, schema) = resolve(property, values);
            let is_required = list(&table["required"]).iter().any(|other| other == name);
            let field = Field { word: self.name, name, kind, schema, default: &property["default"], is_required };
            let entry = values.draw(&field).map(|value| (name.clone(), value));
            if is_required { required.extend(entry) } else { optional.extend(entry) }
        }
        // Other arguments are only valid next to these.
        optional.sort_by_key(|(name, _)| ["topic", "group", "protocol"].map(|first| name != first));
        (required, optional)
    }
}
