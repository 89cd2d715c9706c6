//! A scenario as a tree of TOML values, for code that changes any field without naming it.
//!
//! Unlike `toml::Table`, the tree keeps the order of its keys. The parser decides whether a changed tree is valid.

use crate::grammar::scenario::Scenario;
use crate::grammar::values::quantity::SimDuration;
use broker_types::lean::LeanMap;
use toml::de::{DeTable, DeValue};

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

/// New values by their paths. `None` removes a value.
type Edits = LeanMap<Vec<usize>, Option<Node>>;

/// Whether two scenarios agree in the step, topic, workload or nemesis that contains the value at `path`.
fn is_entry_equal(section: &str, path: &[usize], [a, b]: [&Scenario; 2]) -> bool {
    path.get(1).is_some_and(|&index| match section {
        "step" => a.steps.get(index) == b.steps.get(index),
        "topic" => a.topics.get(index) == b.topics.get(index),
        "workload" => a.workloads.get(index) == b.workloads.get(index),
        "nemesis" => a.nemesis.get(index) == b.nemesis.get(index),
        _ => false,
    })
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

    /// The file is parsed a few times for each key of the grammar, and not for each step, topic or workload.
    pub(crate) fn shortened(scenario: &Scenario, is_kept: impl Fn(&Field<'_>) -> bool) -> Node {
        let full = Node::full(scenario);
        // A file does not name the broker.
        let mut scenario = scenario.clone();
        scenario.disk.model = scenario.chosen_disk_model();
        scenario.cluster.software = super::Cluster::default().software;

        let mut groups = LeanMap::<Vec<&str>, Vec<Field<'_>>>::new();
        let mut order = Vec::new();
        for field in full.fields().into_iter().rev().filter(|field| !is_kept(field)) {
            let Some(keys) = full.keys(&field.path) else { continue };
            order.extend((!groups.contains_key(&keys)).then(|| keys.clone()));
            groups.entry(keys).or_default().push(field);
        }

        let mut edits = Edits::new();
        let read = |edits: &Edits, more: &Edits| full.edited(&mut Vec::new(), [edits, more]).scenario();
        for fields in order.iter().map(|keys| &groups[keys]) {
            for shorten in [|_: &Node| Some(None), |value: &Node| value.in_seconds().map(Some)] {
                let left = fields.iter().filter(|field| !edits.contains_key(&field.path));
                let mut more: Edits =
                    left.filter_map(|field| Some((field.path.clone(), shorten(field.value)?))).collect();
                let Some(changed) = (!more.is_empty()).then(|| read(&edits, &more)).flatten() else { continue };
                if changed != scenario {
                    more.retain(|path, _| is_entry_equal(fields[0].section, path, [&changed, &scenario]));
                    if more.is_empty() || read(&edits, &more).as_ref() != Some(&scenario) {
                        continue;
                    }
                }
                edits.extend(more);
            }
        }
        full.edited(&mut Vec::new(), [&edits, &Edits::new()])
    }

    /// The keys that lead to a value. `None` for an item of a list, which cannot be left out.
    fn keys(&self, path: &[usize]) -> Option<Vec<&str>> {
        let [index, rest @ ..] = path else { return Some(Vec::new()) };
        let (key, value) = &self.children()[*index];
        let is_item = rest.is_empty() && matches!(self, Node::List(_));
        (!is_item).then_some([vec![key.as_str()], value.keys(rest)?].concat())
    }

    /// A copy of the value at `path`, with the edits within it.
    fn edited(&self, path: &mut Vec<usize>, edits: [&Edits; 2]) -> Node {
        let children = self.children().iter().enumerate().filter_map(|(index, (key, value))| {
            path.push(index);
            let edit = edits.iter().find_map(|edits| edits.get(path).cloned());
            let value = edit.unwrap_or_else(|| Some(value.edited(path, edits)));
            path.pop();
            Some((key.clone(), value?))
        });
        match self {
            Node::Table(_) => Node::Table(children.collect()),
            Node::List(_) => Node::List(children.collect()),
            Node::Text(_) | Node::Literal(_) => self.clone(),
        }
    }

    /// `None` unless the value is a long time that is not a whole number of seconds.
    fn in_seconds(&self) -> Option<Node> {
        let time = self.time().filter(|time| time.0.as_secs() > 0 && time.0.subsec_nanos() > 0)?;
        // The `Debug` form of a duration is exact.
        Some(Node::Text(format!("{:?}", time.0)))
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
