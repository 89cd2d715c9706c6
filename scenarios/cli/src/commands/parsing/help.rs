//! The help of each command. `-h` has its usual flags and an example, and `--help` all that the command accepts.

use super::command_list::section;
use broker_planted::BUILT_IN;
use clap::{Arg, Command};
use reports::text::lines as wrapped;

/// The columns that `--help` leaves for a description.
const LONG_WIDTH: usize = 90;
const KAFKA: &str = "kafka upgrade-to patch baseline changes-since crash-at-change no-agent jvm-option kafka-log";
const CONTRIBUTORS: &str = "For contributors";

/// A flag has the same heading in each command. `--` stands for the application's command.
const HEADINGS: [(&str, &str); 8] = [
    ("Settings", "set config compare max-memory run-to-end"),
    ("Apache Kafka", KAFKA),
    ("Your application", "-- simulated real-time system compose service without images check topic copies expect"),
    ("Your application", "feed rate input records null-marker"),
    ("Your application", "instances restarts quiet-time time-limit no-kills plain-input tls user"),
    ("Your application", "input-format burst never-commits changes-values date no-file-flags"),
    ("Inspect the run", "files signal exec calls output on"),
    (CONTRIBUTORS, "bug from-wire derive-facts cold-jvm mutant"),
];

/// A command, the flags of its `-h`, and the arguments of its example. Other commands have so few flags that they show all.
const USUAL: [(&str, &str, &str); 22] = [
    ("run", "seed out open set config kafka upgrade-to", "leader-crash --seed 42"),
    ("explore", "swarm runs time out config compare kafka", "leader-alone --compare min.insync.replicas=1,2"),
    (
        "hunt",
        "runs time real-time copies expect feed check system compose",
        "--copies orders:invoices -- python billing.py",
    ),
    ("serve", "port open set topic copies expect", "--topic orders:3"),
    ("verify", "time out kafka patch baseline", "--kafka 4.3.1 --patch fix.jar --baseline 4.3.1"),
    ("mutants", "kafka class sample time out", "--kafka 4.3.1 --class UnifiedLog --time 30m"),
    ("replay", "bundle until kafka files exec output", "target/trial/leader-crash-000000000000002a"),
    ("shrink", "seed out set kafka", "acks-1-power-loss --seed 7"),
    ("explain", "cures runs kafka", "lost-write"),
    ("check", "model level", "history.edn --model cas-register"),
    ("torture", "bootstrap time workload command-config", "--bootstrap localhost:9092 --time 2m"),
    ("pack", "out with-file with-variable", "failed-run --out bug.tar"),
    ("report", "", "target/trial/leader-crash-000000000000002a"),
    ("diff", "", "first-run second-run"),
    ("export", "to out", "target/trial/leader-crash-000000000000002a --to perfetto"),
    ("merge", "out", "shard-0 shard-1"),
    ("learn", "play out", "1"),
    ("doctor", "runs jobs", "leader-crash"),
    ("bench", "repeat idle-partitions", "--repeat 1"),
    ("scenario check", "set config kafka", "mine.toml"),
    ("scenario list", "tag", "groups"),
    ("bugs score", "runs time", "R01 K02 --runs 100"),
];

fn is_among(arg: &Arg, flags: &str) -> bool {
    let name = arg.get_long().or(arg.is_last_set().then_some("--"));
    flags.split(' ').any(|flag| Some(flag) == name)
}

/// Such a flag is still parsed, so that the command can explain what to use instead.
fn is_refused(arg: &Arg, command: &str) -> bool {
    (is_among(arg, "bug") && !BUILT_IN)
        || command == "serve" && (is_among(arg, KAFKA) || is_among(arg, "derive-facts cold-jvm mutant"))
}

pub(crate) fn arrange(command: Command) -> Command {
    let path = command.get_name().to_owned();
    let command = command.mut_subcommands(|inner| arrange_at(&format!("{path} {}", inner.get_name()), inner));
    arrange_at(&path, command)
}

fn arrange_at(path: &str, command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let heading = HEADINGS.iter().find(|(_, flags)| is_among(&arg, flags)).map(|(heading, _)| *heading);
        let is_hidden = arg.is_hide_set() || is_refused(&arg, path);
        let long = fill(&description(&arg), LONG_WIDTH);
        arg.help_heading(heading).hide(is_hidden).long_help(long).hide_short_help(true)
    });
    // clap lists headings in the order of their first flags, and `mut_arg` moves a flag to the end.
    let for_contributors = command.get_arguments().filter(|arg| arg.get_help_heading() == Some(CONTRIBUTORS));
    let last: Vec<_> = for_contributors.map(|arg| arg.get_id().clone()).collect();
    let command = last.into_iter().fold(command, |command, id| command.mut_arg(id, |arg| arg));

    // clap would add variables and defaults to each line, so the short list is text after an empty one.
    let (short, long) = (short_help(path, &command), command.get_after_help().cloned());
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let long_about = command.get_long_about().map_or_else(|| about.clone(), ToString::to_string);
    command
        .about(fill(&about, LONG_WIDTH))
        .long_about(fill(&long_about, LONG_WIDTH))
        .after_help(short)
        .after_long_help(long.unwrap_or_default())
}

