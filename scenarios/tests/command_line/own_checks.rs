//! `--feed`, `--check`, `--expect same-result`, and assertions inside the program.

use crate::guests::user;

const FEED: &str = "--topic in --topic out --feed in --records 20";
const REFUSAL: &str = "[[step]]\nat = '0s'\nrefuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }";

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_check_gets_the_files_and_the_input_and_heads_the_report() {
    let user = user(REFUSAL, "./copy $1 > $KAFKA_TRIAL_DIR/log");
    user.write(
        "check",
        "wc -l < $KAFKA_TRIAL_INPUT; tail -n 1 $KAFKA_TRIAL_DIR/log; grep -q 'error 0' $KAFKA_TRIAL_DIR/log",
    );
    for (verb, out) in [("run", "a"), ("serve --port 0", "b")] {
        let line = format!("{verb} one.toml {FEED} --check ./check");
        user.sees(&format!("{line} -- sh app.sh"), 0, &["The check passed: 20 · <20 records from 0: error 0>."]);
        user.sees(
            &format!("{line} --out {out} -- sh app.sh careless"),
            10,
            &["The check failed with exit code 1: <20 records from 0: error 87>."],
        );
        user.sees(&format!("{line}s -- sh app.sh"), 11, &["the check could not start", "./checks"]);
    }

    user.sees("replay b", 10, &["error 87"]);
    user.sees("replay a -- sh app.sh careless", 2, &["trial replay a --check ./check -- sh app.sh careless"]);
    user.sees("replay a --check ./check -- sh app.sh careless", 10, &["error 87"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_check_is_tried_again_but_an_early_pass_does_not_count() {
    let user = user("", "./copy; cd $KAFKA_TRIAL_DIR; sleep 6; touch late; sleep 999");
    user.write("late", "test -f $KAFKA_TRIAL_DIR/late");
    user.write("early", "! ./late");
    let line = format!("run one.toml --seed 1 {FEED}");
    user.sees(&format!("{line} --quiet-time 1s --check ./late -- sh app.sh"), 0, &[]);
    user.sees(&format!("{line} --check ./early -- sh app.sh"), 10, &["The check failed 5 times"]);
    user.sees(&format!("{line} --check true --time-limit 5s -- sleep 999"), 10, &["had not caught up"]);
    user.sees(&format!("{line} --check true --rate 1 -- ./copy"), 11, &["before --rate had written"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_result_is_compared_with_that_without_faults() {
    let user = user(REFUSAL, "");
    let line = format!("run one.toml --seed 1 {FEED} --expect same-result --");
    user.sees(
        &format!("{line} ./copy"),
        0,
        &["20 accepted inputs had the same results as without faults, in topic out"],
    );
    user.sees(&format!("{line} ./copy careless"), 10, &["20 of 20 accepted inputs are missing from topic out"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_false_assertion_survives_a_power_loss_and_a_campaign_lists_what_never_held() {
    let script = r#"say() { echo '{"antithesis_assert":{"id":"'$1'","assert_type":"'$2'","hit":true,"must_hit":true,"condition":'$3'}}'; }
        (say rare sometimes false; say usual sometimes true; say sound always $1) >> $ANTITHESIS_SDK_LOCAL_OUTPUT; ./copy"#;
    let user = user("", script);
    let printed =
        user.sees(&format!("explore one.toml --runs 2 {FEED} -- sh app.sh true"), 0, &["held in no run: rare"]);
    assert!(!printed.contains("run: usual"), "{printed}");
    user.sees(
        &format!("serve one.toml --port 0 {FEED} -- sh app.sh false"),
        10,
        &["An assertion of the command failed: sound."],
    );

    user.write("off.toml", &(user.read("one.toml") + "[[step]]\nat = '0s'\npower-off-command = { down = '1s' }"));
    user.write("first.sh", "mkdir $KAFKA_TRIAL_DIR/once && sync && exec sh app.sh false; ./copy");
    user.sees(&format!("run off.toml {FEED} -- sh first.sh"), 10, &["failed: sound."]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn flags_that_contradict_each_other_are_refused() {
    let user = user("", "");
    for (line, why) in [
        ("run one.toml --check true", "--check needs a command"),
        ("run one.toml --check= -- true", "expected a command"),
        ("run one.toml --feed in --expect exactly-once --check true -- true", "needs --copies"),
        ("run one.toml --feed in --rate 1/h -- true", "12h"),
        ("run one.toml --copies in:out,in --expect at-least-once -- true", "different topics"),
        ("serve --check true", "need a command"),
        ("hunt --real-time --system shop.toml", "--system needs the simulation"),
    ] {
        user.sees(line, 2, &[why]);
    }
}
