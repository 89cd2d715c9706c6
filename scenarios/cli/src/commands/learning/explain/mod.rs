//! `trial explain`: what a check guarantees, the life of one record in a run, or the causes of its waits.

mod terms;

use crate::arguments::{Common, Format, RetypedArgs, TimelineLimit};
use crate::commands::campaigns::test_fixes::{TestFixesArgs, test_fixes};
use crate::error::Outcome;
use crate::inputs::run_folder::{Recorded, folder_of};
use crate::inputs::stored_report;
use broker_types::Mark;
use checker::{CheckInfo, Evidence, Subject};
use clap::Args;
use reports::Step;
use reports::impact::{Entry, Kind, Why};
use reports::text::{moment, wrapped};
use scenarios_program::shell::{program, quote_path};
use scenarios_program::{Error, Result};
use scenarios_runner::planted_bugs::PLANTED_BUGS;
use serde_json::{Value, json};
use std::path::Path;

#[derive(Args, Debug, Clone)]
pub(crate) struct ExplainArgs {
    /// A term, command, check, coverage point, fault, loss reason, setting or error code, or the folder of a run.
    #[arg(value_name = "WORD|RUN", required_unless_present = "command", default_value = "", hide_default_value = true)]
    what: String,
    /// The record to trace, as a partition and an offset: `orders-0@199`. By default, explains the run's unmet
    /// requirements or its first lost record.
    record: Option<String>,
    #[command(flatten)]
    limit: TimelineLimit,
    #[command(flatten)]
    fixes: TestFixesArgs,
}

pub(crate) fn explain(mut args: ExplainArgs, common: &Common) -> Result<Outcome> {
    if args.fixes.cures {
        return test_fixes(&folder_of(args.what.as_ref()), &args.fixes, common).map(Outcome::Verdict);
    }
    let RetypedArgs { programs, command, input, .. } = &args.fixes.retyped;
    if programs.file().is_some() || programs.check.line.is_some() || input.is_some() {
        return Err(Error::usage("only `explain --cures` takes --input, --system, --compose and --check"));
    }

    // Without `--cures`, the words after `--` are the ordinary arguments. A topic's name can begin with a dash.
    if !command.is_empty() {
        let before = Some(args.what.clone()).filter(|what| !what.is_empty()).into_iter().chain(args.record.clone());
        let words: Vec<String> = before.chain(command.iter().map(|word| word.to_string_lossy().into())).collect();
        if words.len() > 2 {
            return Err(Error::usage("only `explain --cures` takes a command"));
        }
        (args.what, args.record) = (words[0].clone(), words.get(1).cloned());
    }
    word_or_run(&args, common).map(|()| Outcome::Done)
}

fn word_or_run(args: &ExplainArgs, common: &Common) -> Result<()> {
    let folder = &folder_of(Path::new(&args.what));
    // A source folder such as `broker` must not hide the term.
    if folder.is_dir() && (terms::meanings(&args.what).is_empty() || folder.join("scenario.toml").exists()) {
        return record(folder, args, common);
    }
    let meanings = terms::meanings(&args.what);
    let has_own_page = CheckInfo::find(&args.what).is_some() || Mark::ALL.iter().any(|mark| mark.name() == args.what);
    if !has_own_page && !meanings.is_empty() && args.record.is_none() {
        if common.format == Format::Json {
            let all =
                meanings.iter().map(|(word, kind, meaning)| json!({ "word": word, "kind": kind, "meaning": meaning }));
            outln!("{:#}", json!({ "meanings": all.collect::<Value>() }));
        } else {
            meanings.iter().for_each(|(word, kind, meaning)| outln!("{word} ({kind})\n{}", wrapped(meaning, 2)));
        }
        return Ok(());
    }
    if let Some(mark) = Mark::ALL.iter().find(|mark| mark.name() == args.what) {
        match common.format {
            Format::Json => {
                outln!("{:#}", json!({ "mark": mark.name(), "meaning": mark.meaning(), "advice": mark.advice() }));
            }
            _ => crate::commands::runs::unmet_requirements::explain_mark(*mark),
        }
        return Ok(());
    }
    let Some(info) = CheckInfo::find(&args.what) else {
        let near = terms::suggestions(&args.what);
        let advice = match near.is_empty() {
            true => {
                "docs/GLOSSARY.md lists the terms and docs/INVARIANTS.md the checks; `trial run NAME` prints its folder"
                    .to_owned()
            }
            false => format!("did you mean {}?", near.join(", ")),
        };
        let why = "is neither a check, a coverage point, a term nor the folder of a run";
        return Err(Error::NothingSelected(format!("`{}` {why}\n{advice}", args.what)));
    };
    if args.record.is_some() {
        return Err(Error::Usage(format!(
            "{} is a check; records are explained for a run: `trial explain target/trial/... orders-0@199`",
            info.id
        )));
    }
    check(info, common);
    Ok(())
}

