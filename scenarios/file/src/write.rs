//! Writes a scenario file.

use crate::grammar::action::{NemesisRule, Step};
use crate::grammar::scenario::Scenario;
use serde::Serialize;
use toml::ser::ValueSerializer;

impl Scenario {
    /// The text of a file that reads back to the same value. Each workload, step and nemesis is on one line.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let mut out = String::new();
        for (key, text) in [("name", &self.name), ("question", &self.question)] {
            push(&mut out, &format!("{key} = {}", inline(text)));
        }
        if !self.answer.is_empty() {
            push(&mut out, &format!("answer = {}", inline(&self.answer)));
        }
        if !self.tags.is_empty() {
            push(&mut out, &format!("tags = {}", inline(&self.tags)));
        }
        if self.defaults != crate::grammar::preset::Preset::Short {
            push(&mut out, &format!("defaults = {}", inline(&self.defaults)));
        }
        write_cluster(&mut out, &self.cluster);
        for topic in &self.topics {
            table(&mut out, "[[topic]]", topic);
        }
        table(&mut out, "[network]", &self.network);
        table(&mut out, "[disk]", &self.disk);
        for (index, workload) in self.workloads.iter().enumerate() {
            write_workload(&mut out, workload, &self.omitted_timers(index));
        }
        for step in &self.steps {
            write_step(&mut out, step);
        }
        for rule in &self.nemesis {
            write_nemesis(&mut out, rule);
        }
        table(&mut out, "[run]", &self.run);
        table(&mut out, "[expect]", &self.expect);
        out
    }
}

fn push(out: &mut String, line: &str) {
    out.push_str(line);
    out.push('\n');
}

/// A value on one line, as after an equals sign.
fn inline<T: Serialize + ?Sized>(value: &T) -> String {
    let mut text = String::new();
    value.serialize(ValueSerializer::new(&mut text)).expect("every type of the grammar has a TOML form");
    text
}

/// A header and one line for each field, in the order of the type.
fn table<T: Serialize>(out: &mut String, header: &str, value: &T) {
    push(out, &format!("\n{header}"));
    for field in fields(&braceless(&inline(value))) {
        push(out, field);
    }
}

/// Leaves out the features that the broker decides, because writing one requires it.
fn write_cluster(out: &mut String, cluster: &super::Cluster) {
    let is_omitted = |field: &str| {
        field.starts_with("transaction-version ") && cluster.wanted_transaction_version().is_none()
            || field.starts_with("eligible-leaders ") && cluster.wants_eligible_leaders().is_none()
    };
    push(out, "\n[cluster]");
    for field in fields(&braceless(&inline(cluster))).into_iter().filter(|field| !is_omitted(field)) {
        push(out, field);
    }
}

/// Leaves out the omitted timers, because a written one counts as the user's choice.
fn write_workload(out: &mut String, workload: &super::Workload, omitted: &[&super::Timer]) {
    let line = braceless(&inline(workload));
    let (word, table) = line.split_once(" = ").expect("a workload is one table");
    let table = braceless(table);
    let mut fields = fields(&table);
    fields.retain(|field| omitted.iter().all(|timer| field.split(' ').next() != Some(timer.field)));

    push(out, "\n[[workload]]");
    push(out, &format!("{word} = {{ {} }}", fields.join(", ")));
}

/// The `key = value` pairs of an inline table without its braces.
fn fields(table: &str) -> Vec<&str> {
    let mut fields = Vec::new();
    let (mut depth, mut quote, mut escaped, mut start) = (0u32, None, false, 0);
    for (at, c) in table.char_indices() {
        match quote {
            Some('"') if escaped => escaped = false,
            Some('"') if c == '\\' => escaped = true,
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None => match c {
                '"' | '\'' => quote = Some(c),
                '[' | '{' => depth += 1,
                ']' | '}' => depth = depth.saturating_sub(1),
                ',' if depth == 0 => {
                    fields.push(table[start..at].trim());
                    start = at + 1;
                }
                _ => {}
            },
        }
    }
    fields.push(table[start..].trim());
    fields.retain(|field| !field.is_empty());
    fields
}

/// Writes the trigger before the action.
fn write_step(out: &mut String, step: &Step) {
    push(out, "\n[[step]]");
    push(out, &braceless(&inline(&step.trigger)));
    push(out, &braceless(&inline(&step.action)));
    if !step.required {
        push(out, "required = false");
    }
}

fn write_nemesis(out: &mut String, rule: &NemesisRule) {
    push(out, "\n[[nemesis]]");
    push(out, &braceless(&inline(rule)));
}

/// `{ crash = { ... } }` becomes `crash = { ... }`.
fn braceless(table: &str) -> String {
    let inner = table.trim().strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(table);
    inner.trim().to_string()
}
