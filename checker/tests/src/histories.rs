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

#[test]
fn a_history_is_decoded_from_marked_text_and_may_have_nul_in_a_string() {
    let text = "{:process 0, :type :invoke, :f :write, :value \"\u{fc}\"}\n";
    let marked = format!("\u{feff}{text}");
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(readers::decode(utf16(&marked)).as_deref(), Ok(text));
    assert_eq!(readers::decode(marked.into()).as_deref(), Ok(text));
    assert!(readers::decode(utf16(text)).is_err_and(|error| error.contains("NUL bytes")));

    let with_nul = text.replace('\u{fc}', "\0");
    assert_eq!(readers::decode(with_nul.clone().into()), Ok(with_nul));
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
