//! Tests of the checks: legal histories pass, and each check finds the violations that it is made for.
//!
//! They are a package of their own, so that they are compiled without optimization and link the optimized libraries.

#![cfg(test)]

mod black_box;
mod gaps;
mod goldens;
mod histories;
mod jepsen_kafka;
mod lag;
mod progress;
mod recording;
mod reference;
mod sends;
mod the_end;
mod white_box;

use checker::{CheckOutcome, CheckResult, Context, History};
use reference::partition;

/// The result of one check of a history.
fn judge_one(check: &str, history: &History, ctx: &Context) -> CheckResult {
    checker::check_history(history, ctx).into_iter().find(|result| result.id == check).expect("a check of histories")
}

/// The checks that found a violation.
fn fired(results: &[CheckResult]) -> Vec<&str> {
    results.iter().flat_map(|result| &result.violations).for_each(assert_cited);
    results.iter().filter(|result| result.outcome == CheckOutcome::Violation).map(|result| result.id.as_str()).collect()
}

/// Gates and stories read only the facts. So those need each error, partition and group of the evidence.
fn assert_cited(violation: &checker::Violation) {
    let facts = &violation.facts;
    let text = violation.evidence.join(" ");
    let words: Vec<&str> = text.split([' ', ',', ':', ';', '(', ')', '[', ']', '@']).collect();
    let errors = (1..200).filter_map(broker_types::ErrorCode::from_code).map(|code| code.name());

    let has_errors = errors
        .filter(|name| words.contains(name))
        .all(|name| facts.errors.contains(name) || facts.quoted.concat().contains(name));
    let mut partitions = words.iter().filter(|word| word.starts_with("orders-") || word.starts_with("__cluster"));
    let has_partitions = partitions.all(|name| facts.partitions.iter().any(|cited| cited == name));
    let has_group = !words.windows(2).any(|pair| pair == ["group", "billing"] || pair == ["group", "g"])
        || !facts.groups.is_empty();
    // The test of canaries names a partition only in its words.
    assert!(has_errors && has_group && (has_partitions || violation.check == "canaries"), "{violation:?}");
}

/// The evidence of every violation, as text.
fn evidence(results: &[CheckResult]) -> String {
    let violations = results.iter().flat_map(|result| &result.violations);
    violations.map(|violation| format!("{}\n  {}\n", violation.check, violation.evidence.join("\n  "))).collect()
}

/// Adds the violation that a change causes to the text that `trial explain` shows as an example.
fn add_example(examples: &mut String, check: &str, what: &str, also: &[&str], evidence: &[String]) {
    use std::fmt::Write;
    writeln!(examples, "{check}: {what}\n    also: {}", also.join(" ")).expect("a string");
    evidence.iter().for_each(|line| writeln!(examples, "    | {line}").expect("a string"));
}

/// Compares the examples with `checker/src/examples/NAME.snap`.
fn assert_examples(name: &str, examples: &str) {
    insta::with_settings!({ snapshot_path => "../../src/examples", prepend_module_to_snapshot => false }, {
        insta::assert_snapshot!(name, examples);
    });
}
