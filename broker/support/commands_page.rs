//! Generates COMMANDS.md from clap's definitions. The tests of `trial` and of `broker` each include this file.
#![allow(clippy::disallowed_methods, reason = "this code runs outside the simulation")]

use clap::{Arg, Command};
use std::collections::BTreeMap;

/// Compares the program's section of the page with its help. With `UPDATE_DOCS`, writes that section instead.
pub(crate) fn check(path: &str, program: Command) {
    let mut page = std::fs::read_to_string(path).expect("the page");
    let heading = format!("\n## `{}`\n", program.get_name());
    let start = page.find(&heading).expect("a heading for the program") + heading.len();
    let end = page[start..].find("\n## ").map_or(page.len(), |length| start + length);
    let expected = format!("\n{}\n", program_section(program).trim_end());

    if std::env::var_os("UPDATE_DOCS").is_some() {
        page.replace_range(start..end, &expected);
        std::fs::write(path, page).expect("a writable page");
    } else {
        assert!(page[start..end] == expected, "docs/COMMANDS.md is stale; run this test with UPDATE_DOCS=1");
    }
}

fn program_section(program: Command) -> String {
    let mut program = program.disable_help_subcommand(true);
    program.build();
    let name = program.get_name();
    let commands = runnable_commands(&program);

    let mut text = "| Command | Description |\n|---|---|\n".to_owned();
    for command in &commands {
        let about = command.get_about().expect("a summary").to_string();
        text += &format!("| [`{}`]({}) | {} |\n", path(command), anchor(path(command)), cell(&about));
    }

    let epilogue = program.get_after_long_help().expect("an epilogue").to_string();
    let (_, codes) = epilogue.split_once("Exit codes:\n").expect("exit codes");
    text += &format!("\n### Exit codes of `{name}`\n\n{}", markdown(codes));
    text += &format!("### Global flags of `{name}`\n\n{}", table(arguments(&program).map(row)));

    let mut shared: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for command in &commands {
        let mut own = Vec::new();
        let mut links: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for arg in arguments(command).filter(|arg| !arg.is_global_set()) {
            let Some((heading, row)) = shared_row(arg, &commands) else {
                own.push(row(arg));
                continue;
            };
            links.entry(heading.clone()).or_default().push(format!("`--{}`", arg.get_long().expect("a flag")));
            shared.entry(heading).or_default().push(row);
        }
        text += &command_section(command, own, &links);
    }

    for (heading, mut rows) in shared {
        rows.sort();
        rows.dedup();
        text += &format!("### {heading}\n\n| Flag | Description | Commands |\n|---|---|---|\n{}\n\n", rows.join("\n"));
    }
    text
}

fn command_section(command: &Command, rows: Vec<String>, links: &BTreeMap<String, Vec<String>>) -> String {
    let about = command.get_long_about().or(command.get_about()).expect("a summary").to_string();
    let usage = command.clone().render_usage().to_string().replace("Usage: ", "");
    let mut text = format!("### `{}`\n\n{}```text\n{usage}\n```\n\n", path(command), markdown(&prose(&about)));

    if !rows.is_empty() {
        text += &table(rows.into_iter());
    }
    for (heading, flags) in links {
        text += &format!("[{heading}]({}): {}.\n\n", anchor(heading), flags.join(", "));
    }
    if let Some(epilogue) = command.get_after_long_help().or(command.get_after_help()) {
        text += &markdown(&epilogue.to_string());
    }
    text
}

/// Returns the heading and the row of a flag that several commands define identically.
fn shared_row(arg: &Arg, commands: &[&Command]) -> Option<(String, String)> {
    let is_same = |other: &Arg| other.get_long() == arg.get_long() && row(other) == row(arg);
    let users = commands.iter().filter(|command| arguments(command).any(is_same));
    let users: Vec<_> = users.filter_map(|command| path(command).split_once(' ')).collect();

    // A lone flag of only two commands is easier to read in place.
    let heading = match arg.get_help_heading() {
        _ if arg.is_positional() => return None,
        Some(topic) if users.len() >= 2 => format!("Shared flags ({topic})"),
        None if users.len() >= 3 => format!("Shared flags of `{}`", users[0].0),
        _ => return None,
    };
    let names: Vec<_> = users.iter().map(|(_, name)| format!("`{name}`")).collect();
    Some((heading, format!("{} {} |", row(arg), names.join(", "))))
}

fn runnable_commands(parent: &Command) -> Vec<&Command> {
    let mut commands = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        if !command.is_subcommand_required_set() {
            commands.push(command);
        }
        commands.extend(runnable_commands(command));
    }
    commands
}

fn path(command: &Command) -> &str {
    command.get_bin_name().expect("a built command")
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && !matches!(arg.get_long(), Some("help" | "version")))
}

fn table(rows: impl Iterator<Item = String>) -> String {
    format!("| Argument | Description |\n|---|---|\n{}\n\n", Vec::from_iter(rows).join("\n"))
}

fn row(arg: &Arg) -> String {
    let mut parts = Vec::from_iter(arg.get_long_help().or(arg.get_help()).map(|help| prose(&help.to_string())));
    if arg.get_action().takes_values() {
        for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            let help = value.get_help().map(|help| prose(&format!(": {help}"))).unwrap_or_default();
            parts.push(format!("• `{}`{help}", value.get_name()));
        }
        let defaults: Vec<_> = arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        if !defaults.is_empty() && !arg.is_hide_default_value_set() {
            parts.push(format!("Default: `{}`.", defaults.join(" ")));
        }
    }
    parts.extend(arg.get_env().map(|variable| format!("Environment: `{}`.", variable.display())));

    let short = arg.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let separator = if arg.is_last_set() { "-- " } else { "" };
    format!("| {short}`{separator}{}` | {} |", cell(&arg.to_string()), cell(&parts.join("<br>")))
}

/// Ends each paragraph with a full stop, which clap omits, and keeps a `<placeholder>` from being read as HTML.
fn prose(text: &str) -> String {
    let mut escaped = String::new();
    for (index, part) in text.split_inclusive('`').enumerate() {
        let is_code = index % 2 == 1;
        escaped += &if is_code { part.to_owned() } else { part.replace('<', "&lt;") };
    }

    let close = |text: &str| if text.ends_with(['.', ':']) { text.to_owned() } else { format!("{text}.") };
    Vec::from_iter(escaped.split("\n\n").map(close)).join("\n\n")
}

fn cell(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ").replace('|', "\\|")
}

fn anchor(heading: &str) -> String {
    format!("#{}", heading.to_lowercase().replace(['`', '(', ')'], "").replace(' ', "-"))
}

/// Converts help text, in which indented lines are examples or aligned columns.
fn markdown(help: &str) -> String {
    let lines: Vec<&str> = help.lines().collect();
    let mut text = String::new();
    for block in lines.chunk_by(|above, below| above.starts_with(' ') == below.starts_with(' ')) {
        let block = block.join("\n");
        if block.starts_with(' ') {
            text += &format!("```text\n{block}\n```\n\n");
        } else if !block.is_empty() {
            text += &format!("{}\n\n", block.trim());
        }
    }
    text
}
