//! People read the end of a CI log, so a campaign ends with its verdict.

use crate::guests::{COPIES, user};
use crate::user::{User, printed};

/// The lines of stdout from the verdict on, and all that the command has printed.
fn ending(user: &User, words: &str, code: i32) -> (Vec<String>, String) {
    let [stdout, stderr] = printed(user.command(&format!("--progress none {words}")), code);
    let is_verdict = |line: &&str| ["PASS", "FAIL", "INCONCLUSIVE"].iter().any(|word| line.starts_with(word));
    assert_eq!(stdout.lines().filter(is_verdict).count(), 1, "{stdout}");
    (stdout.lines().skip_while(|line| !is_verdict(line)).map(str::to_owned).collect(), stdout.clone() + &stderr)
}

fn labels(lines: &[String]) -> Vec<&str> {
    let unindented = lines.iter().filter(|line| !line.is_empty() && !line.starts_with(' '));
    unindented.filter_map(|line| line.split("  ").next()).collect()
}

#[test]
fn a_campaign_and_its_merge_end_with_the_verdict_and_show_each_failure_once() {
    let user = User::new();
    for words in ["explore acks-one.toml --runs 2 --no-shrink --out o", "merge o"] {
        let (lines, all) = ending(&user, words, 10);
        assert_eq!(lines[0], "FAIL  2 runs: 2 violations");
        assert_eq!(labels(&lines), ["FAIL", "Faults", "Run again", "Its files", "Look closer"], "{all}");
        assert_eq!(all.matches("records are gone").count(), 1, "{all}");
        let words = Vec::from_iter(lines.iter().flat_map(|line| line.split_whitespace())).join(" ");
        assert!(words.contains("loses power (3.0 s)") && !all.contains("The worst run"), "{all}");
    }
}

#[test]
fn a_pass_and_an_inconclusive_campaign_end_with_their_verdicts() {
    let user = User::new();
    let (lines, _) = ending(&user, "explore tiny.toml --runs 2 --shard 0/2 --out o", 0);
    assert_eq!((lines[0].as_str(), labels(&lines)), ("PASS  1 run: 1 pass", vec!["PASS", "Look closer"]));

    let (lines, _) = ending(&user, "merge o", 11);
    assert_eq!(lines[..2], ["INCONCLUSIVE  1 run (2 planned): 1 pass", "  Shard 1 of 2 is missing."]);

    let (lines, all) = ending(&user, "verify --time 0.001ms", 11);
    assert!(lines[0].starts_with("INCONCLUSIVE · ") && lines.concat().contains("Too few runs"), "{all}");
    assert!(lines.iter().all(|line| !line.contains("needed)")), "{all}");
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_ends_with_the_fault_that_its_failure_needs() {
    let user = user("", "");
    let (lines, all) = ending(&user, &format!("hunt one.toml --runs 2 --tries 2 {COPIES} -- ./copy careless"), 10);
    assert_eq!(labels(&lines), ["FAIL", "Faults", "Run again", "Test a fix", "Its files", "Look closer"], "{all}");
    let faults = lines.iter().find(|line| line.starts_with("Faults")).unwrap();
    assert!(faults.contains("requests are refused") && !all.contains("refuse-requests at"), "{all}");
}
