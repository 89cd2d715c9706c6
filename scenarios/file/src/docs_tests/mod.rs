//! Generates docs/SCENARIO-FIELDS.md from the grammar and `docs_tests/page.md.in`. `UPDATE_DOCS=1` writes the page.

mod fields;

use super::tests::{GOOD, errors_of, repository};
use super::{ACTIONS, ActionInfo, EventKind, PartitionGauge, TARGETS};
use crate::grammar::action::event::DISK_POINTS;
use crate::grammar::kafka_configs::client_keys;
use broker_types::Mark;
use fields::{Schema, description, items, type_name};
use std::fmt::Display;

#[test]
fn the_page_of_scenario_fields_matches_the_grammar() {
    let schema = Schema(crate::schema());
    let mut page = String::new();
    for line in read("scenarios/file/src/docs_tests/page.md.in").lines() {
        match line.strip_prefix("{{").and_then(|line| line.strip_suffix("}}")) {
            Some(placeholder) => page += generate(&schema, placeholder).trim_end(),
            None => page += line,
        }
        page.push('\n');
    }

    let path = "docs/SCENARIO-FIELDS.md";
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(repository().join(path), &page).expect("a writable page");
    }
    assert!(read(path) == page, "{path} is stale; run this test with UPDATE_DOCS=1");
}

fn generate(schema: &Schema, placeholder: &str) -> String {
    match placeholder {
        "top level" => schema.fields(&schema.0),
        "limits" => limits(schema),
        "workloads" => workloads(schema),
        "client keys" => client_settings(),
        "steps" => steps(schema),
        "nemeses" => nemeses(schema),
        "events" => events(),
        "targets" => meanings("Target", TARGETS.iter().copied()),
        "gauges" => meanings("Value", PartitionGauge::ALL.iter().map(|(_, word, text)| (format!("T-P.{word}"), text))),
        "marks" => meanings("Coverage point", Mark::ALL.iter().map(|mark| (mark.name(), mark.meaning()))),
        definition => schema.fields(schema.definition(definition)),
    }
}

fn limits(schema: &Schema) -> String {
    let limits = schema.definition("Expect")["properties"]["at-most"]["properties"].as_object().expect("limits");
    let rows = grouped(limits, |(_, limit)| schema.kind(limit));
    table(["Type", "Keys"], rows.into_iter().map(|(kind, limits)| [kind, list(limits.iter().map(|(key, _)| key))]))
}

fn workloads(schema: &Schema) -> String {
    let mut text = String::new();
    for variant in items(&schema.definition("Workload")["oneOf"]) {
        let word = variant["required"][0].as_str().expect("a name");
        let name = type_name(&variant["properties"][word]).expect("a definition");
        let object = schema.definition(name);

        // Several workloads share `Requests`, so only the variant describes what each of them does.
        let about = description(if name == "Requests" { variant } else { object });
        text += &format!("### `{word}`\n\n{about}\n\n{}\n\n", schema.fields(object));
    }
    text
}

fn client_settings() -> String {
    let rows = client_keys::KEYS.map(|(key, workloads, field)| {
        [code(key), code(field), list(workloads).replace(&code(client_keys::MEMBERS), "`consume` with a group")]
    });
    table(["Kafka key", "Field", "Workloads"], rows)
}

/// An index of all steps, and then a section for each set of steps that share their fields.
fn steps(schema: &Schema) -> String {
    let definition = |action: &&ActionInfo| type_name(&schema.definition("Step")["properties"][action.word]);
    let mut index = Vec::new();
    let mut sections = String::new();
    for action in ACTIONS.iter() {
        let similar = ACTIONS.iter().filter(|other| definition(other) == definition(&action));
        let words: Vec<&str> = similar.map(|other| other.word).collect();
        let keys = accepted_keys("[[step]]\nat = \"1s\"", action.word);
        if keys.is_empty() {
            index.push([code(action.word), "none".to_owned(), action.summary.to_owned()]);
            continue;
        }
        index.push([format!("[`{}`](#{})", action.word, words[0]), list(keys), action.summary.to_owned()]);

        if action.word == words[0] {
            sections += &format!("\n\n### `{}`\n\n", action.word);
            if words.len() > 1 {
                sections += &format!("These fields also apply to {}.\n\n", list(&words[1..]));
            }
            sections += &schema.fields(schema.definition(definition(&action).expect("a definition")));
        }
    }
    table(["Step", "Fields", "Effect"], index) + &sections
}

