//! The commands of `trial`.

pub(crate) mod campaigns;
mod learning;
pub(crate) mod runs;
mod tools;

use crate::arguments::{Cli, Command, Common, ExportArgs, Format, Progress, ReportArgs, When};
use crate::inputs::run_folder::folder_of;
use clap::{CommandFactory, FromArgMatches};
use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

// Exit codes; `trial --help` explains them.
pub(crate) const USAGE: u8 = 2;
pub(crate) use checker::exit::{INCONCLUSIVE, NOT_DETERMINISTIC, NOTHING_SELECTED, VIOLATED};
pub(crate) const STALE: u8 = 13;
pub(crate) const INVALID_FILE: u8 = 14;
pub(crate) const TRY_AGAIN: u8 = 75;

/// Parses a command line, together with the flags in the file of its `--system`.
///
/// # Errors
/// The exit code, after a mistake, the help or the version was printed.
#[doc(hidden)]
pub fn parse(mut words: Vec<OsString>, version: &'static str) -> Result<Cli, ExitCode> {
    let added = crate::arguments::file_flags::insert(&mut words).map_err(|why| {
        eprintln!("trial: {}", broker_types::OneLine(&why));
        ExitCode::from(INVALID_FILE)
    })?;
    if let Some(cli) = Cli::parse_if_valid(words.iter().cloned()) {
        return Ok(cli);
    }

    let matches = Cli::command().version(version).try_get_matches_from(words);
    matches.and_then(|matches| Cli::from_arg_matches(&matches)).map_err(|error| {
        let _ = error.print();
        if !error.use_stderr() {
            return ExitCode::SUCCESS;
        }
        if let Some(crate::arguments::file_flags::FileFlags { file, words }) = added {
            eprintln!("note: {}", broker_types::OneLine(&format!("{file} adds {}", words.join(" "))));
        }
        ExitCode::from(USAGE)
    })
}

#[must_use]
pub fn main(cli: Cli) -> ExitCode {
    let common = cli.common;
    scenarios_program::output::allow_color(color(&common));
    if let Ok(terminal) = rustix::termios::tcgetwinsize(std::io::stdout())
        && terminal.ws_col > 0
        && common.format == Format::Text
    {
        reports::text::fit_terminal(terminal.ws_col.into());
    }
    if matches!(common.format, Format::Junit | Format::Github)
        && !matches!(
            cli.command,
            Command::Explore(_)
                | Command::Merge(_)
                | Command::Hunt(_)
                | Command::Run(_)
                | Command::Serve(_)
                | Command::Verify(_)
        )
    {
        eprintln!(
            "trial: only `run`, `serve`, `explore`, `merge`, `verify` and `hunt` have the formats junit and github; use --format json"
        );
        return ExitCode::from(USAGE);
    }
    match cli.command {
        Command::Run(args) => runs::run::run(&args, &common).unwrap_or_else(|code| code),
        Command::Check(args) => tools::check::check(&args, &common),
        Command::Torture(args) => tools::torture::torture(&args, &common),
        Command::Bench(args) => tools::bench::bench(&args, &common),
        Command::Scenario(command) => tools::scenario::scenario(&command, &common),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "trial", &mut script);
            let _ = std::io::stdout().write_all(&script);
            ExitCode::SUCCESS
        }
        Command::Man => {
            let mut page = Vec::new();
            let _ = clap_mangen::Man::new(Cli::command()).render(&mut page);
            let _ = std::io::stdout().write_all(&page);
            ExitCode::SUCCESS
        }
        Command::Explain(args) if args.cures.cures => {
            code(campaigns::test_fixes::cures(&folder_of(args.what.as_ref()), &args.cures, &common))
        }
        Command::Explain(args) if args.cures.programs.file().is_some() || args.cures.programs.check.line.is_some() => {
            refuse("only `explain --cures` takes --system, --compose and --check")
        }
        Command::Explain(args) if !args.cures.command.is_empty() => learning::explain::after_dashes(args, &common),
        Command::Explain(args) => learning::explain::explain(&args, &common),
        Command::Learn(args) => learning::learn::learn(&args, &common),
        Command::Replay(args) => runs::replay::replay(&args, &common).unwrap_or_else(|code| code),
        Command::Pack(args) => code(runs::pack::pack(&args, &common)),
        Command::Shrink(args) => code(runs::shrink::shrink(&args, &common)),
        Command::Report(args) => code(runs::report::report(&ReportArgs { run: folder_of(&args.run), ..args }, &common)),
        Command::Diff(args) => code(runs::report::diff(&args, &common)),
        Command::Export(args) => code(runs::report::export(&ExportArgs { run: folder_of(&args.run), ..args }, &common)),
        Command::Explore(mut args) => {
            crate::inputs::known_failures::watch_changes(&args.gate, &mut args.settings.broker);
            campaigns::explore::explore(&args, &common).unwrap_or_else(|code| code)
        }
        Command::Serve(args) => runs::serve::serve(&args, &common).unwrap_or_else(|code| code),
        Command::Hunt(args) => campaigns::hunt::hunt(&args, &common).unwrap_or_else(|code| code),
        Command::Merge(args) => campaigns::merge::merge(&args, &common).unwrap_or_else(|code| code),
        Command::Verify(mut args) => {
            crate::inputs::known_failures::watch_changes(&args.gate, &mut args.broker);
            campaigns::verify::verify(&args, &common).unwrap_or_else(|code| code)
        }
        Command::Mutants(args) => campaigns::mutants::mutants(&args, &common).unwrap_or_else(|code| code),
        Command::PlaygroundRun => learning::playground::run(),
        Command::PlaygroundFiles { dir, lessons } => learning::playground::write_files(&dir, lessons.as_deref()),
        Command::PlaygroundLesson => learning::playground::lesson_page(),
        Command::Worker => code(campaigns::explore::worker()),
        Command::Bugs(command) => tools::bugs::bugs(&command, &common),
        Command::Doctor(args) => tools::doctor::doctor(&args, &common),
    }
}

fn code(result: Result<(), ExitCode>) -> ExitCode {
    result.map_or_else(|code| code, |()| ExitCode::SUCCESS)
}

/// Whether output on stdout is colored.
pub(crate) fn color(common: &Common) -> bool {
    match common.color {
        When::Always => true,
        When::Never => false,
        When::Auto => std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none(),
    }
}

/// How progress is shown on stderr.
pub(crate) fn progress(common: &Common) -> Progress {
    match common.progress {
        Progress::Auto if common.quiet => Progress::None,
        Progress::Auto if !std::io::stderr().is_terminal() => Progress::Plain,
        other => other,
    }
}

fn refuse(why: &str) -> ExitCode {
    eprintln!("trial: {why}");
    ExitCode::from(USAGE)
}
