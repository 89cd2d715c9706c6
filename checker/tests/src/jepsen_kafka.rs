use checker::{CheckOutcome, CheckedHistory, Options, Verdict, check_recorded_history};
use std::fmt::Write;

/// Writes EDN. Each entry is `process outcome :f steps`. Steps are `send key value@offset` and `poll key value@offset … key …`,
/// separated by `; `. For `assign` and `subscribe`, the keys follow.
fn history(ops: &[&str]) -> String {
    let mut text = String::new();
    for op in ops {
        let mut words = op.splitn(4, ' ');
        let mut word = || words.next().unwrap_or_default();
        let (process, outcome, name, rest) = (word(), word(), word(), word());
        let mut write = |kind: &str, value: &str, more: &str| {
            writeln!(text, "{{:process {process}, :type :{kind}, :f :{name}, :value {value}{more}}}")
                .expect("a string");
        };
        if matches!(name, "assign" | "subscribe") {
            let (keys, more) = match rest.strip_suffix(" from-beginning") {
                Some(keys) => (keys, ", :seek-to-beginning? true"),
                None => (rest, ""),
            };
            let keys = format!("[{}]", keys.split(' ').map(|key| format!(":{key}")).collect::<Vec<_>>().join(" "));
            write("invoke", &keys, more);
            write(outcome, &keys, more);
            continue;
        }
        let (steps, rebalanced) = rest.split_once(" rebalanced ").unwrap_or((rest, ""));
        let more =
            if rebalanced.is_empty() { String::new() } else { format!(", :rebalance-log [{{:keys [:{rebalanced}]}}]") };
        let (asked, answered): (Vec<String>, Vec<String>) = steps.split("; ").map(step).unzip();
        write("invoke", &format!("[{}]", asked.join(" ")), "");
        if outcome != "open" {
            write(outcome, &format!("[{}]", answered.join(" ")), &more);
        }
    }
    text
}

fn step(step: &str) -> (String, String) {
    let mut words = step.split(' ');
    if words.next() == Some("send") {
        let (key, record) = (words.next().expect("a key"), words.next().expect("a value"));
        let answered = match record.split_once('@') {
            Some((value, offset)) => format!("[{offset} :{value}]"),
            None => format!(":{record}"),
        };
        let value = record.split('@').next().expect("a value");
        return (format!("[:send :{key} :{value}]"), format!("[:send :{key} {answered}]"));
    }
    let mut answered = String::from("[:poll {");
    let mut open = false;
    for word in words {
        match word.split_once('@') {
            Some((value, offset)) => write!(answered, "[{offset} :{value}] ").expect("a string"),
            None => {
                write!(answered, "{}:{word} [", if open { "] " } else { "" }).expect("a string");
                open = true;
            }
        }
    }
    answered.push_str(if open { "]}]" } else { "}]" });
    ("[:poll]".to_owned(), answered)
}

