//! Judges histories that were recorded anywhere: registers, stores of strings, and transactions that append to lists.
//!
//! A history has one of Jepsen's formats ([`readers`]). [`judge`] checks it against a [`Model`] and returns one [`CheckResult`] per
//! check. The parts are public because Kafka's checks use them, too: the search for a linearization ([`linearizability`]) and
//! the search for cycles of transactions ([`cycles`]).

pub mod cycles;
pub mod dependency_graph;
pub mod levels;
pub mod linearizability;
mod list_append;
mod model;
pub mod readers;
mod verdict;

pub use levels::Level;
pub use model::{Conventions, Model, judge, judge_with};
pub use readers::Outcome;
pub use verdict::{AllowedFinding, CheckOutcome, CheckResult, Proof, Subject, Verdict, Violation, verdict};

#[cfg(test)]
mod testing {
    use super::{CheckResult, Level, Model, Verdict, judge, readers, verdict};

    pub(crate) struct Judged {
        pub(crate) verdict: Verdict,
        pub(crate) reasons: Vec<String>,
        pub(crate) checks: Vec<CheckResult>,
    }

    /// Judges a history by the model that its operations suggest, unless `model` names one.
    pub(crate) fn judge_text(text: &str, model: Option<Model>, level: Level) -> Result<Judged, String> {
        let form = readers::Form::of(text)?.expect("a history");
        let operations = readers::read_operations(text, form)?;
        let model = model.or_else(|| operations.iter().find_map(|operation| Model::of(&operation, &operations)));
        let checks = judge(&operations, model.expect("operations of some model"), level, 100_000_000)?;
        let (verdict, reasons) = verdict(&checks);
        Ok(Judged { verdict, reasons, checks })
    }
}
