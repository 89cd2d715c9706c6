//! Lists the conditions of an LLVM coverage export that never went both ways.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write;

/// Modules in the measured folders that guard no records, offsets, membership or fencing.
const UNRELATED: [&str; 14] = [
    "broker/core/src/authorizer.rs",
    "broker/core/src/controller/configs.rs",
    "broker/core/src/controller/observations.rs",
    "broker/core/src/controller/placement.rs",
    "broker/core/src/controller/security.rs",
    "broker/core/src/coordinator/pattern",
    "broker/core/src/group/config.rs",
    "broker/core/src/group/streams/topology.rs",
    "broker/core/src/metadata/config_rules.rs",
    "broker/core/src/metadata/group_config.rs",
    "broker/core/src/metadata/image/security.rs",
    "broker/core/src/metadata/topic_config.rs",
    "broker/core/src/quota.rs",
    "broker/core/src/throttle.rs",
];

/// The first and the last line and column of a condition. They count from 1, and the last column is exclusive.
type Span = [usize; 4];

/// How often a condition was true and false, summed over all instances of its function.
#[derive(Clone, Copy, Default)]
struct Sides {
    taken: u64,
    not_taken: u64,
}

impl Sides {
    fn missing(self) -> Option<&'static str> {
        match (self.taken, self.not_taken) {
            (0, 0) => Some("never reached"),
            (0, _) => Some("never true"),
            (_, 0) => Some("never false"),
            _ => None,
        }
    }
}

/// Returns one line for each condition that lacks a side, and then the totals. `read` returns the text of a file.
pub(super) fn report(export: &str, folders: &[&str], read: &dyn Fn(&str) -> Result<String>) -> Result<String> {
    let export: Value = serde_json::from_str(export).context("cannot read the output of llvm-cov")?;
    let files = export["data"][0]["files"].as_array().context("the output of llvm-cov lists no files")?;
    let mut listing = String::new();
    let mut total = 0;
    let mut remaining = 0;
    for file in files {
        let name = file["filename"].as_str().unwrap_or_default();
        let Some(start) = folders.iter().find_map(|folder| name.rfind(folder)) else { continue };
        let path = &name[start..];
        if UNRELATED.iter().any(|prefix| path.starts_with(prefix)) {
            continue;
        }

        let source = read(path)?;
        let lines: Vec<&str> = source.lines().collect();
        for (span, sides) in conditions(file).with_context(|| format!("invalid counts for {path}"))? {
            let text = text_of(&lines, span).with_context(|| format!("{path} has changed since the build"))?;
            // A planted bug is always off.
            if text.contains("planted(") {
                continue;
            }
            total += 1;
            if let Some(missing) = sides.missing() {
                remaining += 1;
                writeln!(listing, "{path}:{}:{}: {missing}: {text}", span[0], span[1])?;
            }
        }
    }
    ensure!(remaining < total, "no condition went both ways; the campaign needs at least one run");
    Ok(format!("{listing}\n{remaining} of {total} conditions never went both ways\n"))
}

fn conditions(file: &Value) -> Option<BTreeMap<Span, Sides>> {
    let mut conditions = BTreeMap::<Span, Sides>::new();
    for branch in file["branches"].as_array()? {
        let number = |index: usize| branch[index].as_u64();
        let position = |index: usize| usize::try_from(number(index)?).ok();
        let sides = conditions.entry([position(0)?, position(1)?, position(2)?, position(3)?]).or_default();
        sides.taken = sides.taken.saturating_add(number(4)?);
        sides.not_taken = sides.not_taken.saturating_add(number(5)?);
    }
    Some(conditions)
}

/// The source of a condition, up to the end of its first line.
fn text_of<'a>(lines: &[&'a str], [line, column, last_line, end_column]: Span) -> Option<&'a str> {
    let text = *lines.get(line.checked_sub(1)?)?;
    let end = if last_line == line { end_column.checked_sub(1)? } else { text.len() };
    text.get(column.checked_sub(1)?..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_is_listed_until_its_instances_have_taken_both_sides() {
        let export = serde_json::json!({ "data": [{ "files": [
            { "filename": "x/a/f.rs", "branches": [
                [1, 4, 1, 9, 3, 0], [1, 4, 1, 9, 0, 2],
                [1, 13, 1, 14, 0, 3],
                [1, 18, 1, 28, 0, 3],
                [2, 4, 3, 2, 0, 0],
            ] },
            { "filename": "x/b/g.rs", "branches": [[1, 1, 1, 2, 0, 0]] },
        ] }] });
        let read = |_: &str| Ok("if a < b && c && planted(X) {}\nif d(\n) {}".to_owned());
        assert_eq!(
            report(&export.to_string(), &["a/"], &read).unwrap(),
            "a/f.rs:1:13: never true: c\na/f.rs:2:4: never reached: d(\n\n2 of 3 conditions never went both ways\n"
        );
        assert!(report(&export.to_string(), &["b/"], &read).is_err());
    }
}