fn check(info: &CheckInfo, common: &Common) {
    let example = checker::example(info.id);
    let bugs = || PLANTED_BUGS.iter().filter(|planted| planted.check == info.id);
    if common.format == Format::Json {
        let example = example.map(|example| json!({ "what": example.what, "evidence": example.evidence }));
        let bugs: Value = bugs().map(|planted| planted.bug.id()).collect();
        outln!(
            "{:#}",
            json!({
                "check": info.id,
                "guarantee": info.guarantee,
                "failure": info.failure,
                "source": info.source,
                "example": example,
                "planted_bugs": bugs,
            })
        );
        return;
    }
    outln!("{}", info.id);
    outln!("{}", wrapped(info.guarantee, 2));
    outln!();
    outln!("If it fails   {}.", info.failure);
    outln!("Guaranteed by {}", info.source);
    outln!(
        "Checked with  {}",
        match info.evidence {
            Evidence::BlackBox => "what clients sent and got; `trial check` applies it to the history of any cluster",
            Evidence::WhiteBox => "what brokers and controllers report about themselves during the run",
            Evidence::End => "the state of the cluster and its disks after all faults have ended",
        }
    );
    if let Some(example) = example {
        outln!("\nAn example: {}.", example.what);
        example.evidence.iter().for_each(|line| outln!("{}", wrapped(line, 4)));
    }
    if let Some(planted) = bugs().find(|planted| planted.has_scenario()) {
        outln!("\nSee it fail: `cargo museum run {}` plants a bug: {}.", planted.bug.id(), planted.title);
    }
}

/// Prints the life of a record and the causes of waits, or why the run proved nothing.
fn record(folder: &Path, args: &ExplainArgs, common: &Common) -> Result<()> {
    let record = args.record.as_deref();
    let report = stored_report::load(folder, args.limit)?;
    if record.is_none() {
        let recorded = Recorded::load(folder)?;
        let missing =
            crate::commands::runs::unmet_requirements::unproven(recorded.scenario(), recorded.text(), &report);
        if !missing.is_empty() {
            match common.format {
                Format::Json => outln!(
                    "{:#}",
                    json!({ "unproven": crate::commands::runs::unmet_requirements::json(&recorded, &missing) })
                ),
                _ => crate::commands::runs::unmet_requirements::print(&recorded, &missing),
            }
            return Ok(());
        }
    }
    let account = report.impact();
    let harmed = account.entries.iter().find_map(|entry| entry.record.as_ref()).filter(|_| report.reasons.is_empty());
    let first = reports::first_record(&report).or(harmed).map(ToString::to_string);
    let waits: Vec<&Entry> = account.entries.iter().filter(|entry| record.is_none() && entry.why.is_some()).collect();
    if record.is_none() && first.is_none() && (!report.reasons.is_empty() || account.worst(Kind::Lost).is_some()) {
        // The result is not about a record, so the report has all that is known.
        crate::commands::runs::run::print(&report, common);
        print_waits(&waits, common);
        return Ok(());
    }
    if first.is_none() && !waits.is_empty() {
        match common.format {
            Format::Json => outln!("{:#}", json!({ "waits": waits })),
            _ => outln!("{} · seed {}", report.scenario, reports::text::seed(report.seed)),
        }
        print_waits(&waits, common);
        return Ok(());
    }
    let Some(name) = record.map(str::to_owned).or(first) else {
        return Err(Error::Usage(format!(
            "name a record of this run: `{} explain {} orders-0@199`",
            program(),
            quote_path(folder)
        )));
    };
    let steps = subject(&name).and_then(|subject| reports::life_in(&report, &subject));
    let Some(steps) = steps else {
        return Err(Error::NothingSelected(format!(
            "`{name}` is not a record of this run; expected a partition and an offset, such as orders-0@199"
        )));
    };
    if common.format == Format::Json {
        let steps: Value = steps.iter().map(step_json).collect();
        outln!("{:#}", json!({ "record": name, "steps": steps }));
        return Ok(());
    }
    outln!("{name} in {} · seed {}", report.scenario, reports::text::seed(report.seed));
    steps.iter().for_each(|step| outln!("{:>11}  {}", moment(step.at), step.text));
    if steps.is_empty() {
        outln!("  no broker ever wrote a record at this offset");
    }
    print_waits(&waits, common);
    Ok(())
}

/// Prints the whole chain of each wait. A line is a cause of the last one above it that is less indented.
fn print_waits(waits: &[&Entry], common: &Common) {
    if common.format == Format::Json {
        return;
    }
    for entry in waits {
        outln!("\n{}", wrapped(&entry.sentence, 0));
        for (depth, link) in entry.why.iter().flat_map(Why::outline).skip(1) {
            outln!("{}", wrapped(&format!("- {}", link.sentence()), 2 * depth));
        }
    }
}

fn step_json(step: &Step) -> Value {
    json!({ "at_ms": u64::try_from(step.at.as_millis()).unwrap_or(u64::MAX), "text": step.text })
}

/// `orders-0@199`.
fn subject(name: &str) -> Option<Subject> {
    let (log, offset) = name.rsplit_once('@')?;
    let offset = offset.parse().ok().filter(|offset| *offset >= 0)?;
    Some(Subject { log: log.to_owned(), offset: Some(offset) })
}
