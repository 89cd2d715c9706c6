//! The list of commands in `trial --help`, by what they are used for.

use super::Command;
use clap::Subcommand;
use std::fmt::Write;

const USES: [(&str, &[&str]); 5] = [
    ("Reproduce a failure from a seed", &["run", "replay", "pack", "shrink", "report", "diff", "export"]),
    ("Run chaos in CI", &["explore", "merge", "hunt", "serve", "scenario"]),
    ("Verify a broker before its release", &["verify", "torture", "check", "bugs", "doctor", "bench"]),
    ("Learn how Kafka works", &["learn", "explain"]),
    ("Set up", &["completions", "man"]),
];
const INDENT: usize = 15;

/// clap has only one heading for all commands.
pub(super) fn template() -> String {
    let all = Command::augment_subcommands(clap::Command::new("trial"));
    let (heading, literal) = (all.get_styles().get_header(), all.get_styles().get_literal());
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in USES {
        let _ = writeln!(text, "\n{heading}{title}:{heading:#}");
        for name in names {
            let about = all
                .find_subcommand(name)
                .and_then(clap::Command::get_about)
                .map(ToString::to_string)
                .unwrap_or_default();
            let _ = writeln!(
                text,
                "  {literal}{name:0$}{literal:#}{1}",
                INDENT - 2,
                wrapped(&about, 100 - INDENT).join(&format!("\n{:INDENT$}", ""))
            );
        }
    }
    format!("{text}\n{heading}Options:{heading:#}\n{{options}}{{after-help}}")
}

pub(crate) fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("never empty");
        if !line.is_empty() && line.len() + 1 + word.len() > width {
            lines.push(word.to_owned());
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_help_lists_each_command_once() {
        let mut all = crate::cli::Cli::command();
        let help = all.render_help().to_string();
        for command in all.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help") {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{}", command.get_name());
        }
    }
}
