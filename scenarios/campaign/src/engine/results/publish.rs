//! Prints the results of a campaign, and writes its page.

use super::mutants;
use super::{Analysis, FixRuns, Results, Summary};
use crate::engine::{Format, Output};
use crate::plan::Identity;
use crate::plan::mutants::Selection;
use crate::record::{Done, Ending};
use checker::{Requirement, RequirementKind, Requirements};
use reports::text::{counted, list};
use reports::{CampaignReport, RunReport, experiments};
use reports_tools::campaign;
use reports_tools::verify::Verification;
use scenarios_program::{Error, Result, secrets};
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

impl Results {
    /// Prints `report`, and saves it as `page`. Returns the requirements of the verdict, and adds to `errors`.
    pub(crate) fn publish(
        &self,
        report: CampaignReport,
        page: Option<&Path>,
        output: Output,
        errors: &mut Vec<Error>,
    ) -> Requirements {
        let (printed, html, requirements) = match &self.analysis {
            Analysis::Fixes(runs) => return self.print_fixes(runs, &report, output),
            Analysis::Mutants(selection, results) => return self.print_mutants(selection, results, &report, output),
            Analysis::Verification(parts) => {
                let verification = parts.verdict(&self.plan, &self.summary, report);
                let printed = self.print_verification(&verification, output);
                (printed, page.map(|_| verification.page()), verification.campaign.requirements())
            }
            Analysis::SummaryOnly => {
                let html = page.map(|_| campaign::campaign_page(&title(&self.plan), &report));
                (self.print(&report, output.format), html, report.requirements())
            }
        };

        errors.extend(printed.err());
        errors.extend(page.zip(html).and_then(|(path, html)| save_page(path, &html, output).err()));
        requirements
    }

    fn print(&self, report: &CampaignReport, format: Format) -> Result<()> {
        match format {
            Format::Json => {
                let mut json = self.json();
                report.add_verdict_to(&mut json);
                outln!("{json:#}");
            }
            Format::Text => out!("{}", campaign::text(report)),
            Format::Junit | Format::Github => return print_for_ci(report, format),
        }
        Ok(())
    }

    fn print_verification(&self, verification: &Verification, output: Output) -> Result<()> {
        match output.format {
            Format::Json => {
                // The scenarios do not take turns, so only their names show what has run.
                let has_no_run = |name: &&String| {
                    *name != crate::swarm::NAME && !verification.campaign.scenarios.contains_key(*name)
                };
                let mut json = self.json();
                json["scenarios_without_run"] =
                    Value::from_iter(self.plan.scenarios.iter().filter(has_no_run).cloned());
                outln!("{:#}", verification.json(&json));
            }
            Format::Junit | Format::Github => {
                let mut report = verification.campaign.clone();
                report.remarks.extend(verification.changes.as_ref().map(|changes| changes.sentence("The runs")));
                return print_for_ci(&report, output.format);
            }
            Format::Text if output.quiet => outln!("{}", verification.headline()),
            Format::Text => out!("{}", verification.text()),
        }
        Ok(())
    }

    /// A test of fixes expects failing runs, so it needs only that all its runs took place.
    fn print_fixes(&self, fix_runs: &FixRuns, report: &CampaignReport, output: Output) -> Requirements {
        let runs = self.summary.runs();
        let (shard, of) = self.plan.shard;
        let mut requirements = gaps_in_runs(report);

        if !requirements.is_empty() {
            requirements.gaps().iter().for_each(|gap| eprintln!("{gap}"));
        } else if of > 1 && !output.quiet {
            eprintln!("Shard {shard} of {of} has {}. `trial merge` compares the fixes.", counted(runs, "run"));
        } else if of == 1 && !self.is_interrupted {
            let (before, tested) = fix_runs.experiments();
            match output.format {
                Format::Json => outln!("{:#}", experiments::json(&before, &tested)),
                _ => outln!("{}", experiments::text(&before, &tested)),
            }
        }
        requirements.add(RequirementKind::Runs.held("runs", runs));
        requirements
    }

