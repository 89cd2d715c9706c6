//! Which of the methods that a patch or a version has changed were executed.

use crate::text::counted;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A report names at most this many.
const LISTED: usize = 10;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Changes {
    /// Each with its package and the types of its arguments.
    pub methods: Vec<String>,
    /// Indexes of `methods`.
    pub executed: BTreeSet<usize>,
}

/// `Partition.truncateTo(long, Option)`
fn without_packages(method: &str) -> String {
    let (name, arguments) = method.split_once('(').unwrap_or((method, ")"));
    let start = name.rmatch_indices('.').nth(1).map_or(0, |(at, _)| at + 1);
    let arguments: Vec<&str> = arguments.split(", ").filter_map(|one| one.rsplit('.').next()).collect();
    format!("{}({}", &name[start..], arguments.join(", "))
}

impl Changes {
    fn not_executed(&self) -> Vec<&String> {
        self.methods
            .iter()
            .enumerate()
            .filter(|(index, _)| !self.executed.contains(index))
            .map(|(_, name)| name)
            .collect()
    }

    /// `subject` is "This run" or "The runs".
    #[must_use]
    pub fn sentence(&self, subject: &str) -> String {
        let (open, all) = (self.not_executed(), self.methods.len());
        let executed = format!("{subject} executed {} of {}.", all - open.len(), counted(all as u64, "changed method"));
        let names = open.iter().take(LISTED).map(|name| without_packages(name)).collect::<Vec<_>>().join(", ");
        match open.len() {
            _ if all == 0 => "No method of Apache Kafka has new code.".to_owned(),
            0 => executed,
            1..=LISTED => format!("{executed} Not executed: {names}."),
            count => format!("{executed} Not executed: {names}, and {} more that the JSON lists.", count - LISTED),
        }
    }

    #[must_use]
    pub fn json(&self) -> Value {
        json!({ "count": self.methods.len(), "not_executed": self.not_executed() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_methods_that_never_ran_are_named() {
        let changes = Changes {
            methods: ["k.A.one()", "k.log.B.two(long, scala.Option)"].map(str::to_owned).into(),
            executed: [0].into(),
        };
        assert_eq!(
            changes.sentence("The runs"),
            "The runs executed 1 of 2 changed methods. Not executed: B.two(long, Option)."
        );
    }
}
