//! What a report says about the cause of an application's failure.

use crate::guests::{COPIES, user};

const RUN: &str = "run one.toml --seed 1 --no-files";

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn color_codes_are_removed_from_the_output_of_a_command_and_of_its_check() {
    let script = r"printf '\033[31mERROR\033[39m \033[38;5;3m[Billing]\033[39m no prices\n'; exit 1";
    let user = user("", script);
    user.write("shop.toml", "service.db.command = 'sleep 1000'\ncheck.command = 'sh app.sh'");

    for application in ["-- sh app.sh", "--system shop.toml"] {
        user.sees(&format!("{RUN} {application}"), 10, &["ERROR [Billing] no prices"]);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_refused_api_version_begins_the_failure_unless_the_application_has_worked_since() {
    let create_topics = r#"
        exec 3<>/dev/tcp/127.0.0.1/${KAFKA_BOOTSTRAP_SERVERS##*:}
        printf '\0\0\0\23\0\23\0\1\0\0\0\1\0\0\0\0\0\0\0\0\0\0\0' >&3
        read -t 1 <&3
        $1
        exit 1"#;
    let user = user("", create_topics);
    let refusal = "A client sent CreateTopics v1, which Kafka 4 refuses; upgrade the client, or try --kafka 3.9.1.";

    for (work, is_first) in [("true", true), ("./copy", false)] {
        let report = user.json(&format!("{RUN} {COPIES} -- bash app.sh {work}"));
        assert_eq!(report["failure"].as_str().unwrap().starts_with(refusal), is_first, "{report:#}");
        assert_eq!(report["assumptions"].to_string().contains(refusal), !is_first, "{report:#}");
        assert!(!report["failure"].to_string().contains("security.protocol"));
    }

    // An older cluster would have accepted the request.
    for (version, needs_waiver) in [("3.9", true), ("4.3", false)] {
        let report = user.json(&format!("{RUN} {COPIES} --set kafka.version={version} -- bash app.sh ./copy"));
        assert_eq!(report["requirements"].to_string().contains("--waive removed-api:CreateTopics"), needs_waiver);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_silent_probe_for_ipv6_is_not_named_as_a_cause() {
    for (redirection, is_named) in [("", true), ("2>/dev/null", false)] {
        let script = format!("LC_ALL=C; (: </dev/tcp/::1/9092) {redirection}; exit 1");
        let user = user("", &script);
        let printed = user.sees(&format!("{RUN} -- bash app.sh"), 10, &[]);
        assert_eq!(printed.contains("asked for IPv6"), is_named, "{printed}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn an_application_that_falls_silent_after_a_fault_hangs_before_the_time_limit() {
    // The first process copies a part of the input. Only the second process pauses before its work.
    let script = r"
        echo >> /tmp/starts
        case $(wc -l < /tmp/starts) in
            1) ./copy; sleep 0.5 ;;
            2) sleep $1 ;;
        esac
        ./copy
        sleep 1000";
    let user = user("[[step]]\nat = '1s'\nkill-command = { down = '1s' }", script);

    let run = format!("{RUN} {COPIES} --rate 10/s");
    let hang = ["The command hung: it stood still for 33", "had stopped fetching", "raise --time-limit"];
    let printed = user.sees(&format!("{run} -- sh app.sh 400"), 10, &hang);
    assert!(!printed.contains("time limit"), "{printed}");
    for slow in ["-- sh app.sh 300", "--time-limit 700s -- sh app.sh 400"] {
        user.sees(&format!("{run} {slow}"), 0, &["out has 20 of 20 keys of in"]);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_passing_run_names_a_process_that_wakes_up_very_often() {
    let script = "mkfifo /tmp/silent; exec 3<>/tmp/silent; while ((SECONDS < 12)); do read -t $1 <&3; done; ./copy";
    let user = user("", script);

    for (pause, is_named) in [("0.001", true), ("0.1", false)] {
        let printed = user.sees(&format!("{RUN} {COPIES} -- bash app.sh {pause}"), 0, &[]);
        assert_eq!(printed.contains("Timers woke the command"), is_named, "{printed}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hang_names_a_process_that_wakes_up_very_often() {
    let script = "mkfifo /tmp/silent; exec 3<>/tmp/silent; ./copy; while :; do read -t $1 <&3; done";
    let user = user("", script);

    for (pause, is_named) in [("0.001", true), ("0.1", false)] {
        let words = format!("{RUN} {COPIES} --rate 10/s --time-limit 3s -- bash app.sh {pause}");
        let printed = user.sees(&words, 10, &[]);
        assert_eq!(printed.contains("Timers woke the command"), is_named, "{printed}");
        assert!(!printed.contains("its last output"), "{printed}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_reduced_step_names_the_service_that_it_has_hit() {
    let kill = "run.duration = '5s'\n[[step]]\nat = '1s'\nkill-command = { down = '1s' }";
    let user = user(kill, "echo >> $KAFKA_TRIAL_DIR/starts; exec sleep 1000");
    let system = "service.ledger.command = 'sh app.sh'\nservice.load = { command = 'sleep 3', once = true }\n\
                  check.command = 'test $(wc -l < $KAFKA_TRIAL_HOSTS/ledger/starts) = 1'";
    user.write("shop.toml", system);

    let hunt = user.json("hunt one.toml --runs 1 --tries 1 --system shop.toml");
    assert_eq!(hunt["failures"][0]["rate"]["faults"][0]["kill-command"]["service"], "ledger", "{hunt:#}");
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_ends_with_the_failed_check_and_its_fault_in_words() {
    let user = crate::systems::user("");
    let printed = user.sees("hunt one.toml --runs 1 --tries 1 --system shop.toml", 10, &[]);

    let (_, ending) = printed.split_once("FAIL").unwrap();
    assert!(ending.contains("The check failed with exit code 1: rows"), "{printed}");
    assert!(ending.contains("Faults a message from db to load is lost, and its connection breaks"), "{printed}");
    assert!(!printed.contains("records lost") && !printed.contains("worst run"), "{printed}");
}
