//! `trial check` with the files of other tools.

use super::outcome;

/// Checks a history, and asserts the exit code and a part of the output. Returns the output.
#[track_caller]
fn check(history: &str, flags: &[&str], code: i32, part: &str) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("history.edn"), history).expect("a file");
    let (stdout, stderr, found) = outcome(folder.path(), &[&["check", "."], flags].concat());
    let output = stdout + &stderr;
    assert!(found == Some(code) && output.contains(part), "{history}\n{found:?}: {output}");
    output
}

/// The `history.txt` of one process. Each operation is a function, its argument and its result.
fn sequence(operations: &[[&str; 3]]) -> String {
    let lines =
        operations.iter().map(|[f, asked, result]| format!("0\t:invoke\t:{f}\t{asked}\n0\t:ok\t:{f}\t{result}\n"));
    lines.collect::<Vec<_>>().concat()
}

#[test]
fn operations_are_found_among_the_other_lines_of_a_log() {
    for prefix in [
        "2026-01-05 10:00:01,000{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
        "INFO [2026-01-05 10:00:01,000] jepsen worker 0 - jepsen.print ",
        "[worker] INFO jepsen.util - [ 1350 ] ",
    ] {
        let log = |value: &str| {
            format!(
                "[main] INFO jepsen.core: Running test:\n{{:generator\n #object[jepsen.util.Forgettable]}}\n\
                 {prefix}0\t:invoke\t:write\t1\r\n{prefix}:nemesis\t:info\t:kill\t#<Process 1>\n{prefix}3 nodes are up\n\
                 {prefix}0\t:info\t:write\t1\tindeterminate: \"reset (\n\tat jepsen.util$timeout(util.clj:1)\n\
                 {prefix}1\t:invoke\t:read\tnil\n{prefix}1\t:ok\t:read\t{value}\nAnalysis:\n1\t:ok\t:read\t9"
            )
        };
        check(&log("1"), &[], 0, "2 operations");
        check(&log("2"), &[], 10, "read → 2 (line 9)");
        check(&log("[1 ...]"), &[], 14, "line 10: the value is abbreviated");
        check(&log("1").repeat(2), &[], 14, "a second test");
    }
}

#[test]
fn only_the_operations_of_a_log_must_be_utf_8() {
    let log = b"INFO jepsen.core - \xa9\nINFO jepsen.util - 0 :invoke :write ";
    assert!(checker::decode_history([&log[..], b"1"].concat()).is_ok());
    assert!(checker::decode_history([&log[..], b"\"\xa9\""].concat()).is_err_and(|error| error.starts_with("line 2")));
}

#[test]
fn a_first_value_that_nobody_wrote_points_to_the_flag() {
    check(&sequence(&[["read", "nil", "0"]]), &[], 10, "if yours start with 0, set --initial");
}

#[test]
fn only_errors_have_several_lines_in_history_txt() {
    let read = sequence(&[["read", "nil", "1"]]);
    check(
        &format!("\u{feff}1  :invoke :write 1\n1  :info   :write 1 ERROR: timeout\n  Hint: retry\n{read}"),
        &[],
        0,
        "2 operations",
    );
    check(&format!("{read}  Hint: retry\n"), &[], 14, "line 3: expected an operation");
}

#[test]
fn json_is_read_as_an_array_and_as_lines() {
    for (outcome, code, part) in [("ok", 0, "list-append"), ("fail", 10, "G1a")] {
        let history = serde_json::json!([
            {"process": "nemesis", "type": "info", "f": "kill", "value": {"n1": 0.5}},
            {"process": 0, "type": "invoke", "value": [["append", "a/b", 5]]},
            {"process": 0, "type": outcome, "value": [["append", "a/b", 5]]},
            {"process": 1, "type": "invoke", "f": "read", "value": [["r", "a/b", null]]},
            {"process": 1, "type": "ok", "f": "read", "value": [["r", "a/b", [5]]]},
        ]);
        let lines: Vec<String> = history.as_array().expect("an array").iter().map(ToString::to_string).collect();
        for text in [history.to_string().replacen('/', "\\/", 1), format!("{history:#}"), lines.join("\n")] {
            check(&text, &[], code, part);
        }
    }
    check("[{\"process\": \"0\", \"type\": \"invoke\"}]", &[], 14, ":process must be a number");
}

