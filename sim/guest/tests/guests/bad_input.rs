//! What cannot be simulated ends with its cause.

use super::harness::{HABITS, folder, program, run, run_program};
use sim_guest::{End, Failure, Limit, Notice};
use std::os::unix::fs::PermissionsExt;

#[test]
fn this_machine_runs_guests() {
    assert_eq!(sim_guest::probe(), Ok(()));
}

#[test]
fn a_command_that_cannot_start_names_the_cause() {
    let folder = folder();
    for (name, content) in
        [("windows", "#!/bin/sh\r\n"), ("plain", "echo"), ("cut", "\x7fELF\x02"), ("itself", "#!./itself")]
    {
        std::fs::write(folder.path().join(name), content).unwrap();
        std::fs::set_permissions(folder.path().join(name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    for (command, cause) in [
        ("none", "it is in no folder of PATH"),
        ("./none", "there is no such file"),
        ("./real.txt", "it is not an executable file"),
        ("./old", "it is not an executable file"),
        ("./windows", r#"its interpreter "/bin/sh\r" does not exist"#),
        ("./plain", "it is neither a program for Linux on x86-64 nor a script with #!"),
        ("./cut", "it is neither a program for Linux on x86-64 nor a script with #!"),
        ("./itself", "it has too many levels of links or interpreters"),
    ] {
        let end = run_program(1, program(folder.path(), &[command])).end;
        assert_eq!(end, Some(End::Failed(Failure::CannotStart(command.to_owned(), cause.to_owned()))));
    }
}

#[test]
fn a_call_fails_at_each_limit_and_the_limit_is_reported() {
    for (habit, limit, output) in [
        ("threads", Limit::Threads, "= 1023\n"),
        ("processes", Limit::Processes, "= 255\n"),
        ("descriptors", Limit::OpenFiles, "= 4093\n"),
        ("length", Limit::FileSize, "= -1 File too large\n"),
        ("bytes", Limit::FileBytes, "= -1 No space left on device\n"),
    ] {
        let seen = run(1, &[&HABITS, habit]);
        assert!(seen.output.ends_with(output), "{seen:?}");
        assert_eq!(seen.notices, [Notice::Limit(limit)]);
    }
}

#[test]
fn endless_output_ends_the_guest() {
    assert_eq!(run(1, &[&HABITS, "output"]).end, Some(End::Failed(Failure::Limit(Limit::Output))));
}

#[test]
fn endless_forks_and_endless_buffers_end_the_guest() {
    let seen = run(1, &[&HABITS, "forks"]);
    assert_eq!((&*seen.output, seen.end), ("begun", Some(End::Failed(Failure::Limit(Limit::Forks)))));
    assert_eq!(run(1, &[&HABITS, "buffers"]).end, Some(End::Failed(Failure::Limit(Limit::KernelMemory))));
}

#[test]
fn an_endless_loop_ends_the_guest() {
    let seen = run(1, &[&HABITS, "loop"]);
    assert!(matches!(seen.end, Some(End::Failed(Failure::EndlessLoop(_)))) && seen.notices.is_empty(), "{seen:?}");
}

#[test]
fn an_unsupported_call_and_a_place_outside_the_world_are_named() {
    assert_eq!(run(1, &[&HABITS, "ptrace"]).notices, [Notice::Unsupported("ptrace".to_owned())]);
    let refused = ["prctl with request 22", "ioctl with request 0x1268", "open of /proc/PID/wchan"];
    assert_eq!(run(1, &[&HABITS, "refused"]).notices, refused.map(|call| Notice::Unsupported(call.to_owned())));
    for (host, place, code) in
        [("db.invalid", "db.invalid", 3), ("192.0.2.1", "192.0.2.1:7", 101), ("localhost", "127.0.0.1:7", 111)]
    {
        let seen = run(1, &[&HABITS, "dial", host]);
        assert_eq!((seen.notices, seen.end), (vec![Notice::Outside(place.to_owned())], Some(End::Exited(code))));
    }
}
