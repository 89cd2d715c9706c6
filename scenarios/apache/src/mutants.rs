//! The mutants of an installation. Mutants.java describes how the agent switches between them.

use super::Apache;
use super::agent::lines_of;
use broker_types::lean::LeanMap;
use scenarios_agent::Java;
use scenarios_file::{Installation, NO_MUTANT};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// How many other mutants a refusal offers.
const NEAREST: usize = 3;

/// A version of Kafka in which one side of a condition, or one call, is removed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Mutant {
    /// The file, the line, the number of the condition or the call in that line, and `jumps`, `stays` or `skipped`.
    pub name: String,
    pub file: String,
    pub line: u32,
    /// The agent's number for what is removed.
    pub side: u32,
    /// The side that the condition always takes. `None` for a call.
    pub other_side: Option<u32>,
    /// What holds on the removed side, or the name of the call.
    pub removed: String,
}

/// Switch.java describes these lines.
fn parse(lines: &[String]) -> Vec<Mutant> {
    let mut all = Vec::new();
    let mut counts = LeanMap::<_, u32>::new();
    for row in lines {
        let parts: Vec<&str> = row.split('\t').collect();
        let [id, file, line, sides @ ..] = &parts[..] else { continue };
        let Some((id, line)) = id.parse::<u32>().ok().zip(line.parse::<u32>().ok()) else { continue };

        let is_call = sides.len() == 1;
        let number = counts.entry((*file, line, is_call)).or_default();
        *number += 1;
        // A condition that never stays always jumps.
        let words = if is_call { &["skipped"][..] } else { &["jumps", "stays"] };
        for ((outcome, word), removed) in (0..).zip(words).zip(sides) {
            let side = 2 * id + outcome;
            all.push(Mutant {
                name: format!("{file}:{line}:{number}:{word}"),
                file: (*file).to_owned(),
                line,
                side,
                other_side: (!is_call).then_some(side ^ 1),
                removed: (*removed).to_owned(),
            });
        }
    }

    // The ids are checksums. Two switches with the same id could only be changed together.
    let mut uses = LeanMap::<u32, u32>::new();
    all.iter().for_each(|mutant| *uses.entry(mutant.side).or_default() += 1);
    all.retain(|mutant| uses[&(mutant.side & !1)] == 1);
    all.sort_by_key(|mutant| (mutant.file.clone(), mutant.line));
    all
}

impl Mutant {
    /// # Errors
    /// No mutant has this name.
    pub fn find<'a>(name: &str, all: &'a [Mutant]) -> Result<&'a Mutant, String> {
        all.iter().find(|mutant| mutant.name == name).ok_or_else(|| {
            let mut parts = name.split(':');
            let file = parts.next().unwrap_or_default();
            let line = parts.next().and_then(|line| line.parse().ok()).unwrap_or(0);

            let mut near: Vec<&Mutant> = all.iter().filter(|mutant| mutant.file == file).collect();
            near.sort_by_key(|mutant| mutant.line.abs_diff(line));
            let near: Vec<&str> = near.iter().take(NEAREST).map(|mutant| mutant.name.as_str()).collect();
            match near.is_empty() {
                true => format!("there is no mutant `{name}`; `trial mutants` lists the files that have mutants"),
                false => format!("there is no mutant `{name}`; try {}", near.join(", ")),
            }
        })
    }
}

impl Apache {
    /// All mutants, by file and line.
    ///
    /// # Errors
    /// The agent is missing, or cannot read the jars.
    pub fn mutants(&self) -> Result<Vec<Mutant>, String> {
        let agent = self.agent.as_ref().ok_or("mutants need the Java agent")?;
        let code = [&*agent.jar, &self.class_path, &self.jars];
        Ok(parse(&lines_of(&Java::find()?, code, &["kafkatrial.agent.Switch", &self.class_path], "switches")?))
    }

    /// Returns this Kafka with another mutant. Both share one installation and one warm image.
    pub fn with_mutant(&self, mutant: &Mutant) -> Self {
        let mut kafka = Installation { removed_side: Some(mutant.side), ..Installation::clone(self) };
        kafka.tuning.mutant = Some(mutant.name.clone());
        Apache(Arc::new(kafka))
    }

    /// Looks up the mutant of `--mutant`.
    pub(super) fn with_named_mutant(self) -> Result<Self, String> {
        let Some(name) = &self.tuning.mutant else { return Ok(self) };
        let all = self.mutants()?;
        if name == NO_MUTANT { Ok(self) } else { Ok(self.with_mutant(Mutant::find(name, &all)?)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutants() -> Vec<Mutant> {
        let lines = ["7\tA.java\t9\tx is true\tx is false", "8\tA.java\t9\tflush()", "9\tA.java\t9\ty\tz"];
        let colliding = ["5\tA.java\t2\ta\tb", "5\tB.java\t2\tclose()"];
        parse(&lines.iter().chain(&colliding).map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn conditions_and_calls_are_numbered_within_their_line_and_colliding_ids_are_left_out() {
        let names = ["1:jumps", "1:stays", "1:skipped", "2:jumps", "2:stays"].map(|end| format!("A.java:9:{end}"));
        assert!(mutants().iter().map(|mutant| &mutant.name).eq(&names));

        let always_jumps = &mutants()[0];
        assert_eq!((always_jumps.side, always_jumps.other_side, &*always_jumps.removed), (14, Some(15), "x is true"));
    }

    #[test]
    fn an_unknown_mutant_gets_the_nearest_ones() {
        assert!(Mutant::find("A.java:8:1:jumps", &mutants()).unwrap_err().contains("try A.java:9:1:jumps"));
        assert!(Mutant::find("", &mutants()).unwrap_err().contains("`trial mutants` lists"));
    }
}
