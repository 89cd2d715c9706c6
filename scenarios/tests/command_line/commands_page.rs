//! Keeps the section about `trial` in docs/COMMANDS.md up to date.

#[path = "../../../broker/support/commands_page.rs"]
mod page;

use clap::CommandFactory;

#[test]
fn the_commands_page_matches_the_help_of_trial() {
    page::check(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/COMMANDS.md"), scenarios_cli::Cli::command());
}
