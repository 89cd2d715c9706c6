//! `broker`: a Kafka node, or a whole small cluster, on real sockets and disks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // A program in the real world, not a simulated node.

mod cli;
#[cfg(test)]
#[path = "../../support/commands_page.rs"]
mod commands_page;

use broker_allocator as _;
use clap::{CommandFactory, FromArgMatches};
use std::io::Write;
use std::process::ExitCode;

// Features unify across a build: this looks at what is really linked, however it got in.
const _: () = assert!(
    !broker_planted::BUILT_IN,
    "broker-types has planted bugs in it: build the broker without feature `planted-bugs`"
);

fn main() -> ExitCode {
    let matches = cli::Cli::command().version(commit::version!()).get_matches();
    match cli::run(cli::Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())) {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "broker: {error:#}");
            ExitCode::FAILURE
        }
    }
}

#[test]
fn the_commands_page_matches_the_help_of_broker() {
    commands_page::check(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/COMMANDS.md"), cli::Cli::command());
}
