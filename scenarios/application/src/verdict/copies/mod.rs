//! What `--copies` expects: each record of one topic must get into another one, with its key.

mod checks;
mod hints;
mod traces;

pub(crate) use checks::{Due, Shortfall};
pub(crate) use traces::committed_records;

/// All output topics as the subject of a sentence: `out (with dead)`.
fn subject(outputs: &[String]) -> String {
    match outputs {
        [first, others @ ..] if !others.is_empty() => format!("{first} (with {})", reports::text::list(others)),
        all => all.concat(),
    }
}
