//! A seed decides what a guest does.

use super::harness::{HABITS, folder, program, run, run_program};
use sim_guest::{End, Notice};

#[test]
fn the_seed_alone_decides_the_order_of_threads_and_each_random_number() {
    let [first, again, other] = [1, 1, 2].map(|seed| run(seed, &[&HABITS, "chance"]));
    assert_eq!(first, again);
    assert_ne!(first.digest, other.digest);
    let words = |output: &str| output.split_whitespace().take(3).map(str::to_owned).collect::<Vec<_>>();
    assert!(words(&first.output).iter().zip(words(&other.output)).all(|(one, other)| *one != other), "{first:?}");
}

#[test]
fn the_digest_covers_output_written_bytes_and_calls() {
    let scripts = ["echo a", "echo b", "echo a > f", "echo b > f", "cd .; echo a"];
    let digests: std::collections::BTreeSet<_> =
        scripts.iter().map(|script| run(1, &["sh", "-c", script]).digest).collect();
    assert_eq!(digests.len(), scripts.len());
}

#[test]
fn other_files_in_the_folder_and_other_variables_leave_the_digest_alone() {
    let folder = folder();
    let mut program = program(folder.path(), &[&HABITS, "chance"]);
    let first = run_program(1, program.clone());
    std::fs::create_dir(folder.path().join("target")).unwrap();
    program.environment.push(("UNUSED".into(), "x".repeat(999).into()));
    assert_eq!(run_program(1, program).digest, first.digest);
}

#[test]
fn the_real_files_that_it_reads_are_reported_and_its_own_are_not() {
    let read = run(1, &["sh", "-c", "echo a > own; cat own real.txt"]).read;
    let has = |name| read.iter().any(|path| path.ends_with(name));
    assert_eq!(["real.txt", "own", "old/a"].map(has), [true, false, false]);
}

#[test]
fn a_loop_on_the_clock_gets_through_five_minutes() {
    let seen = run(1, &[&HABITS, "spin-on-clock"]);
    assert_eq!((seen.end, seen.notices), (Some(End::Exited(0)), vec![]));
}

#[test]
fn a_thread_that_only_spins_lets_others_run_and_its_run_repeats() {
    for seed in 1..4 {
        let [first, again] = [0; 2].map(|_| run(seed, &[&HABITS, "spin-on-flag"]));
        assert_eq!((first.end, first.notices, first.digest), (Some(End::Exited(0)), vec![], again.digest));
    }
}

#[test]
fn a_thread_that_counts_until_another_has_run_is_switched_out_and_reported() {
    // With most seeds, the spinning thread goes on first.
    let seen =
        (1..9).map(|seed| run(seed, &[&HABITS, "count-until-flag"])).find(|seen| !seen.notices.is_empty()).unwrap();
    assert_eq!((seen.end, seen.notices), (Some(End::Exited(0)), vec![Notice::ForcedSwitch]));
}

#[test]
fn the_random_device_of_cpp_draws_from_the_seed() {
    let [first, again, other] = [1, 1, 2].map(|seed| run(seed, &[&HABITS, "random-device"]).output);
    assert!(first == again && first != other, "{first} {again} {other}");
}
