//! The searches that run with all other tests, and the command line.

use partition_search::{Bounds, Outcome, search};
use std::process::Command;

/// `min_states` keeps a search from passing because its actions no longer reach anything.
fn assert_complete(bounds: Bounds, min_states: usize) {
    let report = search(&bounds);
    assert_eq!(report.outcome, Outcome::Complete, "{report}");
    assert!(report.states >= min_states, "{report}");
}

#[test]
fn two_records_survive_one_fault_in_every_order() {
    assert_complete(Bounds { records: 2, ..Bounds::default() }, 100_000);
}

#[test]
fn a_record_survives_one_fault_while_a_replica_joins_the_isr() {
    assert_complete(Bounds { starts_shrunk: true, ..Bounds::default() }, 50_000);
}

#[test]
fn a_record_survives_one_fault_with_any_minimum() {
    for min_isr in [1, 3] {
        assert_complete(Bounds { min_isr, ..Bounds::default() }, 10_000);
        assert_complete(Bounds { min_isr, starts_shrunk: true, ..Bounds::default() }, 10_000);
    }
}

#[test]
fn a_record_survives_one_fault_when_each_append_is_synced() {
    assert_complete(Bounds { flushes: true, ..Bounds::default() }, 25_000);
}

#[test]
fn a_high_watermark_that_ignores_the_minimum_is_found_with_its_shortest_trace() {
    let bounds = Bounds { hw_needs_min_isr: false, ..Bounds::default() };
    let report = search(&bounds);
    let Outcome::Found(find) = &report.outcome else { panic!("{report}") };
    insta::assert_snapshot!(find);

    let shorter = search(&Bounds { depth: Some(find.trace.len() - 1), ..bounds });
    assert_eq!(shorter.outcome, Outcome::DepthReached);
}

/// Returns the exit code, and the standard output followed by the standard error.
fn run(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_partition-search")).args(arguments).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn the_result_states_its_bounds_and_whether_the_search_is_complete() {
    let (code, text) = run(&["--records", "2", "--faults", "2", "--depth", "3", "--shrunk"]);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.starts_with("Bounds: 2 records, 2 faults, depth 3; starts with 2 of 3 replicas in sync"), "{text}");
    assert!(text.contains("Shortcuts:") && text.ends_with("up to depth 3. The search is incomplete.\n"), "{text}");

    let (code, text) = run(&["--faults", "0"]);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("The search is complete"), "{text}");
}

#[test]
fn an_invalid_option_is_named_and_starts_no_search() {
    for arguments in [&["--records", "4"][..], &["--min-isr", "0"], &["--depth"], &["--bug", "R"], &["--quorum"]] {
        let (code, text) = run(arguments);
        assert_eq!(code, Some(2), "{text}");
        assert!(text.contains(arguments[0]) && !text.contains("Bounds"), "{text}");
    }
}
