//! `trial check`.

mod input;

use crate::arguments::{CheckArgs, Common, Format};
use crate::commands::color;
use crate::inputs::run_folder::{PAGE, RESULTS, folder_of};
use checker::{CheckedHistory, Conventions, Model, Options, Requirements, Verdict, check_recorded_history};
use reports::Checked;
use scenarios_file::Bytes;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub(crate) use scenarios_spec::folder::HISTORY;

pub(crate) fn check(args: &CheckArgs, common: &Common) -> ExitCode {
    let conventions = Conventions { independent: args.independent, initial: args.initial.clone() };
    let options = Options { model: args.model, budget: args.budget, level: args.level, conventions };
    let colored = color(common);
    let mut histories = Vec::with_capacity(args.histories.len());
    for path in &args.histories {
        // Any other file may be a history.
        let folder = if path.ends_with(PAGE) { &folder_of(path) } else { path };
        let judged = judge(folder, &options, args.max_size);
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
    if histories.iter().any(|checked| checked.judged.is_err()) {
        return ExitCode::from(crate::commands::INVALID_FILE);
    }
    let judged = histories.into_iter().filter_map(|checked| checked.judged.ok());
    ExitCode::from(judged.flat_map(|judged| judged.requirements).collect::<Requirements>().exit_code())
}

/// Judges a history. For the folder of a run, adds the results that its history cannot repeat.
fn judge(path: &Path, options: &Options, limit: Bytes) -> Result<CheckedHistory, String> {
    let mut judged = check_recorded_history(&input::history(path, limit)?, options)?;
    let results = path.join(RESULTS);
    if results.exists() && options.model.is_none_or(|model| model == Model::Kafka) {
        let json = input::text(&results, limit);
        json.and_then(|json| reports::add_recorded_run(&mut judged, &json))
            .map_err(|error| format!("{RESULTS}: {error}; name {HISTORY} to check only the history"))?;
    }
    Ok(judged)
}

fn print(checked: &Checked, common: &Common, colored: bool, is_first: bool) {
    let text = reports::terminal::render_checked(checked, colored, common.verbose);
    let is_plain = checked.judged.as_ref().is_ok_and(|judged| {
        judged.verdict == Verdict::Pass
            && judged.reasons.is_empty()
            && judged.turned_off.is_empty()
            && judged.checks.iter().all(|check| check.allowed.is_empty() && check.not_judged.is_empty())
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
