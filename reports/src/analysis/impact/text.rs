//! The impact of a run as sentences and as a table.

use super::{Entry, Impact, Kind};
use crate::text::{columns, counted, wrapped};
use std::fmt::Write;

/// The most sentences about records or errors of one kind. Of each kind of time, only the longest gets one.
const SENTENCES: usize = 3;
const ROWS: usize = 12;

/// An entry in words.
pub struct Line<'a> {
    pub entry: &'a Entry,
    /// The causes of the entry and their fixes; can be empty.
    pub(crate) why: String,
}

impl Entry {
    pub(crate) fn causes_text(&self) -> String {
        let causes = self.causes.iter().map(|cause| match cause.amount < self.amount {
            true if self.kind.is_time() => format!("For {}: {}", self.kind.show(cause.amount), cause.sentence),
            true => format!("For {} of them: {}", self.kind.show(cause.amount), cause.sentence),
            false => cause.sentence.clone(),
        });
        causes.collect::<Vec<_>>().join(" ")
    }

    /// The causes of the entry and their fixes. Leaves out the fixes in `said`, and adds the others.
    fn explanation<'a>(&'a self, said: &mut Vec<&'a str>) -> String {
        let mut text = self.causes_text();
        let before = said.len();
        for fix in self.causes.iter().filter_map(|cause| cause.fix.as_deref()) {
            said.extend(Some(fix).filter(|fix| !said.contains(fix)));
        }
        if said.len() > before {
            let _ = write!(
                text,
                " To {} it: {}.",
                if self.kind.is_time() { "shorten" } else { "prevent" },
                said[before..].join("; ")
            );
        }
        text
    }

    /// The sentence with its causes and fixes.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{} {}", self.sentence, self.explanation(&mut Vec::new())).trim_end().to_owned()
    }
}

impl Impact {
    /// The entries that the first screen can have, or all.
    fn shown(&self, verbose: bool) -> Vec<&Entry> {
        let ordinary =
            self.ordinary.iter().filter(|entry| verbose && matches!(entry.kind, Kind::Lag | Kind::WorstLatency));
        self.entries.iter().filter(|entry| verbose || !entry.is_implied).chain(ordinary).collect()
    }

    pub fn lines(&self, verbose: bool) -> Vec<Line<'_>> {
        let (mut lines, mut said) = (Vec::new(), Vec::new());
        for same in self.shown(verbose).chunk_by(|a, b| a.kind == b.kind) {
            let most = if verbose {
                same.len()
            } else if same[0].kind.is_time() {
                1
            } else {
                SENTENCES
            };
            lines.extend(same.iter().take(most).map(|entry| Line { entry, why: entry.explanation(&mut said) }));
        }
        lines
    }

    /// Whether its sentences have Kafka's rule of this name.
    pub(crate) fn explains(&self, reason: &str) -> bool {
        self.lines(false)
            .iter()
            .flat_map(|line| &line.entry.causes)
            .any(|cause| cause.reason.as_deref() == Some(reason))
    }

    /// All entries, for a terminal. `paint` gets each sentence about records.
    pub(crate) fn render(&self, paint: &dyn Fn(&str) -> String) -> String {
        let mut text = String::new();
        for Line { entry, why } in &self.lines(true) {
            let sentence = wrapped(&entry.sentence, 2);
            let _ = writeln!(text, "{}", if entry.kind <= Kind::FullDisks { paint(&sentence) } else { sentence });
            text.extend((!why.is_empty()).then(|| wrapped(why, 4) + "\n"));
        }
        text + &columns(&table(self, true), 2)
    }
}

/// The heads, and one row for each topic that suffered, the worst first. Empty unless there are several, and sentences leave some out.
pub(crate) fn table(impact: &Impact, verbose: bool) -> Vec<Vec<String>> {
    let (mut topics, mut kinds) = (Vec::new(), Vec::new());
    let mut seen = std::collections::BTreeSet::new();
    for (topic, kind) in impact
        .entries
        .iter()
        .filter(|entry| verbose || !entry.is_implied)
        .filter_map(|entry| Some((entry.topic.as_ref()?, entry.kind)))
    {
        topics.extend(seen.insert(topic).then_some(topic));
        kinds.push(kind);
    }
    if topics.len() < 2 || !verbose && impact.lines(false).len() == impact.shown(false).len() {
        return Vec::new();
    }
    kinds.splice(..0, Some(Kind::Lost).filter(|lost| !impact.unmeasured.contains(lost)));
    kinds.dedup();
    let more = topics.split_off(if verbose { topics.len() } else { topics.len().min(ROWS) }).len();
    let mut rows =
        vec![["topic"].into_iter().chain(kinds.iter().map(|kind| kind.label())).map(str::to_owned).collect()];
    for topic in topics {
        let cells = kinds.iter().map(|kind| {
            let mut own = impact.of(*kind).filter(|entry| entry.topic.as_ref() == Some(topic)).peekable();
            let partitions = own.peek().map(|worst| worst.partitions).filter(|count| kind.is_time() && *count > 1);
            let amount = kind.show(own.fold(0, |total, entry| kind.join(total, entry.amount)));
            partitions.map_or(amount.clone(), |count| format!("up to {amount} in {count} partitions"))
        });
        rows.push([topic.clone()].into_iter().chain(cells).collect());
    }
    rows.extend((more > 0).then(|| vec![counted(more as u64, "more topic")]));
    rows
}
