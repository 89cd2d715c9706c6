//! What the playground takes from the pages of runs.

use crate::analysis::impact::Entry;
use crate::analysis::states::micros;
use crate::analysis::timeline::faults;
use crate::model;
use crate::model::RunRecord;
use crate::render::html;
use crate::render::html::{gzip, scripts};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

/// The player and the views, and then the files in `own`.
pub fn script(own: &[&str]) -> String {
    format!("'use strict';\n{}", scripts::with_pictures(&[&[scripts::EVENTS], own].concat()).into_string())
}

/// Fills the template of the page.
pub fn index(template: &'static str, engine: &str, lessons: &str) -> String {
    html::fill(template, &[("engine", &engine), ("lessons", &lessons)])
}

pub fn style() -> String {
    scripts::style().into_string()
}

/// What a step did. Times are microseconds.
pub struct Fired {
    pub at: u64,
    /// When it began to act, and when it ended. `None` if it had no effect.
    pub span: Option<(u64, Option<u64>)>,
    pub text: String,
}

/// `None` if the step with this index never fired.
pub fn step(run: &RunRecord, index: usize) -> Option<Fired> {
    let own: Vec<_> = run.faults.iter().filter(|fault| fault.step == Some(index)).cloned().collect();
    let fault = &model::merged(&own).into_iter().next()?;
    let span = fault.has_effect().then(|| (micros(fault.onset()), fault.to.map(micros)));
    Some(Fired { at: micros(fault.from), span, text: faults::phrase(fault, run) })
}

/// The sentence of a harm, followed by its causes.
pub fn with_causes(entry: &Entry) -> String {
    format!("{} {}", entry.sentence, entry.causes_text()).trim_end().to_owned()
}

/// The end of an address that opens this run.
pub fn fragment(scenario: &str, seed: u64) -> std::io::Result<String> {
    Ok(format!("#seed={seed:016x}&scenario={}", BASE64_URL_SAFE_NO_PAD.encode(gzip(scenario.as_bytes())?)))
}
