//! The list of commands in `trial --help`, by what they are used for.

use crate::commands::Command;
use clap::Subcommand;
use reports::text::lines as wrapped;
use std::fmt::Write;

const USES: [(&str, &[&str]); 6] = [
    ("Reproduce a failure from a seed", &["run", "replay", "pack", "shrink", "report", "diff", "export"]),
    ("Run fault injection in CI", &["explore", "merge", "hunt", "serve", "scenario"]),
    ("Verify a broker before its release", &["verify", "mutants", "torture", "check", "doctor"]),
    ("Learn how Kafka works", &["learn", "explain"]),
    ("Set up", &["completions", "man"]),
    ("For contributors", &["bugs", "bench"]),
];
/// The commands that `-h` describes. It only names the others.
const USUAL: [&str; 8] = ["run", "explore", "hunt", "verify", "shrink", "explain", "learn", "serve"];
const NAME_WIDTH: usize = 11;
const WIDTH: usize = 100;

/// clap has only one heading for all commands, so their list takes the place of the text before the help.
pub(crate) const TEMPLATE: &str = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{options}{after-help}";

fn described(all: &clap::Command, title: &str, names: &[&str]) -> String {
    let about = |name| all.find_subcommand(name).and_then(clap::Command::get_about).map(ToString::to_string);
    let rows: Vec<_> = names.iter().map(|name| (name.to_string(), about(name).unwrap_or_default())).collect();
    section(title, NAME_WIDTH, &rows)
}

pub(crate) fn long() -> String {
    let all = Command::augment_subcommands(clap::Command::new("trial"));
    let style = all.get_styles().get_header();
    USES.map(|(title, names)| described(&all, title, names)).concat() + &format!("{style}Options:{style:#}")
}

pub(crate) fn short() -> String {
    let all = Command::augment_subcommands(clap::Command::new("trial"));
    let others: Vec<&str> =
        USES.iter().flat_map(|(_, names)| *names).copied().filter(|name| !USUAL.contains(name)).collect();
    let others = wrapped(&format!("The other commands are {}.", others.join(", ")), WIDTH);
    described(&all, "Commands", &USUAL) + &others.join("\n")
}

/// A heading, names of `width` columns with their descriptions, and an empty line. Without rows, it is empty.
pub(crate) fn section(title: &str, width: usize, rows: &[(String, String)]) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let (styles, indent) = (clap::builder::Styles::default(), width + 4);
    let (heading, literal) = (styles.get_header(), styles.get_literal());
    let mut text = format!("{heading}{title}:{heading:#}\n");
    for (name, about) in rows {
        let about = wrapped(about, WIDTH - indent).join(&format!("\n{:indent$}", ""));
        let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_help_lists_each_command_once() {
        let mut all = crate::commands::Cli::command();
        let help = all.render_long_help().to_string();
        for command in all.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help") {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{}", command.get_name());
        }
    }
}
