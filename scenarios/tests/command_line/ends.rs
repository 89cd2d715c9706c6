//! Children end with `trial`, and a failed download names its cause. A script stands for Maven.

use crate::apache::{file, java};
use crate::user::{User, printed};
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

fn fetch(user: &User, maven: &str) -> Command {
    java(user, "21.0.1");
    file(user, "bin/mvn", &format!("#!/bin/sh\nPATH=/usr/bin:/bin\n{maven}"));
    let mut command = user.command("run idle --kafka 4.3.1 --no-agent");
    command.env("PATH", user.0.path().join("bin")).env("XDG_CACHE_HOME", user.0.path()).env_remove("JAVA_HOME");
    command
}

/// A child holds a pipe open as long as it lives. The watchdog fails the test if that does not end.
fn kill_while_a_child_runs(user: &User, command: impl FnOnce(&str) -> Command) {
    let pipe = user.0.path().join("alive");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut command = command(&format!("exec >'{}'; sleep 2; echo started; sleep 900", pipe.display()));
    let mut trial = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();

    let mut alive = BufReader::new(std::fs::File::open(pipe).unwrap());
    alive.read_line(&mut String::new()).unwrap();
    trial.kill().and_then(|()| trial.wait()).unwrap();
    assert_eq!(alive.read_to_end(&mut Vec::new()).unwrap(), 0);
}

#[test]
fn a_check_ends_with_a_killed_trial() {
    let user = User::new();
    kill_while_a_child_runs(&user, |script| {
        user.write("check.sh", script);
        user.command("serve --port 0 --check ./check.sh -- bash connect.sh true")
    });
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
#[allow(clippy::disallowed_methods, reason = "it waits for a real process")]
fn maven_and_its_folder_end_with_a_killed_trial() {
    let user = User::new();
    kill_while_a_child_runs(&user, |script| fetch(&user, script));
    while user.0.path().join("kafka-trial/kafka").read_dir().unwrap().next().is_some() {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_failed_download_names_its_cause_and_whether_it_may_pass() {
    let user = User::new();
    let full = format!("Could not transfer {}: No space left on device", "artifact ".repeat(99));
    for (line, code, phrase) in [
        ("Could not transfer metadata: status: 503 Service Unavailable", 75, "503 Service Unavailable"),
        ("Cannot access central in offline mode", 2, "Maven is in offline mode"),
        ("Could not transfer metadata: status: 401 Unauthorized", 2, "denies access"),
        (&full, 75, "No space left on device"),
    ] {
        let maven = format!("echo '[WARNING] {line}'; echo '[ERROR] No plugin found for prefix'; exit 1");
        let [_, stderr] = printed(fetch(&user, &maven), code);
        assert!(stderr.contains(phrase), "{stderr}");
    }
}
