//! `trial`: see `trial --help`.

use clap::{CommandFactory, FromArgMatches};
use scenarios::cli::Cli;
use std::process::ExitCode;

/// Runs allocate a lot, and this allocator is faster than that of most systems.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    scenarios::version::set_commit(commit::id!());
    let matches = Cli::command().version(commit::version!()).get_matches();
    scenarios::commands::main(Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
}