    /// Mutation testing gives no verdict, so only a merge with missing or unfinished shards is inconclusive.
    fn print_mutants(
        &self,
        selection: &Selection,
        results: &mutants::Results,
        campaign: &CampaignReport,
        output: Output,
    ) -> Requirements {
        let mut requirements = gaps_in_runs(campaign);
        requirements.add(RequirementKind::Runs.held("runs", self.summary.runs()));
        if self.is_interrupted {
            eprintln!("note: {} has the finished runs, and the same command continues", self.out.display());
            return requirements;
        }

        let report = mutants::Report::new(selection, self.plan.campaign, results);
        if let Some(mutant) = &selection.only
            && report.has_no_mutant()
        {
            eprintln!("note: no passing scenario reaches {}", mutant.name);
        }
        let lists_rejected = output.verbose || selection.only.is_some();
        let lists_untested = output.verbose || selection.sample.is_some();
        match output.format {
            Format::Json => outln!("{:#}", report.json()),
            Format::Text | Format::Junit | Format::Github if output.quiet => out!("{}", report.summary()),
            Format::Text | Format::Junit | Format::Github => out!("{}", report.text(lists_rejected, lists_untested)),
        }

        requirements.gaps().iter().for_each(|gap| eprintln!("{gap}"));
        if self.plan.shard.1 > 1 && !output.quiet {
            eprintln!("`trial merge` lists the results of all shards.");
        }
        requirements
    }
}

/// Why the runs of a campaign are incomplete, or do not belong together. Its failures are left out.
fn gaps_in_runs(report: &CampaignReport) -> Requirements {
    // A scenario without a run only repeats that runs or shards are missing.
    let is_gap = |listed: &Requirement| {
        listed.kind == RequirementKind::Runs && listed.gap().is_some() && listed.name != "scenarios"
    };
    report.requirements().into_iter().filter(is_gap).collect()
}

/// Prints a single run for a CI server, as a campaign of that run. `folder` has its files.
///
/// # Errors
/// The summary of a GitHub job cannot be written.
pub fn publish_run(report: &RunReport, folder: Option<&Path>, took: Duration, format: Format) -> Result<()> {
    let done = Done {
        k: 0,
        scenario: report.scenario.clone(),
        seed: report.seed,
        ending: Ending::Judged(Box::new(report.clone())),
        compared: None,
        command: report.reproduce.clone(),
        took,
    };
    let mut summary = Summary::default();
    summary.take(&done);
    let folders = folder.map(|folder| (done.signature(), folder.display().to_string())).into_iter().collect();
    let mut campaign = summary.report(&folders, false);
    // No other run can make up for a nemesis that has not fired.
    campaign.require(report.requirements().into_iter().filter(|listed| listed.kind == RequirementKind::Nemesis));
    print_for_ci(&campaign, format)
}

fn print_for_ci(report: &CampaignReport, format: Format) -> Result<()> {
    if format == Format::Junit {
        out!("{}", campaign::junit(report));
        return Ok(());
    }
    // `out!` would escape these commands.
    scenarios_program::output::to_stdout(secrets::known().hide(&campaign::github_annotations(report)).as_bytes());

    // Outside GitHub Actions, the summary of the job goes to stdout.
    let summary = campaign::github_summary(report);
    let Some(file) = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|file| !file.is_empty()) else {
        out!("{summary}");
        return Ok(());
    };
    let opened = std::fs::OpenOptions::new().create(true).append(true).open(&file);
    let written = opened.and_then(|mut opened| opened.write_all(secrets::known().hide(&summary).as_bytes()));
    written.map_err(|error| Error::cannot_write(file, error))
}

/// What a campaign was about, for its page.
fn title(plan: &Identity) -> String {
    let settings: Vec<String> = plan.compared.iter().map(|(setting, _)| setting.clone()).collect();
    match &plan.scenarios[..] {
        [first, ..] if !settings.is_empty() => format!("{first} with {}", list(&settings)),
        few @ ([_] | [_, _] | [_, _, _]) => list(few),
        many => counted(many.len() as u64, "scenario"),
    }
}

fn save_page(path: &Path, html: &str, output: Output) -> Result<()> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let written = created.and_then(|()| std::fs::write(path, &*secrets::known().hide(html)));
    written.map_err(|error| Error::cannot_write(path, error))?;

    match output.format {
        _ if output.quiet => {}
        Format::Text => outln!("Look closer  {}", path.display()),
        // A program reads stdout.
        _ => eprintln!("Look closer  {}", path.display()),
    }
    Ok(())
}
