//! Tests of `checker-histories`.

mod cycles;
mod edn;
mod linearizability;
mod list_append;
mod operations;

use checker_histories::{CheckResult, Conventions, Level, Model, Verdict, check_history, readers, verdict};

struct Judged {
    verdict: Verdict,
    reasons: Vec<String>,
    checks: Vec<CheckResult>,
}

/// Judges a history by the model that its operations suggest, unless `model` names one.
fn check_recorded_history(text: &str, model: Option<Model>, level: Level) -> Result<Judged, String> {
    let form = readers::Form::of(text)?.expect("a history");
    let operations = readers::read_operations(text, form)?;
    let model = model.or_else(|| operations.iter().find_map(|operation| Model::of(&operation, &operations)));
    let model = model.expect("operations of some model");
    let checks = check_history(&operations, model, level, 100_000_000, &Conventions::default())?;
    let (verdict, reasons) = verdict(&checks);
    Ok(Judged { verdict, reasons, checks })
}
