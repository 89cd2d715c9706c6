//! Runs share the beginning of a start, and resume it from a snapshot.

use super::harness::{Seen, compile, folder, in_world, program, witness};
use sim::{DiskFault, Fault};
use sim_guest::{End, Program};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

static PREPARED: LazyLock<String> = LazyLock::new(|| compile("prepared", &["-mrdrnd"]).to_str().unwrap().to_owned());

/// Starts the program twice on one host, 65 s apart.
fn starts(seed: u64, program: &Program, fault: Option<DiskFault>) -> Vec<Seen> {
    let program = program.clone();
    in_world(seed, move |world| async move {
        let host = world.add_node("guest", Arc::new(|_, _| Box::pin(std::future::pending())));
        world.start(host);
        let env = world.env(host).unwrap();
        let mut all = Vec::new();
        for fault in [None, fault] {
            fault.into_iter().for_each(|fault| _ = world.install(Fault::Disk(host, fault)));
            let (mut witness, seen) = witness(&env, true);
            assert_eq!(sim_guest::run(env.clone(), &program, &mut witness).await, End::Exited(0));
            all.push(seen.lock().unwrap().clone());
            env.timer(env.mono() + Duration::from_secs(65)).await;
        }
        all
    })
}

/// The number from the CPU, the random numbers from before and after the sync, and the rest.
fn parts(seen: &Seen) -> [&str; 4] {
    Vec::from_iter(seen.output.trim().splitn(4, ' ')).try_into().unwrap()
}

#[test]
fn a_run_from_snapshots_equals_the_run_that_made_them() {
    let folder = folder();
    let program = program(folder.path(), &[&PREPARED]);
    let [first, again, other] = [1, 1, 2].map(|seed| starts(seed, &program, None));
    assert_eq!(first, again);
    assert_eq!(parts(&first[0])[3], "memory 01; own; real.txt; state none; error 0; ticks 2; later 1");
    assert_eq!(parts(&first[1])[3], "memory 01; own; real.txt; state kept; error 0; ticks 2; later 1");

    assert_ne!(parts(&first[0])[1], parts(&first[1])[1], "two starts have the same random numbers");
    for (first, other) in first.iter().map(parts).zip(other.iter().map(parts)) {
        assert_eq!(first[..2], other[..2]);
        assert_ne!(first[2], other[2], "the run's seed has no effect");
    }
}

#[test]
fn two_hosts_with_the_same_name_have_different_random_numbers() {
    let folder = folder();
    let program = program(folder.path(), &[&PREPARED]);
    let neighbor = Program { host: (program.host.0.clone(), [10, 9, 9, 8].into()), ..program.clone() };
    assert_ne!(parts(&starts(1, &program, None)[0])[1], parts(&starts(1, &neighbor, None)[0])[1]);
}

#[test]
fn a_snapshot_is_not_used_after_a_file_has_changed() {
    let folder = folder();
    let program = program(folder.path(), &[&PREPARED]);
    starts(1, &program, None);

    let [path, other] = ["real.txt", "other"].map(|name| folder.path().join(name));
    std::fs::write(&other, "changed!").unwrap();
    std::fs::File::open(&other).unwrap().set_modified(path.metadata().unwrap().modified().unwrap()).unwrap();
    std::fs::rename(other, path).unwrap();
    assert!(starts(1, &program, None)[0].output.contains("; changed!; "));
}

#[test]
fn a_start_sees_a_fault_of_its_disk() {
    let folder = folder();
    let program = program(folder.path(), &[&PREPARED]);
    starts(1, &program, None);
    let seen = &starts(1, &program, Some(DiskFault::Full))[1];
    assert!(!seen.output.contains("error 0;"), "{seen:?}");
}

#[test]
fn a_program_that_cannot_be_saved_starts_from_nothing() {
    let folder = folder();
    let program = program(folder.path(), &[&PREPARED, "with shared memory"]);
    let [first, again, other] = [1, 1, 2].map(|seed| starts(seed, &program, None));
    assert_eq!(parts(&first[1])[1..], parts(&again[1])[1..]);
    assert_ne!(parts(&first[1])[1], parts(&other[1])[1]);
}

#[test]
fn no_deadline_of_the_wall_clock_expires_because_a_start_is_shared() {
    let folder = folder();
    let command = compile("deadline", &[]);
    let random_numbers = |seconds| {
        let program = program(folder.path(), &[command.to_str().unwrap(), seconds]);
        [1, 2].map(|seed| starts(seed, &program, None).remove(1).output)
    };
    let [first, other] = random_numbers("2");
    assert_ne!(first, other, "the start is shared");
    let [first, other] = random_numbers("30");
    assert_eq!(first, other, "the start is not shared");
}

#[test]
fn a_program_that_never_needs_its_host_has_the_random_numbers_of_its_run() {
    let folder = folder();
    let script = "for i in 1 2 3 4 5 6 7 8; do /bin/true; done; od -N8 /dev/urandom";
    let program = program(folder.path(), &["sh", "-c", script]);
    assert_ne!(starts(1, &program, None)[0].output, starts(2, &program, None)[0].output);
}
