//! The commands of `trial`.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

mod arguments;
mod bench;
mod commands;
mod error;
mod inputs;
mod lessons;
pub mod torture;

pub use commands::Cli;

use broker_types::OneLine;
use clap::{CommandFactory, FromArgMatches};
use commands::parsing::file_flags;
use commands::parsing::file_flags::FileFlags;
use scenarios_program::secrets;
use std::ffi::OsString;
use std::process::ExitCode;

/// Runs a command line. No other function prints an error, or chooses an exit code.
pub fn main(mut words: Vec<OsString>, version: &'static str) -> ExitCode {
    let added = file_flags::insert(&mut words);
    secrets::learn_command(&Vec::from_iter(words.iter().map(|word| word.to_string_lossy().into_owned())));

    let result = match added.map(|added| (parse(words, version), added)) {
        Ok((Ok(cli), _)) => commands::execute(cli),
        Ok((Err(message), added)) => return ExitCode::from(print_usage(&message, added)),
        Err(error) => Err(error),
    };
    let result = match (result, scenarios_program::output::finish()) {
        (Err(error), Err(lost)) => Err(scenarios_program::Error::Several(vec![error, lost])),
        (result, written) => written.and(result),
    };
    ExitCode::from(match result {
        Ok(outcome) => outcome.exit_code(),
        Err(error) => {
            eprint!("{}", error::text(&error));
            error::exit_code(&error)
        }
    })
}

fn parse(words: Vec<OsString>, version: &'static str) -> Result<Cli, clap::Error> {
    match Cli::parse_if_valid(words.iter().cloned()) {
        Some(cli) => Ok(cli),
        None => Cli::from_arg_matches(&Cli::command().version(version).try_get_matches_from(words)?),
    }
}

/// Prints the help, the version, or a mistake in the command line. Returns the exit code.
fn print_usage(message: &clap::Error, added: Option<FileFlags>) -> u8 {
    // Clap quotes the argument that it rejects.
    if message.use_stderr() && secrets::known().are_in(message.to_string().as_bytes()) {
        eprint!("{message}");
    } else {
        let _ = message.print();
    }
    if !message.use_stderr() {
        return checker::exit::PASS;
    }
    if let Some(FileFlags { file, words }) = added {
        eprintln!("note: {}", OneLine(&format!("{file} adds {}", words.join(" "))));
    }
    error::USAGE
}
