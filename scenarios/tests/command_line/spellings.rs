//! One spelling for each idea, the flags in a system's file, and the first things that a newcomer reads.

use crate::user::{User, printed};
use clap::CommandFactory;
use scenarios_cli::Cli;

fn with_subcommands(command: &clap::Command) -> Vec<&clap::Command> {
    command.get_subcommands().flat_map(with_subcommands).chain([command]).collect()
}

#[test]
fn each_command_that_counts_runs_has_one_flag_for_it() {
    let all = Cli::command();
    let mut counting = Vec::new();
    for command in with_subcommands(&all) {
        for arg in command.get_arguments() {
            assert_eq!(arg.get_all_aliases().unwrap_or_default(), [""; 0], "{arg} of {command}");

            if arg.get_long() == Some("runs") {
                counting.push(command.get_name());
            }
        }
    }
    assert_eq!(counting, ["shrink", "explain", "hunt", "explore", "run", "score", "doctor"]);
}

#[test]
fn each_command_that_simulates_an_application_accepts_simulated() {
    for line in ["run a", "explore a", "hunt", "shrink a", "replay a", "explain a --cures"] {
        let line = format!("trial {line} --simulated -- app");
        assert!(Cli::command().try_get_matches_from(line.split(' ')).is_ok(), "{line}");
    }
}

#[test]
fn the_list_begins_with_scenarios_for_users_and_only_counts_the_regressions() {
    let user = User::new();
    let [listed, notes] = printed(user.command("scenario list"), 0);
    let names: Vec<&str> = listed.lines().map(|line| line.split(' ').next().unwrap()).collect();
    assert!(names[..15].contains(&"leader-crash") && !names[..100].contains(&"smoke"), "{listed}");

    let [regressions, _] = printed(user.command("scenario list regressions"), 0);
    let count = regressions.lines().count();
    assert!(notes.contains(&format!("{count} more scenarios")), "{notes}");
    assert_eq!(names.len() + count, user.json("scenario list").as_array().unwrap().len());
    assert_eq!(printed(user.command("-v scenario list"), 0)[0].lines().count(), names.len() + count);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_command_that_cannot_start_shows_its_own_error() {
    let user = crate::guests::user("", "");
    for command in ["hunt --tries 1", "hunt --real-time --tries 1", "run one.toml", "explore one.toml --runs 1"] {
        user.sees(&format!("{command} -- bash absent.sh"), 10, &["It printed \"bash: absent.sh: No such file"]);
    }
}

/// Its check prints the input, and fails.
const SYSTEM: &str = "service.app = { command = 'true', once = true }
check.command = 'echo input $(cat $KAFKA_TRIAL_INPUT); false'
[flags]
";
const RUN: &str = "run one.toml --seed 1 --system own/shop.toml";

fn user_with_flags(flags: &str) -> User {
    let user = crate::guests::user("", "");
    std::fs::create_dir(user.0.path().join("own")).unwrap();
    user.write("own/shop.toml", &format!("{SYSTEM}{flags}"));
    user.write("own/orders.txt", "apples\n");
    user
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_file_of_a_system_has_flags_and_the_command_line_replaces_them() {
    let flags =
        "feed = 'orders'\ninput = 'orders.txt'\ntopic = ['a:2', 'b']\nrestarts = 3\ndate = 2030-01-02\ntls = false";
    let user = user_with_flags(flags);
    user.sees(RUN, 10, &["apples", "--topic a:2 --topic b:1", "--restarts 3", "--date 2030-01-02"]);

    // The line that repeats a run has no flag for a default, so it must not read the table again.
    user.write("other.txt", "pears\n");
    let first = user.json(&format!("{RUN} --restarts 0 --input other.txt --out first"));
    let line = first["reproduce"].as_str().unwrap().strip_prefix("trial ").unwrap();
    let again = user.sees(line, 10, &["pears", first["fingerprint"].as_str().unwrap()]);
    assert!(!again.contains("--restarts"), "{again}");

    user.sees("replay first --system own/shop.toml", 10, &["pears"]);
    user.sees("hunt one.toml --simulated --tries 1 --system own/shop.toml", 10, &["apples"]);
    user.sees(&format!("{RUN} --copies a:b --expect at-least-once"), 2, &["own/shop.toml adds", "--feed=orders"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_wrong_flag_in_the_file_of_a_system_is_named() {
    for (flags, why) in [
        ("seed = 1", "[flags]: unknown key `seed`; expected one of topic,"),
        ("user = 'ann:hunter2'", "unknown key `user`"),
        ("records = 'many'", "[flags]: invalid value 'many' for '--records <N>'"),
        ("rate = 0.5", "`rate` must be a text in quotes"),
        ("restarts = [1, 2]", "cannot be used multiple times"),
        ("feed = 'a'\ncopies = 'a:b'", "cannot be used with"),
    ] {
        let user = user_with_flags(flags);
        assert!(!user.sees(RUN, 14, &["own/shop.toml: ", why]).contains("hunter2"));
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_extension_of_a_brokers_file_may_be_in_upper_case() {
    let user = User::new();
    for file in ["BROKER.TOML", "broker.conf"] {
        user.write(file, "[service.node]\ncommand = 'true'\n[kafka]\nbrokers = ['other:9092']");
    }
    user.sees("scenario check tiny.toml --kafka BROKER.TOML", 14, &["expected one of the hosts node"]);
    user.sees("scenario check tiny.toml --kafka broker.conf", 2, &["does not end in .toml"]);
}
