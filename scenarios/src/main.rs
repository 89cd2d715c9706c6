//! `trial`: see `trial --help`.

use broker_allocator as _;
use clap::{CommandFactory, FromArgMatches};
use scenarios::cli::Cli;
use std::process::ExitCode;

fn main() -> ExitCode {
    scenarios::version::set_commit(commit::id!());
    let cli = Cli::parse_if_valid(std::env::args_os()).unwrap_or_else(|| {
        let matches = Cli::command().version(commit::version!()).get_matches();
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    });
    scenarios::commands::main(cli)
}
