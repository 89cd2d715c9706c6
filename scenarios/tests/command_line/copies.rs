//! Correct applications that resemble a mistake pass, and that mistake still fails.

use crate::user::User;
use std::process::Command;

const RUN: &str = "run one.toml --seed 1 --topic in --topic out --copies in:out --input input";
/// The first of March and of April 2026.
const MARCH_MS: i64 = 1_772_323_200_000;
const APRIL_MS: i64 = 1_775_001_600_000;

/// `app.sh` writes the records of its arguments, and waits until the broker has applied retention.
fn user(input: &str) -> User {
    let user = crate::guests::user("", r#"./write "$@" && sleep 40"#);
    user.write("input", input);
    assert!(Command::new("cc").args(["-o", "write", "write.c"]).current_dir(&user.0).status().unwrap().success());
    user
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn copies_may_keep_the_times_of_an_old_sample_but_not_turn_them_into_seconds() {
    let line = |key: &str, millis: i64| format!(r#"{{"key":"{key}","value":"1","timestamp":{millis}}}"#) + "\n";
    let user = user(&(line("a", MARCH_MS) + &line("b", APRIL_MS)));
    let run = |flags: &str, first: i64| {
        format!("{RUN} --input-format json --expect at-least-once {flags} -- sh app.sh a 1 {first} b 1 {APRIL_MS}")
    };
    // Retention deletes whole segments, so each record gets its own.
    let rolling = "--set log.roll.ms=1000";

    user.sees(&run(&format!("{rolling} --out kept"), MARCH_MS), 0, &["out has 2 of 2 keys"]);
    assert!(user.read("kept/scenario.toml").contains("3283201000"), "7 days, 31 days, and the second after midnight");
    user.sees(&run(&format!("{rolling} --set retention.ms=604800000"), MARCH_MS), 0, &["out has 2 of 2 keys"]);
    user.sees(&run(rolling, MARCH_MS / 1000), 10, &["out lacks 1 of 2 keys", "Kafka expects milliseconds"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn computed_values_are_only_counted_on_request_and_a_missing_copy_still_fails() {
    let user = user("lamp\t30\nlamp\t10\nlamp\t50\n");
    let run = |flags: &str, values: &[u8]| {
        let records: Vec<_> = values.iter().map(|value| format!("lamp {value} -1")).collect();
        format!("{RUN} --expect at-least-once {flags} -- ./write {}", records.join(" "))
    };

    user.sees(&run("", &[30, 30, 50]), 11, &["one value of a key in place of another", "add --changes-values"]);
    user.sees(&run("--changes-values", &[30, 30, 50]), 0, &["out has 3 of 3 records"]);
    user.sees(&run("--changes-values", &[30, 50]), 10, &["lost records: out lacks 1 of 3", "--changes-values"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn counted_copies_prove_nothing_once_a_repeated_key_was_read_again() {
    let user = crate::guests::user("", "./copy; test $1 = once || ./copy");
    user.write("input", "lamp\t30\nlamp\t10\n");
    let run =
        |flags: &str| format!("run one.toml --seed 1 --topic in --topic out --copies in:out --input input {flags}");

    user.sees(&run("--changes-values -- sh app.sh once"), 0, &[]);
    user.sees(&run("--changes-values -- sh app.sh twice"), 11, &["a second copy can hide the loss"]);
    user.sees(&run("--changes-values --check true -- sh app.sh twice"), 0, &[]);
    user.sees(&run("-- sh app.sh twice"), 0, &[]);
}

#[test]
fn the_output_of_kcat_needs_its_format() {
    let user = crate::user::User::new();
    user.write(
        "input",
        r#"{"topic":"in","partition":0,"offset":0,"tstype":"create","ts":1,"broker":1,"key":null,"payload":"a"}"#,
    );
    user.sees("serve --port 0 --feed in --input input -- true", 14, &["looks like the output of `kcat -J`"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn empty_headers_are_written_if_they_fit_into_a_record_and_refused_with_their_line_otherwise() {
    let line = |count: usize| {
        format!(
            r#"{{"key":"a","value":"{}","headers":[{}]}}"#,
            "v".repeat(980_001),
            vec![r#""",null"#; count].join(",")
        )
    };
    let user = user(&line(9999));
    let run = format!("{RUN} --input-format json --expect at-least-once -- ./write a 1 -1");
    user.sees(&run, 0, &["out has 1 of 1 key"]);

    user.write("input", &line(10_000));
    user.sees(&run, 14, &["line 1: its record has more than 1000000 bytes with its headers"]);
}
