//! `trial check`.

use super::color;
use super::recorded::RESULTS;
use crate::cli::{CheckArgs, Common, Format};
use checker::{Judged, Model, Options, Verdict, judge_text};
use reports::Checked;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

/// The name of the history in the folder of a run.
pub(super) const HISTORY: &str = "history.jsonl";

pub(super) fn check(args: &CheckArgs, common: &Common) -> ExitCode {
    let options = Options { model: args.model, budget: args.budget, level: args.level };
    let colored = color(common);
    let mut histories = Vec::with_capacity(args.histories.len());
    for path in &args.histories {
        let judged = judge(path, &options);
        let checked = Checked { history: path.display().to_string(), judged };
        if common.format == Format::Text {
            print(&checked, common, colored, histories.is_empty());
        }
        if let Err(error) = &checked.judged {
            eprintln!("trial: {}: {error}", checked.history);
        }
        histories.push(checked);
    }
    if common.format == Format::Json {
        outln!("{:#}", reports::check_json(&histories));
    }
    let codes: Vec<u8> = histories.iter().map(Checked::exit_code).collect();
    let worst =
        [super::INVALID_FILE, super::VIOLATED, super::INCONCLUSIVE].into_iter().find(|code| codes.contains(code));
    worst.map_or(ExitCode::SUCCESS, ExitCode::from)
}

/// Judges a history. For the folder of a run, adds the results that its history cannot repeat.
fn judge(path: &Path, options: &Options) -> Result<Judged, String> {
    let mut judged = judge_text(&read(path)?, options)?;
    let results = path.join(RESULTS);
    if results.exists() && options.model.is_none_or(|model| model == Model::Kafka) {
        let json = std::fs::read_to_string(results).map_err(|error| error.to_string());
        json.and_then(|json| reports::add_recorded_run(&mut judged, &json))
            .map_err(|error| format!("{RESULTS}: {error}; name {HISTORY} to judge only the history"))?;
    }
    Ok(judged)
}

/// Reads a history. `path` is the file, or the folder of a run.
fn read(path: &Path) -> Result<String, String> {
    if path == Path::new("-") {
        return Err("standard input is not supported; name a file".to_owned());
    }
    let path = if path.is_dir() { &path.join(HISTORY) } else { path };
    let bytes = std::fs::read(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound if path.ends_with(HISTORY) => {
            format!("this folder has no {HISTORY}; `trial run SCENARIO --out FOLDER` writes one")
        }
        std::io::ErrorKind::NotFound => "file not found; name a history or the folder of a run".to_owned(),
        _ => error.to_string(),
    })?;
    String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let line = 1 + error.as_bytes()[..at].iter().filter(|byte| **byte == b'\n').count();
        format!("line {line}: byte {at} of the file is not valid UTF-8")
    })
}

fn print(checked: &Checked, common: &Common, colored: bool, is_first: bool) {
    let text = reports::terminal::render_checked(checked, colored, common.verbose);
    let is_plain = checked.judged.as_ref().is_ok_and(|judged| {
        judged.verdict == Verdict::Pass
            && judged.reasons.is_empty()
            && judged.turned_off.is_empty()
            && judged.checks.iter().all(|check| check.allowed.is_empty())
    });
    if common.quiet || (is_plain && !common.verbose) {
        outln!("{}", text.lines().next().unwrap_or_default());
        return;
    }
    if !is_first {
        outln!();
    }
    out!("{text}");
}
