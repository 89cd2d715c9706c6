//! Prints the results of a campaign, and writes its page.

use crate::arguments::{Common, Format};
use reports::{CampaignReport, campaign};
use scenarios_program::secrets;
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub(crate) fn print(report: &CampaignReport, mut json: Value, format: Format) {
    match format {
        Format::Json => {
            report.add_verdict_to(&mut json);
            outln!("{json:#}");
        }
        Format::Text => out!("{}", campaign::text(report)),
        Format::Junit => out!("{}", campaign::junit(report)),
        Format::Github => {
            // `out!` would escape these commands.
            let _ =
                std::io::stdout().write_all(secrets::known().hide(&campaign::github_annotations(report)).as_bytes());
            summarize_job(&campaign::github_summary(report));
        }
    }
}

/// The exit code of a campaign. `ended_early` replaces an inconclusive verdict by its cause, such as a signal.
pub(crate) fn exit_code(report: &CampaignReport, ended_early: Option<u8>) -> ExitCode {
    ExitCode::from(match (report.exit_code(), ended_early) {
        (checker::exit::INCONCLUSIVE, Some(cause)) => cause,
        (code, _) => code,
    })
}

/// The folder for the page and for failed runs. A quiet command without `--out` writes no files.
pub(crate) fn folder<'a>(out: Option<&'a Path>, common: &Common) -> Option<&'a Path> {
    out.or_else(|| (!common.quiet).then(|| Path::new("target/trial")))
}

/// What a campaign was about, for its page.
pub(crate) fn title(plan: &scenarios_campaign::engine::Identity) -> String {
    let settings: Vec<String> = plan.compared.iter().map(|(setting, _)| setting.clone()).collect();
    match &plan.scenarios[..] {
        [first, ..] if !settings.is_empty() => format!("{first} with {}", reports::text::list(&settings)),
        few @ ([_] | [_, _] | [_, _, _]) => reports::text::list(few),
        many => reports::text::counted(many.len() as u64, "scenario"),
    }
}

/// Writes a page beside the folders of its runs.
pub(crate) fn save_page(dir: &Path, title: &str, page: &str, common: &Common) {
    let path = dir.join(format!("{}.html", title.replace(' ', "-")));
    match std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&path, &*secrets::known().hide(page))) {
        Ok(()) if common.quiet => {}
        Ok(()) if common.format == Format::Text => outln!("Look closer  {}", path.display()),
        // A program reads stdout.
        Ok(()) => eprintln!("Look closer  {}", path.display()),
        Err(error) => eprintln!("trial: {}: {error}", path.display()),
    }
}

/// Adds the summary to the page of the job. Outside GitHub Actions it goes to stdout.
fn summarize_job(summary: &str) {
    let file = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|file| !file.is_empty());
    let Some(file) = file else {
        out!("{summary}");
        return;
    };
    let opened = std::fs::OpenOptions::new().create(true).append(true).open(&file);
    if let Err(error) = opened.and_then(|mut opened| opened.write_all(secrets::known().hide(summary).as_bytes())) {
        eprintln!("trial: {}: {error}", file.to_string_lossy());
    }
}
