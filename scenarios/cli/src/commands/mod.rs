//! One module for each command, with its arguments.

pub(crate) mod campaigns;
pub(crate) mod learning;
pub(crate) mod runs;
pub(crate) mod tools;

use crate::arguments::{Cli, Command, Common, Format};
use crate::error::Outcome;
use campaigns::{explore, hunt, merge, mutants, verify};
use clap::CommandFactory;
use learning::{explain, learn, playground};
use runs::{diff, export, pack, replay, report, run, serve, shrink};
use scenarios_program::{Error, Result};
use std::io::Write;
use tools::{bench, bugs, check, doctor, scenario, torture};

pub(crate) fn execute(Cli { command, common }: Cli) -> Result<Outcome> {
    let common = &common;
    set_up_output(&command, common)?;

    match command {
        Command::Run(args) => return run::run(&args, common).map(Outcome::Verdict),
        Command::Serve(args) => return serve::serve(&args, common).map(Outcome::Verdict),
        Command::Replay(args) => return replay::replay(&args, common).map(Outcome::Verdict),
        Command::Explore(args) => return explore::explore(args, common).map(Outcome::Verdict),
        Command::Hunt(args) => return hunt::hunt(&args, common).map(Outcome::Verdict),
        Command::Verify(args) => return verify::verify(args, common).map(Outcome::Verdict),
        Command::Check(args) => return check::check(&args, common).map(Outcome::Verdict),
        Command::Torture(args) => return torture::torture(&args, common).map(Outcome::Verdict),
        Command::Doctor(args) => return doctor::doctor(&args, common).map(Outcome::Verdict),
        Command::Merge(args) => return merge::merge(&args, common),
        Command::Explain(args) => return explain::explain(args, common),
        Command::Bugs(command) => return bugs::bugs(&command, common),

        Command::Pack(args) => pack::pack(&args, common)?,
        Command::Shrink(args) => shrink::shrink(&args, common)?,
        Command::Report(args) => report::report(&args, common)?,
        Command::Diff(args) => diff::diff(&args, common)?,
        Command::Export(args) => export::export(&args, common)?,
        Command::Mutants(args) => mutants::mutants(&args, common)?,
        Command::Learn(args) => learn::learn(&args, common)?,
        Command::Scenario(command) => scenario::scenario(&command, common)?,
        Command::Bench(args) => bench::bench(&args, common),
        Command::PlaygroundRun => playground::run()?,
        Command::PlaygroundFiles { dir, lessons } => playground::write_files(&dir, lessons.as_deref())?,
        Command::PlaygroundLesson => playground::lesson_page()?,
        Command::Worker => scenarios_campaign::engine::serve_as_worker().map_err(Error::usage)?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "trial", &mut script);
            let _ = std::io::stdout().write_all(&script);
        }
        Command::Man => {
            let _ = clap_mangen::Man::new(Cli::command()).render(&mut std::io::stdout());
        }
    }
    Ok(Outcome::Done)
}

fn set_up_output(command: &Command, common: &Common) -> Result<()> {
    scenarios_program::output::allow_color(common.is_colored());
    if let Ok(terminal) = rustix::termios::tcgetwinsize(std::io::stdout())
        && terminal.ws_col > 0
        && common.format == Format::Text
    {
        reports::text::fit_terminal(terminal.ws_col.into());
    }

    let reports_to_ci = matches!(
        command,
        Command::Run(_)
            | Command::Serve(_)
            | Command::Explore(_)
            | Command::Merge(_)
            | Command::Verify(_)
            | Command::Hunt(_)
    );
    if matches!(common.format, Format::Junit | Format::Github) && !reports_to_ci {
        let commands = "`run`, `serve`, `explore`, `merge`, `verify` and `hunt`";
        return Err(Error::Usage(format!("only {commands} have the formats junit and github; use --format json")));
    }
    Ok(())
}