fn nemeses(schema: &Schema) -> String {
    let rules = items(&schema.definition("NemesisRule")["oneOf"]);
    let fields = |word: &&str| {
        let name = rules.iter().find_map(|rule| type_name(&rule["properties"][*word])).expect("a definition");
        let object = schema.definition(name);
        let lines = accepted_keys("[[nemesis]]", word).into_iter().map(|key| {
            if key == "nodes" || key == "every" {
                return code(key);
            }
            let field = &object["properties"][&key];
            let optional = if items(&object["required"]).iter().any(|name| *name == key) { "" } else { ", optional" };
            format!("`{key}` ({}{optional}): {}", schema.kind(field), description(field))
        });
        Vec::from_iter(lines).join("<br>")
    };

    let words = ACTIONS.iter().filter(|action| action.in_nemesis).map(|action| action.word);
    table(["Nemesis", "Fields"], grouped(words, fields).into_iter().map(|(fields, words)| [list(words), fields]))
}

fn events() -> String {
    let source = read("broker/types/src/observation/mod.rs");
    let rows = EventKind::all().filter_map(|kind| {
        let meaning = match kind {
            EventKind::Mark(_) => return None,
            EventKind::Observation(name) => observation_summary(&source, name),
            EventKind::Request => "A request of your application is about to reach its broker".to_owned(),
            EventKind::Response => "A response is about to reach your application".to_owned(),
            EventKind::Message => "A message of one service is about to reach another service".to_owned(),
            EventKind::ChangedLine => "With `--patch` or `--mutant`: 3 ms ago, a node ran changed code. Each line and \
                each side of a condition counts at most once per second and node"
                .to_owned(),
            EventKind::Disk(None) => "Any of the following disk events".to_owned(),
            EventKind::Disk(Some(point)) => {
                let (.., when) = DISK_POINTS.iter().find(|row| row.0 == point).expect("a row for each point");
                format!("Fires {when} a file")
            }
        };
        Some((kind, meaning))
    });
    meanings("Event", rows)
}

/// The first sentence of an observation's doc comment. The broker does not carry these texts at run time.
fn observation_summary(source: &str, name: &str) -> String {
    let (_, rows) = source.split_once("\nobservations! {").expect("the table of observations");
    let (above, _) = rows.split_once(&format!(" {name},\n")).expect("a row for each observation");
    let mut comment: Vec<_> = above.lines().rev().skip(1).map_while(|line| line.trim().strip_prefix("/// ")).collect();
    assert!(!comment.is_empty(), "the observation {name} needs a doc comment");

    comment.reverse();
    comment.join(" ").split(". ").next().unwrap_or_default().trim_end_matches('.').to_owned()
}

/// The keys that the reader accepts in `{word} = { ... }`, as it lists them in its message about an unknown key.
fn accepted_keys(section: &str, word: &str) -> Vec<String> {
    let errors = errors_of(&format!("{GOOD}{section}\n{word} = {{ nonsense = 1 }}\n"));
    let unknown = errors.errors.iter().find(|error| error.message.starts_with("unknown key `nonsense`"));
    let help = unknown.and_then(|error| error.help.first()).expect("the message lists the known keys");
    help.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Groups values by a key, in the order in which the keys first appear.
fn grouped<T>(values: impl IntoIterator<Item = T>, key_of: impl Fn(&T) -> String) -> Vec<(String, Vec<T>)> {
    let mut groups: Vec<(String, Vec<T>)> = Vec::new();
    for value in values {
        let key = key_of(&value);
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, group)) => group.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).expect(path)
}

fn code(word: impl Display) -> String {
    format!("`{word}`")
}

fn list(words: impl IntoIterator<Item = impl Display>) -> String {
    Vec::from_iter(words.into_iter().map(code)).join(", ")
}

fn meanings(title: &str, rows: impl Iterator<Item = (impl Display, impl Display)>) -> String {
    table([title, "Meaning"], rows.map(|(word, meaning)| [code(word), meaning.to_string()]))
}

fn table<const N: usize>(columns: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = format!("| {} |\n|{}", columns.join(" | "), "---|".repeat(N));
    table.extend(rows.into_iter().map(|row| format!("\n| {} |", row.join(" | "))));
    table
}