#[test]
fn each_independent_key_is_a_register() {
    let history = |asked, result| {
        let cas = ["cas", "[0 [3 4]]", "[0 [3 4]]"];
        sequence(&[["write", "[0 3]", "[0 3]"], cas, ["write", "[1 7]", "[1 7]"], ["read", asked, result]])
    };
    check(&history("[0 nil]", "[0 4]"), &[], 0, "cas-register");
    check(&history("[0 nil]", "[0 3]"), &[], 10, "key 0: no order");
    check(&history("[0 nil]", "[1 7]"), &[], 14, "line 8: key 1 was returned");
    check(&history("[0 nil]", "4"), &[], 14, "line 8: expected [key value]");
    check(&history("nil", "[0 4]"), &[], 14, "ambiguous, because all values are pairs; pass --independent");
    check(&history("nil", "[0 4]"), &["--independent"], 0, "PASS");
    check(&history("nil", "[0 4]"), &["--independent=false"], 10, "FAIL");
    check(&sequence(&[["write", "[0 3]", "[0 3]"], ["read", "nil", "[0 3]"]]), &[], 0, "PASS");
}

#[test]
fn reads_of_collections_do_not_decide_the_model() {
    check(&sequence(&[["read", "nil", "{0 100}"]]), &[], 14, "--model register");
}

#[test]
fn a_failed_operation_has_no_effect_and_observes_nothing() {
    for (value, code) in [("1", 0), ("2", 10), ("nil", 10)] {
        let history = "0 :invoke :cas [1 2]\n0 :fail :cas [1 2]\n".to_owned() + &sequence(&[["read", "nil", value]]);
        check(&history, &["--initial", "1"], code, "cas-register");
    }
    check(&sequence(&[["get", "nil", "1"]]), &["--initial", "1"], 14, "--initial applies only");
}

#[test]
fn times_may_decrease_unless_they_contradict_the_lines() {
    let history = |lines: [(u8, &str, u8); 4]| {
        lines
            .map(|(process, kind, time)| format!("{{:process {process} :type :{kind} :f :read :time {time}}}\n"))
            .concat()
    };
    check(&history([(0, "invoke", 2), (1, "invoke", 1), (0, "ok", 4), (1, "ok", 3)]), &[], 0, "PASS");
    check(&history([(0, "invoke", 3), (0, "ok", 4), (1, "invoke", 1), (1, "ok", 2)]), &[], 14, "line 4: out of order");
}

#[test]
fn the_size_of_a_history_is_limited() {
    let history = sequence(&[["read", "nil", "nil"]]);
    check(&history, &["--max-size", &history.len().to_string()], 0, "PASS");
    check(&history, &["--max-size", &(history.len() - 1).to_string()], 14, "--max-size");
    let (_, stderr, code) = outcome(".".as_ref(), &["check", "/dev/zero", "--max-size", "1MiB"]);
    assert!(code == Some(14) && stderr.contains("larger than the limit of 1MiB"), "{stderr}");
    check("\0\0\0", &[], 14, "NUL");
}

#[test]
fn text_of_a_history_cannot_control_a_terminal_or_a_ci_log() {
    for (history, code) in [
        ("[{\"process\": 0, \"type\": \"\u{1b}[2J\n::error::marker\"}]", 14),
        (r#"{"context": {"incomplete": "\u001b[2J\u009b\n::error::marker"}}"#, 11),
        (&sequence(&[["read", "nil", "\"\u{1b}[2J ##[error]marker\""]]), 10),
    ] {
        for format in ["text", "json"] {
            let output = check(history, &["--format", format], code, "marker");
            assert!(!output.contains(['\u{1b}', '\u{9b}']) && !output.contains("##["), "{output:?}");
            assert!(!output.lines().any(|line| line.trim_start().starts_with("::")), "{output:?}");
        }
    }
}