fn judged(ops: &[&str]) -> CheckedHistory {
    let text = history(ops);
    check_recorded_history(&text, &Options::default()).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// The checks that are violated.
#[track_caller]
fn violated(ops: &[&str]) -> Vec<String> {
    violations(&judged(ops))
}

#[track_caller]
fn violations(judged: &CheckedHistory) -> Vec<String> {
    let violated = judged.checks.iter().filter(|check| check.outcome == CheckOutcome::Violation);
    let names: Vec<String> = violated.map(|check| check.id.clone()).collect();
    assert_eq!(judged.verdict == Verdict::Violation, !names.is_empty());
    names
}

fn outcome(ops: &[&str], id: &str) -> CheckOutcome {
    judged(ops).checks.into_iter().find(|check| check.id == id).expect(id).outcome
}

const NONE: [&str; 0] = [];

#[test]
fn a_history_in_good_order_passes() {
    let good = [
        "0 ok send send x a@0; send x b@1; send y c@0",
        "1 ok assign x y",
        "1 ok poll poll x a@0 y c@0",
        "1 ok txn poll x b@1; send z d@4",
        "2 ok poll poll z d@4",
    ];
    assert_eq!(violated(&good), NONE);
    assert_eq!(judged(&good).verdict, Verdict::Pass);
    assert_eq!(judged(&good[..2]).verdict, Verdict::Pass, "no offset has two values");
    assert_eq!(judged(&good[1..2]).verdict, Verdict::Inconclusive);
}

#[test]
fn an_offset_with_two_values_is_inconsistent() {
    assert_eq!(violated(&["0 ok send send x a@5", "1 ok send send x b@5"]), ["inconsistent-offset"]);
    // The first may not have been committed, until a consumer reads a part of it.
    let unknown = ["0 info send send x a@0; send y c", "1 ok send send x b@0"];
    assert_eq!(violated(&unknown), NONE);
    assert_eq!(violated(&[&unknown[..], &["2 ok poll poll y c@5"]].concat()), ["inconsistent-offset"]);
}

#[test]
fn a_value_at_two_offsets_is_a_duplicate() {
    assert_eq!(violated(&["0 ok send send x a@0; send x b@1", "1 ok poll poll x a@0 b@1 a@2"]), ["duplicate"]);
    assert_eq!(violated(&["0 ok send send x a@1", "1 ok poll poll x a@0"]), ["duplicate"]);
}

#[test]
fn what_an_aborted_transaction_sent_is_not_polled() {
    let send = "0 fail txn send x a; send y b";
    assert_eq!(violated(&[send, "1 ok poll poll x a@0"]), ["aborted-read"]);
    assert_eq!(violated(&[send, "1 fail txn poll x a@0; send z c"]), ["aborted-read"]);
    assert_eq!(violated(&["0 info txn send x a; send y b", "1 ok poll poll x a@0"]), NONE);
}

#[test]
fn a_transaction_does_not_poll_what_it_sent() {
    assert_eq!(violated(&["0 ok txn send x a@0; poll x a@0"]), ["precommitted-read"]);
}

#[test]
fn only_values_that_were_sent_are_polled() {
    assert_eq!(violated(&["0 ok send send x a@0", "1 ok poll poll x a@0 z@1"]), ["garbage-read"]);
}

#[test]
fn an_acknowledged_value_that_readers_passed_is_lost() {
    let sends = ["0 ok send send x a@0", "0 ok send send x b@1; send x d@3", "1 info send send x c"];
    assert_eq!(violated(&sends), NONE);
    let lost = judged(&[&sends[..], &["2 ok poll poll x c@2"]].concat());
    let lost = &lost.checks[0];
    // d is after the last record read, so it may be read later.
    assert_eq!((lost.id.as_str(), lost.violations_in_all), ("lost-write", 2));
    // b was written at the offset of a.
    let overwritten = ["0 ok send send x a@0", "0 ok send send x b@0; send x c@2", "1 ok poll poll x b@0 c@2"];
    assert!(violated(&overwritten).contains(&"lost-write".to_owned()));
    // If a part of a transaction was read, the transaction has committed.
    let part = ["0 info txn send x a; send y b@0", "1 info send send y c", "2 ok poll poll y c@1"];
    assert_eq!(violated(&part), NONE);
    assert_eq!(violated(&[&part[..], &["3 ok poll poll x a@0"]].concat()), ["lost-write"]);
}

#[test]
fn a_tail_that_a_read_from_the_beginning_misses_is_unseen() {
    let sends = ["0 ok send send x a@0", "0 ok send send x b@1"];
    let polled = [&sends[..], &["1 ok poll poll x a@0"]].concat();
    assert_eq!((violated(&polled), outcome(&polled, "unseen")), (Vec::new(), CheckOutcome::Vacuous));
    let finally = [&sends[..], &["2 ok assign x from-beginning", "2 ok poll poll x a@0", "2 ok poll poll"]].concat();
    assert_eq!(violated(&finally), ["unseen"]);
    let complete = [&finally[..], &["2 ok poll poll x b@1"]].concat();
    assert_eq!(violated(&complete), NONE);
}

#[test]
fn polls_of_one_process_leave_nothing_out() {
    let sends = "9 ok send send x a@0; send x b@1; send x c@2; send x d@3";
    let skips = |middle: &str| {
        violated(&[sends, "0 ok poll poll x a@0", middle, "0 ok poll poll x c@2 d@3", "1 ok poll poll x b@1"])
    };
    assert_eq!(skips("2 ok poll poll x a@0"), ["poll-skip"]);
    assert_eq!(skips("0 ok assign x y"), ["poll-skip"]);
    assert_eq!(skips("0 ok assign y"), NONE);
    assert_eq!(skips("0 info assign y"), NONE);
    assert_eq!(skips("0 fail assign y"), ["poll-skip"]);
    assert_eq!(skips("0 ok subscribe x"), NONE, "a subscriber may have lost the partition between the polls");
    assert_eq!(skips("0 ok poll poll x b@1"), NONE);
    // An offset without a record is not a skipped record.
    assert_eq!(violated(&["9 ok send send x a@0; send x b@5", "0 ok poll poll x a@0", "0 ok poll poll x b@5"]), NONE);
}

#[test]
fn polls_of_one_process_do_not_go_back() {
    let sends = "9 ok send send x a@0; send x b@1; send x c@2";
    let back = |middle: &str| violated(&[sends, "0 ok poll poll x a@0 b@1 c@2", middle, "0 ok poll poll x b@1 c@2"]);
    assert_eq!(back("1 ok poll poll"), ["nonmonotonic-poll"]);
    assert_eq!(back("0 ok subscribe x y"), NONE);
    let from_beginning = [sends, "0 ok poll poll x a@0 b@1 c@2", "0 ok assign x from-beginning"];
    assert_eq!(violated(&[&from_beginning[..], &["0 ok poll poll x a@0 b@1 c@2"]].concat()), NONE);
    assert!(
        violated(&[&from_beginning[..], &["0 ok poll poll x b@1 c@2"]].concat()).contains(&"contiguity".to_owned())
    );
}

#[test]
fn after_a_failed_transaction_a_consumer_goes_on_or_goes_back() {
    let begin =
        ["9 ok send send x a@0; send x b@1; send x c@2; send x d@3", "0 ok txn poll x a@0", "0 fail txn poll x b@1"];
    let then = |next: &str| violated(&[&begin[..], &[next, "1 ok poll poll x a@0 b@1 c@2 d@3"]].concat());
    assert_eq!(then("0 ok txn poll x b@1"), NONE);
    assert_eq!(then("0 ok txn poll x c@2"), NONE);
    assert_eq!(then("0 ok txn poll x d@3"), ["poll-skip"]);
    assert_eq!(then("0 ok txn poll x a@0"), ["nonmonotonic-poll"]);
    assert_eq!(then("0 info txn poll x d@3"), ["poll-skip"]);
}

#[test]
fn within_a_transaction_polls_go_on() {
    let sends = "9 ok send send x a@0; send x b@1; send x c@2";
    assert_eq!(violated(&[sends, "0 ok txn poll x a@0; poll x c@2", "1 ok poll poll x b@1"]), ["poll-skip"]);
    assert_eq!(violated(&[sends, "0 ok poll poll x a@0 b@1; poll x b@1 c@2"]), ["nonmonotonic-poll"]);
    assert_eq!(violated(&[sends, "0 ok poll poll x a@0 c@2", "1 ok poll poll x b@1"]), ["contiguity"]);
    let rebalanced = [sends, "0 ok txn poll x a@0; poll x c@2 rebalanced x", "1 ok poll poll x b@1"];
    assert_eq!(violated(&rebalanced), NONE);
}

#[test]
fn sends_of_one_process_keep_their_order() {
    let overtaken = ["0 ok send send x b@1", "0 ok send send x a@0"];
    assert_eq!(violated(&overtaken), ["nonmonotonic-send", "l1-append-order"]);
    assert_eq!(violated(&["0 ok txn send x b@1; send x a@0"]), ["nonmonotonic-send"]);
    // Transactions do not isolate writes.
    let mixed = ["0 ok txn send x a@0; send x c@2", "1 ok txn send x b@1"];
    assert_eq!(violations(&together(&mixed)), NONE);
    assert_eq!(violated(&mixed), ["l1-append-order"]);
}

#[test]
fn an_append_that_was_acknowledged_before_another_was_sent_has_the_lower_offset() {
    assert_eq!(violated(&["0 ok send send x b@1", "1 ok send send x a@0"]), ["l1-append-order"]);
    assert_eq!(violated(&["0 ok send send x a@0", "1 ok send send x b@1"]), NONE);
    assert_eq!(violations(&together(&["0 ok send send x b@1", "1 ok send send x a@0"])), NONE);
    // The offset is known from a reader.
    let read = ["0 ok send send x b@1", "1 info send send x a", "2 ok poll poll x a@0 b@1"];
    assert_eq!(violated(&read), ["l1-append-order"]);
}

/// All at the same time.
fn together(ops: &[&str]) -> CheckedHistory {
    let text = history(ops);
    let (invoked, returned): (Vec<&str>, Vec<&str>) = text.lines().partition(|line| line.contains(":type :invoke"));
    check_recorded_history(&[invoked, returned].concat().join("\n"), &Options::default()).expect("a history")
}

#[test]
fn transactions_that_poll_each_other_are_a_cycle_but_mixed_writes_are_not() {
    let each_other = ["0 ok txn send x a@0; poll y b@0", "1 ok txn send y b@0; poll x a@0"];
    assert_eq!(violations(&together(&each_other)), ["transaction-cycle"]);
    let mixed = ["0 ok txn send x a@0; send y d@1", "1 ok txn send x b@1; send y c@0"];
    assert_eq!(violations(&together(&mixed)), NONE);
    let by_writes = ["0 ok txn send x a@0; poll y c@0", "1 ok txn send x b@1; send y c@0"];
    assert_eq!(violations(&together(&by_writes)), NONE);
}

#[test]
fn records_are_not_polled_before_they_are_sent() {
    assert_eq!(violated(&["0 ok poll poll x a@0", "1 ok send send x a@0"]), ["future-read"]);
    assert_eq!(violated(&["0 ok poll poll x a@0", "0 ok send send x a@0"]), ["future-read"]);
    let transactions = ["0 ok txn poll x a@0; send y b@0", "1 ok txn send x a@0; send y c@1"];
    assert!(violated(&transactions).contains(&"future-read".to_owned()));
}

#[test]
fn evidence_uses_the_names_and_lines_of_the_file() {
    let judged = judged(&[
        "0 ok send send x a@0; send x b@1",
        "0 fail txn send x e; send y f",
        "1 ok poll poll x a@0 c@2",
        "2 info txn send x c; send y d@0",
        "2 ok poll poll x e@4",
        "3 open send send y g",
    ]);
    let text = judged.checks.iter().flat_map(|check| &check.violations).map(|violation| {
        format!("{}: {}\n    {}\n", violation.check, violation.guarantee, violation.evidence.join("\n    "))
    });
    insta::assert_snapshot!(text.collect::<String>());
}

#[test]
fn invalid_operations_are_reported_with_their_line() {
    let op = |name: &str, value: &str| format!("{{:process 0, :type :invoke, :f :{name}, :value {value}}}\n");
    let texts = [
        op("send", "[[:send 1 2] [:send 1]]"),
        op("poll", "[[:poll {1 [[0]]}]]"),
        op("poll", "[[:poll {1 [[-3 5]]}]]"),
        op("send", "3"),
        op("assign", "3"),
        op("seek", "[3]"),
        op("send", "[[:send 1 2]]") + "{:process 1, :type :invoke, :f :send, :value [[:send 1 2]]}",
        op("txn", "[[:poll] [:poll]]") + "{:process 0, :type :ok, :f :txn, :value [[:poll {}]]}",
    ];
    let contradiction = op("send", "[[:send 1 2]]") + "{:process 0, :type :ok, :f :send, :value [[:send 1 [0 3]]]}";
    let texts = [&texts[..], &[contradiction]].concat();
    let options = Options { model: Some(checker::Model::Kafka), ..Options::default() };
    let text =
        texts.iter().map(|text| format!("{text}\n    {}\n", check_recorded_history(text, &options).expect_err(text)));
    insta::assert_snapshot!(text.collect::<String>());
}