fn short_help(path: &str, command: &Command) -> String {
    let usual = USUAL.iter().find(|(name, ..)| *name == path);
    let is_usual = |arg: &&Arg| arg.is_positional() || usual.is_none_or(|(_, flags, _)| is_among(arg, flags));
    let shown: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_hide_set()).filter(is_usual).collect();

    let mut headings = vec![None];
    headings.extend(HEADINGS.map(|(heading, _)| Some(heading)));
    headings.dedup();
    let width = shown.iter().map(|arg| spelling(arg).len()).max().unwrap_or(0);
    let mut text = String::new();
    for heading in headings {
        let own = shown.iter().filter(|arg| arg.get_help_heading() == heading);
        let rows: Vec<_> = own.map(|arg| (spelling(arg), summary(arg))).collect();
        text += &section(heading.unwrap_or("Arguments"), width, &rows);
    }

    if let Some((.., example)) = usual {
        let style = command.get_styles().get_header();
        text += &format!("{style}Example:{style:#}\n  trial {path} {example}\n\n");
    }
    text + &format!("`trial {path} --help` lists all flags and their defaults.")
}

fn spelling(arg: &Arg) -> String {
    let name = arg.get_value_names().and_then(<[_]>::first).map(ToString::to_string).unwrap_or_default();
    match arg.get_long() {
        Some(flag) if arg.get_action().takes_values() => format!("--{flag} <{name}>"),
        Some(flag) => format!("--{flag}"),
        None if arg.is_last_set() => format!("-- <{name}>"),
        None => format!("<{name}>"),
    }
}

fn description(arg: &Arg) -> String {
    arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default()
}

/// The first sentence of its description, and the values from which one must choose.
fn summary(arg: &Arg) -> String {
    let text = description(arg).replace('\n', " ");
    let sentence = text.split(". ").next().unwrap_or_default();
    let values: Vec<String> = arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
    if values.is_empty() || !arg.get_action().takes_values() {
        return sentence.to_owned();
    }
    format!("{sentence} [{}]", values.join(", "))
}

fn fill(text: &str, width: usize) -> String {
    Vec::from_iter(text.lines().flat_map(|paragraph| wrapped(paragraph, width))).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::Cli;
    use clap::{CommandFactory, Parser};

    fn help(words: &str) -> String {
        Cli::try_parse_from(words.split_whitespace()).unwrap_err().to_string()
    }

    fn paths(path: &str, command: &Command) -> Vec<String> {
        let inner = command.get_subcommands().flat_map(|inner| paths(&format!("{path} {}", inner.get_name()), inner));
        inner.chain([path.to_owned()]).collect()
    }

    #[test]
    fn each_short_help_fits_32_lines_of_100_columns() {
        for path in paths("trial", &Cli::command()) {
            let text = help(&format!("{path} -h"));
            assert!(text.lines().count() <= 32 && text.lines().all(|line| line.len() <= 100), "{text}");
        }
    }

    #[test]
    fn the_usual_flags_are_shown_and_the_examples_are_valid() {
        for (path, flags, example) in USUAL {
            let text = help(&format!("trial {path} -h"));
            flags
                .split_whitespace()
                .for_each(|flag| assert!(text.contains(&format!("\n  --{flag} ")), "{flag} {text}"));
            Cli::try_parse_from(format!("trial {path} {example}").split(' ')).unwrap();
        }
    }

    #[test]
    fn parsing_without_the_help_gives_the_same_command() {
        let examples = USUAL.map(|(path, _, example)| format!("trial --quiet {path} {example}"));
        for line in examples.iter().map(String::as_str).chain([
            "trial",
            "trial -V",
            "trial run x -h",
            "trial run x -V",
            "trial rn",
        ]) {
            let (quick, full) =
                (Cli::parse_if_valid(line.split(' ').map(Into::into)), Cli::try_parse_from(line.split(' ')).ok());
            assert_eq!(format!("{quick:?}"), format!("{full:?}"), "{line}");
        }
    }

    #[test]
    fn the_last_heading_has_what_only_contributors_need() {
        for (words, names) in [("trial --help", ["bugs", "bench"]), ("trial run --help", ["--from-wire", "--cold-jvm"])]
        {
            let text = help(words);
            let commands = text.split("\nOptions:").next().filter(|_text| names[0] == "bugs").unwrap_or(&text);
            let (before, last) = commands.split_once("For contributors:\n").unwrap();
            assert!(!last.lines().any(|line| line.ends_with(':') && !line.starts_with(' ')), "{last}");
            for name in names.map(|name| format!("  {name}")) {
                assert!(last.contains(&name) && !before.contains(&name), "{name}: {text}");
            }
        }
    }

    #[test]
    fn refused_flags_are_not_listed() {
        let (serve, run) = (help("trial serve --help"), help("trial run --help"));
        for flag in ["--kafka", "--patch", "--derive-facts"] {
            assert!(run.contains(flag) && !serve.contains(flag), "{flag}");
        }
        assert_eq!(run.contains("--bug"), BUILT_IN);
    }
}
