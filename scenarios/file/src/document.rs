//! A scenario as a tree of TOML values, for code that changes any field without naming it.
//!
//! Unlike `toml::Table`, the tree keeps the order of its keys. The parser decides whether a changed tree is valid.

use crate::grammar::scenario::Scenario;
use crate::grammar::values::quantity::SimDuration;
use toml::de::{DeTable, DeValue};

/// Later steps keep their default values, because the whole file is parsed again for each value.
const MAX_SHORTENED_STEPS: usize = 50;

/// A TOML value.
#[derive(Clone, PartialEq, Debug)]
pub enum Node {
    Table(Vec<(String, Node)>),
    /// Each item has the key of the list.
    List(Vec<(String, Node)>),
    Text(String),
    /// A number or a boolean, as it is written.
    Literal(String),
}

/// A value within a document.
pub struct Field<'a> {
    /// Its position at each level.
    pub path: Vec<usize>,
    /// The outermost key, such as `workload`.
    pub section: &'a str,
    /// The innermost key.
    pub key: &'a str,
    pub value: &'a Node,
}

impl Node {
    /// The document with all fields.
    pub fn full(scenario: &Scenario) -> Node {
        Node::parse(&scenario.to_toml()).expect("a scenario is written as valid TOML")
    }

    /// `None` if the text is not valid TOML.
    pub(crate) fn parse(text: &str) -> Option<Node> {
        Some(Node::of_table(DeTable::parse(text).ok()?.get_ref(), text))
    }

    /// The document without default values, and with long times in seconds. It reads back to the same scenario.
    pub fn short(scenario: &Scenario) -> Node {
        Node::shortened(scenario, |_| false)
    }

    pub(crate) fn shortened(scenario: &Scenario, is_kept: impl Fn(&Field<'_>) -> bool) -> Node {
        let full = Node::full(scenario);
        let mut short = full.clone();
        // A file does not name the broker.
        let mut scenario = scenario.clone();
        scenario.disk.model = scenario.chosen_disk_model();
        scenario.cluster.software = super::Cluster::default().software;
        let is_late = |field: &Field<'_>| field.section == "step" && field.path.get(1) >= Some(&MAX_SHORTENED_STEPS);
        for field in full.fields().iter().rev().filter(|field| !is_late(field) && !is_kept(field)) {
            let time = field.value.time().filter(|time| time.0.as_secs() > 0 && time.0.subsec_nanos() > 0);
            // The `Debug` form of a duration is exact.
            let in_seconds = time.map(|time| Some(Node::Text(format!("{:?}", time.0))));
            for value in [None].into_iter().chain(in_seconds) {
                let mut changed = short.clone();
                changed.set(&field.path, value);
                if changed.scenario().as_ref() == Some(&scenario) {
                    short = changed;
                    break;
                }
            }
        }
        short
    }

    fn of_table(table: &DeTable<'_>, text: &str) -> Node {
        let mut entries: Vec<_> = table.iter().collect();
        entries.sort_by_key(|(key, _)| key.span().start);
        let entries = entries.into_iter().map(|(key, value)| Node::entry(key.get_ref(), value, text));
        Node::Table(entries.collect())
    }

    fn entry(key: &str, value: &toml::Spanned<DeValue<'_>>, text: &str) -> (String, Node) {
        let node = match value.get_ref() {
            DeValue::Table(table) => Node::of_table(table, text),
            DeValue::Array(items) => Node::List(items.iter().map(|item| Node::entry(key, item, text)).collect()),
            DeValue::String(string) => Node::Text(string.to_string()),
            _ => Node::Literal(text[value.span()].to_owned()),
        };
        (key.to_owned(), node)
    }

    /// `None` if the parser refuses the document.
    pub fn scenario(&self) -> Option<Scenario> {
        self.to_toml().parse().ok()
    }

    /// `None` if the value is not a duration.
    pub fn time(&self) -> Option<SimDuration> {
        if let Node::Text(text) = self { text.parse().ok() } else { None }
    }

    fn children(&self) -> &[(String, Node)] {
        match self {
            Node::Table(children) | Node::List(children) => children,
            Node::Text(_) | Node::Literal(_) => &[],
        }
    }

    /// All values in the order of the file, each before those within it. Removing one keeps the earlier paths valid.
    pub fn fields(&self) -> Vec<Field<'_>> {
        let mut fields = Vec::new();
        for (index, (key, value)) in self.children().iter().enumerate() {
            fields.push(Field { path: vec![index], section: key, key, value });
            for mut inner in value.fields() {
                inner.path.insert(0, index);
                fields.push(Field { section: key, ..inner });
            }
        }
        fields
    }

    /// Replaces the value at the path of a [`Field`]. `None` removes it.
    pub fn set(&mut self, path: &[usize], value: Option<Node>) {
        let (Node::Table(children) | Node::List(children), [index, rest @ ..]) = (self, path) else { return };
        match value {
            _ if !rest.is_empty() => children[*index].1.set(rest, value),
            Some(value) => children[*index].1 = value,
            None => drop(children.remove(*index)),
        }
    }

    /// The text of a whole document.
    pub fn to_toml(&self) -> String {
        // TOML needs the keys of the document itself before its first section.
        let mut head = Vec::new();
        let mut lines = Vec::new();
        for entry @ (key, value) in self.children() {
            let sections = match value {
                Node::Table(_) => vec![(format!("\n[{key}]"), value)],
                Node::List(items) if matches!(items.first(), None | Some((_, Node::Table(_)))) => {
                    items.iter().map(|(_, item)| (format!("\n[[{key}]]"), item)).collect()
                }
                _ => {
                    head.push(assignment(entry));
                    continue;
                }
            };
            for (header, table) in sections {
                lines.push(header);
                lines.extend(table.children().iter().map(assignment));
            }
        }
        [head, lines].concat().join("\n") + "\n"
    }

    fn inline(&self) -> String {
        match self {
            Node::Table(entries) if entries.is_empty() => "{}".to_owned(),
            Node::Table(entries) => format!("{{ {} }}", entries.iter().map(assignment).collect::<Vec<_>>().join(", ")),
            Node::List(items) => {
                format!("[{}]", items.iter().map(|(_, item)| item.inline()).collect::<Vec<_>>().join(", "))
            }
            Node::Text(text) => toml::Value::from(text.as_str()).to_string(),
            Node::Literal(text) => text.clone(),
        }
    }
}

fn assignment((key, value): &(String, Node)) -> String {
    let is_bare = !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let key = if is_bare { key.clone() } else { Node::Text(key.clone()).inline() };
    format!("{key} = {}", value.inline())
}
