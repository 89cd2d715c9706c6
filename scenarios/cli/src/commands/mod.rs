//! The commands of `trial`.

mod application;
mod bench;
mod bugs;
mod check;
mod compare;
mod corpus;
mod cures;
mod doctor;
mod explain;
mod explore;
mod file_flags;
mod folders;
mod gate;
mod guests;
mod hunt;
mod input;
mod learn;
mod listing;
mod merge;
mod mutants;
mod pack;
mod playground;
mod recorded;
mod replay;
mod run;
mod scenario;
mod selection;
mod serve;
mod services;
mod settings;
mod shards;
mod shrink;
mod signals;
mod stored;
mod torture;
mod unproven;
mod verify;
mod words;

use crate::cli::{Cli, Command, Common, ExportArgs, Format, Progress, ReportArgs, When};
use clap::{CommandFactory, FromArgMatches};
use recorded::folder_of;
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
    let added = file_flags::insert(&mut words).map_err(|why| {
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
        if let Some(file_flags::FileFlags { file, words }) = added {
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
        Command::Run(args) => run::run(&args, &common).unwrap_or_else(|code| code),
        Command::Check(args) => check::check(&args, &common),
        Command::Torture(args) => torture::torture(&args, &common),
        Command::Bench(args) => bench::bench(&args, &common),
        Command::Scenario(command) => scenario::scenario(&command, &common),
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
            code(cures::cures(&folder_of(args.what.as_ref()), &args.cures, &common))
        }
        Command::Explain(args) if args.cures.programs.file().is_some() || args.cures.programs.check.line.is_some() => {
            refuse("only `explain --cures` takes --system, --compose and --check")
        }
        Command::Explain(args) if !args.cures.command.is_empty() => explain::after_dashes(args, &common),
        Command::Explain(args) => explain::explain(&args, &common),
        Command::Learn(args) => learn::learn(&args, &common),
        Command::Replay(args) => replay::replay(&args, &common).unwrap_or_else(|code| code),
        Command::Pack(args) => code(pack::pack(&args, &common)),
        Command::Shrink(args) => code(shrink::shrink(&args, &common)),
        Command::Report(args) => code(compare::report(&ReportArgs { run: folder_of(&args.run), ..args }, &common)),
        Command::Diff(args) => code(compare::diff(&args, &common)),
        Command::Export(args) => code(compare::export(&ExportArgs { run: folder_of(&args.run), ..args }, &common)),
        Command::Explore(mut args) => {
            gate::watch_changes(&args.gate, &mut args.settings.broker);
            explore::explore(&args, &common).unwrap_or_else(|code| code)
        }
        Command::Serve(args) => serve::serve(&args, &common).unwrap_or_else(|code| code),
        Command::Hunt(args) => hunt::hunt(&args, &common).unwrap_or_else(|code| code),
        Command::Merge(args) => merge::merge(&args, &common).unwrap_or_else(|code| code),
        Command::Verify(mut args) => {
            gate::watch_changes(&args.gate, &mut args.broker);
            verify::verify(&args, &common).unwrap_or_else(|code| code)
        }
        Command::Mutants(args) => mutants::mutants(&args, &common).unwrap_or_else(|code| code),
        Command::PlaygroundRun => playground::run(),
        Command::PlaygroundFiles { dir, lessons } => playground::write_files(&dir, lessons.as_deref()),
        Command::PlaygroundLesson => playground::lesson_page(),
        Command::Worker => code(explore::worker()),
        Command::Bugs(command) => bugs::bugs(&command, &common),
        Command::Doctor(args) => doctor::doctor(&args, &common),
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
