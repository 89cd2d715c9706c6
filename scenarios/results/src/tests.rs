//! Each test has a model of an application: a function from the records that it has applied to its final state.

use crate::{Baseline, Delivery, Destination, FinalState, Guarantee, Inputs, Kind, Outcome, Pace, Receipt, Row};
use crate::{Settings, Variation, WrittenFile};
use std::sync::Arc;
use std::time::Duration;

const COUNT: usize = 12;
const PARTITIONS: usize = 3;

/// `applied` has the indexes of the records in their order, and `time` differs between runs.
type Model = fn(applied: &[usize], time: u64) -> FinalState;

fn row(json: &str) -> Row {
    let mut row = Row::default();
    row.add("", json.as_bytes());
    row
}

fn table(state: &mut FinalState, name: &str, rows: impl IntoIterator<Item = String>) {
    state.add(Destination::new(Kind::Table, name, ""), rows.into_iter().map(|json| row(&json)));
}

fn record(state: &mut FinalState, topic: &str, key: Option<&str>, value: &str) {
    state.add_record(topic, (key.map(str::as_bytes), Some(value.as_bytes())), []);
}

fn payment(input: usize) -> String {
    format!(
        r#"{{"payment": "payment-{input}", "account": "account-{}", "cents": {}}}"#,
        input % PARTITIONS,
        100 + 7 * input
    )
}

fn distinct(applied: &[usize]) -> Vec<usize> {
    applied.iter().enumerate().filter(|(at, input)| !applied[..*at].contains(input)).map(|(_, input)| *input).collect()
}

fn all() -> Vec<usize> {
    (0..COUNT).collect()
}

fn all_but(lost: usize) -> Vec<usize> {
    (0..COUNT).filter(|input| *input != lost).collect()
}

/// The record comes again before the next one of its partition.
fn with_repeat(repeated: usize) -> Vec<usize> {
    [&all()[..=repeated], &all()[repeated..]].concat()
}

fn outcome(state: FinalState, delivered: &[usize]) -> Outcome {
    let mut outcome = Outcome { state, ..Outcome::default() };
    for (rank, input) in delivered.iter().enumerate() {
        let receipt = Receipt {
            topic: "in".into(),
            partition: (input % PARTITIONS) as i32,
            offset: (input / PARTITIONS) as i64,
            deliveries: Vec::new(),
        };
        let delivery = Delivery { at: Duration::from_secs(rank as u64), rank, is_first: true };
        outcome.receipts.entry(*input).or_insert(receipt).deliveries.push(delivery);
    }
    outcome
}

fn experiment(model: Model) -> impl Fn(&Variation) -> Result<Arc<Outcome>, String> {
    move |variation| {
        let applied = match &variation.pace {
            Pace::AsGiven => all(),
            // Another rate changes how the partitions interleave.
            Pace::Other => [1, 0].into_iter().chain(2..COUNT).collect(),
            Pace::Only(inputs) => inputs.clone(),
            Pace::Schedule(schedule) => schedule.iter().map(|(input, _)| *input).collect(),
        };
        Ok(Arc::new(outcome(model(&applied, 1000 + variation.seed), &applied)))
    }
}

fn learn(model: Model, settings: Settings) -> Result<Baseline, String> {
    let inputs = Inputs::of_records(all().into_iter().map(|input| row(&payment(input))).collect());
    Baseline::learn(inputs, settings, &experiment(model))
}

/// The evidence of the violations, and then the names of the requirements that prevent a pass.
fn judge_state(model: Model, settings: Settings, run: &Outcome) -> Vec<String> {
    let is_open = |name: &String| settings.waivers.iter().all(|waiver| waiver.to_string() != *name);
    let judgement = learn(model, settings.clone()).unwrap().judge(run, &experiment(model), None);
    let violations =
        judgement.checks.iter().flat_map(|check| &check.violations).map(|violation| violation.evidence.join("\n"));
    violations.chain(judgement.requirements.into_iter().map(|requirement| requirement.name).filter(is_open)).collect()
}

/// The application gets each record, and applies these.
fn judge(model: Model, applied: &[usize]) -> Vec<String> {
    let delivered = if applied.len() < COUNT { all() } else { applied.to_vec() };
    judge_state(model, Settings::default(), &outcome(model(applied, 7), &delivered))
}

fn waiving(name: &str) -> Settings {
    Settings { waivers: vec![name.parse().unwrap()], ..Settings::default() }
}

#[track_caller]
fn assert_fails(found: &[String], phrase: &str) {
    assert!(found.first().is_some_and(|evidence| evidence.contains(phrase)), "{found:?}");
}

const PASS: [String; 0] = [];

fn ledger(applied: &[usize], time: u64) -> FinalState {
    let mut state = FinalState::default();
    table(
        &mut state,
        "payments",
        distinct(applied).iter().map(|input| format!(r#"{{"id": "payment-{input}", "at": {time}}}"#)),
    );
    let accounts = (0..PARTITIONS).filter(|account| applied.iter().any(|input| input % PARTITIONS == *account));
    let cents = |account| {
        applied.iter().filter(|input| *input % PARTITIONS == account).map(|input| 100 + 7 * input).sum::<usize>()
    };
    table(
        &mut state,
        "balances",
        accounts.map(|account| format!(r#"{{"account": "account-{account}", "cents": {}}}"#, cents(account))),
    );
    state
}

#[test]
fn a_payment_that_is_added_twice_changes_a_total() {
    assert_eq!(judge(ledger, &all()), PASS);
    let found = judge(ledger, &with_repeat(4));
    assert_fails(&found, "table balances differs from a run without faults: account-1 has cents = 682, not 554");
    assert_fails(&found, "payment-4 was delivered twice");
    assert_fails(&found, "--waive field:table:balances:cents");
}

#[test]
fn a_waiver_takes_out_only_what_it_names() {
    let run = |applied: &[usize]| outcome(ledger(applied, 7), &all());
    for name in ["field:table:balances:cents", "destination:table:balances"] {
        assert_eq!(judge_state(ledger, waiving(name), &run(&with_repeat(4))), PASS);
        assert_fails(&judge_state(ledger, waiving(name), &run(&all_but(4))), "missing from table payments");
    }
    assert_fails(&judge_state(ledger, waiving("retries:table:balances"), &run(&with_repeat(4))), "cents");
}

fn forwarder(applied: &[usize], time: u64) -> FinalState {
    let mut state = FinalState::default();
    record(&mut state, "out", None, &format!(r#"{{"started": {time}}}"#));
    for input in applied {
        let value = format!(r#"{{"payment": "payment-{input}", "sent": "at {time} or so"}}"#);
        record(&mut state, "out", Some(&format!("account-{}", input % PARTITIONS)), &value);
    }
    state
}

#[test]
fn a_topic_may_repeat_records_but_may_not_lose_or_reorder_them() {
    assert_eq!(judge(forwarder, &with_repeat(4)), PASS);
    assert_eq!(judge(forwarder, &[&all()[..8], &all()[2..]].concat()), PASS);
    assert_fails(&judge(forwarder, &all_but(4)), "1 of 12 accepted inputs is missing from topic out");

    // The consumer has got the records in this order too, which a partition does not allow.
    assert_fails(
        &judge(forwarder, &[all_but(4), vec![4]].concat()),
        "account-1 has value.payment = payment-4, not payment-10",
    );
    assert_fails(
        &judge(forwarder, &[0, 4, 2, 3, 1, 5, 6, 7, 8, 9, 10, 11]),
        "the results for account-1 are in another order",
    );

    let exactly_once = Settings { guarantee: Some(Guarantee::ExactlyOnce), ..Settings::default() };
    assert_fails(&judge_state(forwarder, exactly_once, &outcome(forwarder(&with_repeat(4), 7), &all())), "more often");
}

#[test]
fn an_order_across_partitions_explains_a_difference() {
    let latest: Model = |applied, _| {
        let mut state = FinalState::default();
        table(&mut state, "latest", applied.last().map(|input| payment(*input)));
        state
    };
    assert_eq!(judge(latest, &[all_but(9), vec![9]].concat()), PASS);
    assert_fails(&judge(latest, &[all_but(6), vec![6]].concat()), "table latest");
}

/// Each delivery takes a number, so a repeat leaves a gap.
fn numbered(applied: &[usize], _: u64) -> FinalState {
    let mut state = FinalState::default();
    let number = |input: &usize| applied.iter().position(|other| other == input).unwrap() + 1;
    table(
        &mut state,
        "payments",
        distinct(applied).iter().map(|input| format!(r#"{{"id": {}, "payment": "payment-{input}"}}"#, number(input))),
    );
    applied.iter().for_each(|input| record(&mut state, "stored", None, &format!(r#"{{"id": {}}}"#, number(input))));
    state
}

#[test]
fn a_gap_in_a_sequence_is_no_difference_and_a_repeat_does_not_hide_a_loss() {
    assert_eq!(judge(numbered, &with_repeat(4)), PASS);

    let mut state = numbered(&with_repeat(4), 7);
    state.rows.get_mut(&Destination::new(Kind::Topic, "stored", "")).unwrap().pop();
    assert_fails(&judge_state(numbered, Settings::default(), &outcome(state, &with_repeat(4))), "topic stored");
}

#[test]
fn a_count_of_attempts_and_a_log_of_deliveries_need_a_waiver() {
    let attempts: Model = |applied, _| {
        let mut state = FinalState::default();
        let count = |input: &usize| applied.iter().filter(|other| *other == input).count();
        table(
            &mut state,
            "jobs",
            distinct(applied)
                .iter()
                .map(|input| format!(r#"{{"id": "payment-{input}", "attempts": {}}}"#, count(input))),
        );
        state
    };
    assert_eq!(judge(attempts, &with_repeat(4)), ["retries:table:jobs"]);
    let run = |applied: &[usize]| outcome(attempts(applied, 7), &all());
    assert_eq!(judge_state(attempts, waiving("retries:table:jobs"), &run(&with_repeat(4))), PASS);
    assert_fails(&judge_state(attempts, waiving("retries:table:jobs"), &run(&all_but(4))), "missing");

    let inserts: Model = |applied, _| {
        let mut state = FinalState::default();
        table(&mut state, "audit", applied.iter().map(|input| payment(*input)));
        state
    };
    assert_fails(&judge(inserts, &with_repeat(4)), "1 of 12 accepted inputs is in table audit more often");
}

#[test]
fn a_dead_letter_is_diverted_only_if_nothing_consumes_it() {
    let mut run = outcome(ledger(&all_but(4), 7), &all());
    record(&mut run.state, "dead", None, &payment(4));
    assert_eq!(judge_state(ledger, Settings::default(), &run), ["diverted:dead"]);

    run.consumed_topics.insert("dead".to_owned());
    assert_fails(&judge_state(ledger, Settings::default(), &run), "missing from table payments");
}

#[test]
fn a_destination_that_cannot_be_read_or_compared_prevents_a_pass() {
    let mut run = outcome(ledger(&all(), 7), &all());
    run.state.add_unreadable("cache", "it is down");
    assert_eq!(judge_state(ledger, Settings::default(), &run), ["store:cache"]);

    let binary: Model = |applied, time| {
        let mut state = ledger(applied, time);
        applied.iter().for_each(|input| record(&mut state, "totals", Some("all"), &format!("\0\u{1}{input}{time}")));
        state
    };
    assert_eq!(judge(binary, &all()), ["field:topic:totals:value"]);
    assert!(learn(|_, _| FinalState::default(), Settings::default()).is_err());
}

#[test]
fn a_file_is_a_result_unless_it_is_an_unsynced_log() {
    fn files(applied: &[usize], time: u64, is_synced: bool) -> FinalState {
        let mut state = ledger(&distinct(applied), time);
        let content = String::from_iter(
            applied.iter().filter(|input| time != 7 || **input != 4).map(|input| format!("{time},payment-{input}\n")),
        );
        state.add_files(
            "",
            &[WrittenFile { path: "/data/payments.log".into(), content: content.into(), is_synced }],
            &[],
        );
        state
    }
    assert_eq!(judge(|applied, time| files(applied, time, false), &all()), PASS);
    assert_fails(&judge(|applied, time| files(applied, time, true), &all()), "missing from file /data/payments.log");
}

#[test]
fn a_control_run_shows_whether_a_loss_is_noticed() {
    let baseline = learn(ledger, Settings::default()).unwrap();
    assert_eq!(baseline.control(baseline.inputs_to_withhold()[0], &experiment(ledger)), Ok(Some(Vec::new())));

    let flag: Model = |applied, _| {
        let mut state = FinalState::default();
        table(&mut state, "status", applied.first().map(|_input| r#"{"has_begun": true}"#.to_owned()));
        state
    };
    assert_eq!(learn(flag, Settings::default()).unwrap().control(0, &experiment(flag)), Ok(None));
}

#[test]
fn a_destination_that_the_input_does_not_change_must_stay_as_it_is() {
    let reserving: Model = |applied, time| {
        let mut state = ledger(applied, time);
        table(&mut state, "stock", [r#"{"sku": "tea", "reserved": 0}"#.to_owned()]);
        // A longer run has more heartbeats.
        table(
            &mut state,
            "beats",
            (0..time % 5 + applied.len() as u64 / 6 + 1).map(|beat| format!(r#"{{"at": {}}}"#, time * 100 + beat)),
        );
        state
    };
    assert_eq!(judge(reserving, &all()), PASS);

    let mut run = outcome(ledger(&all(), 7), &all());
    table(&mut run.state, "stock", [r#"{"sku": "tea", "reserved": 1}"#.to_owned()]);
    record(&mut run.state, "refunds", None, &payment(4));
    assert_eq!(judge_state(reserving, Settings::default(), &run), ["retries:table:stock", "retries:topic:refunds"]);
}

#[test]
fn a_volatile_value_does_not_hide_the_others_of_its_column() {
    let statistics: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        let values = [("revenue", applied.len() as u64), ("updated", 1_767_268_800 + time)];
        table(&mut state, "stats", values.map(|(name, value)| format!(r#"{{"name": "{name}", "value": {value}}}"#)));
        state
    };
    assert_eq!(judge(statistics, &all()), PASS);
    assert_fails(&judge(statistics, &with_repeat(4)), "revenue has value = 13, not 12");

    let mut run = outcome(ledger(&all(), 7), &all());
    run.state.rows.get_mut(&Destination::new(Kind::Table, "payments", "")).unwrap()[4] = row(r#"{"id": "payment-4"}"#);
    assert_fails(&judge_state(ledger, Settings::default(), &run), "payment-4 has no at");
}

#[test]
fn only_a_sum_whose_last_digits_vary_is_rounded() {
    let exact: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        table(&mut state, "wallet", [format!(r#"{{"ether": "24999999.999992{:02}"}}"#, applied.len())]);
        state
    };
    assert_fails(&judge(exact, &with_repeat(4)), "table wallet");

    let inexact: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        table(&mut state, "wallet", [format!(r#"{{"euros": {}.3000000000000{}}}"#, applied.len(), time % 10)]);
        state
    };
    assert_eq!(judge(inexact, &all()), PASS);
    assert_fails(&judge(inexact, &with_repeat(4)), "table wallet");
}

#[test]
fn an_event_must_have_the_random_id_of_its_row() {
    fn announced(applied: &[usize], time: u64, first_event: usize) -> FinalState {
        let mut state = FinalState::default();
        let with_id = |at: usize| format!(r#"{{"id": "f{time:04}-{at:04}a", "payment": "payment-{}"}}"#, applied[at]);
        table(
            &mut state,
            "payments",
            (0..applied.len()).filter(|at| !applied[..*at].contains(&applied[*at])).map(with_id),
        );
        (first_event..applied.len()).for_each(|at| record(&mut state, "stored", None, &with_id(at)));
        state
    }
    let model: Model = |applied, time| announced(applied, time, 0);
    assert_eq!(judge(model, &all()), PASS);
    assert_eq!(judge(model, &with_repeat(0)), ["retries:topic:stored"]);
    let run = outcome(announced(&with_repeat(0), 7, 1), &with_repeat(0));
    assert_fails(
        &judge_state(model, Settings::default(), &run),
        "payment-0 has value.id = f0007-0001a, which is not its id",
    );
}

#[test]
fn a_later_record_excuses_an_intermediate_total_but_not_another_event() {
    let totals: Model = |applied, _| {
        let mut state = FinalState::default();
        applied.first().into_iter().for_each(|_| {
            record(&mut state, "out", Some("all"), &format!(r#"{{"type": "Total", "n": {}}}"#, applied.len()));
        });
        state
    };
    let after = |earlier: &str| {
        let mut run = outcome(FinalState::default(), &all());
        record(&mut run.state, "out", Some("all"), earlier);
        run.state.extend(totals(&all(), 7));
        judge_state(totals, Settings::default(), &run)
    };
    assert_eq!(after(r#"{"type": "Total", "n": 5}"#), PASS);
    assert_eq!(after(r#"{"type": "Rejected", "n": 5}"#), ["retries:topic:out"]);
}

#[test]
fn a_total_over_all_partitions_is_compared_in_the_order_of_the_run() {
    fn running(applied: &[usize], reset_at: usize) -> FinalState {
        let mut state = FinalState::default();
        let total = |at: usize| {
            applied[if at >= reset_at { reset_at } else { 0 }..=at].iter().map(|input| 100 + 7 * input).sum::<usize>()
        };
        table(
            &mut state,
            "entries",
            (0..applied.len()).map(|at| format!(r#"{{"id": "payment-{}", "total": {}}}"#, applied[at], total(at))),
        );
        state
    }
    let model: Model = |applied, _| running(applied, COUNT);
    let order = [2, 5, 8, 11, 0, 1, 3, 4, 6, 7, 9, 10];
    assert_eq!(judge(model, &order), PASS);
    assert_eq!(
        judge_state(model, Settings::default(), &outcome(running(&order, 6), &order)),
        ["retries:table:entries"]
    );
}

#[test]
fn an_endpoint_has_the_headers_and_the_responses_of_its_requests() {
    fn post(state: &mut FinalState, input: usize, header: &str, status: u16) {
        let request = format!("POST /charges HTTP/1.1\r\n{header}\r\n{}", payment(input));
        state.add_request("gateway", request.as_bytes(), format!("HTTP/1.1 {status} \r\n\r\n").as_bytes());
    }
    let model: Model = |applied, _| {
        let mut state = FinalState::default();
        applied.iter().for_each(|input| post(&mut state, *input, "x-account: ann\r\n", 201));
        state
    };
    let with = |applied: &[usize], header, status| {
        let mut state = model(applied, 7);
        post(&mut state, 4, header, status);
        judge_state(model, Settings::default(), &outcome(state, &all()))
    };
    assert_eq!(with(&all(), "x-account: ann\r\n", 409), PASS);
    assert_eq!(with(&all_but(4), "x-account: ann\r\n", 409), ["retries:endpoint:gateway"]);
    assert_eq!(with(&all_but(4), "", 201), ["retries:endpoint:gateway"]);
}

#[test]
fn a_lost_get_request_prevents_a_pass() {
    let model: Model = |applied, time| {
        let mut state = ledger(&all(), time);
        applied.iter().for_each(|input| {
            state.add_request("sms", format!("GET /send?text=payment-{input} HTTP/1.1\r\n\r\n").as_bytes(), b"");
        });
        state
    };
    assert_eq!(judge(model, &with_repeat(4)), PASS);
    assert_eq!(judge(model, &all_but(4)), ["retries:query:sms"]);
}

#[test]
fn a_reference_must_lead_to_the_same_row_as_without_faults() {
    fn shop(applied: &[usize], time: u64, owner: fn(usize) -> usize) -> FinalState {
        let mut state = FinalState::default();
        let id = |account: usize| format!("c0ffee-{}", time * 7919 + account as u64);
        let accounts = distinct(&Vec::from_iter(applied.iter().map(|input| input % PARTITIONS)));
        table(&mut state, "accounts", accounts.iter().map(|n| format!(r#"{{"id": "{}", "name": "a{n}"}}"#, id(*n))));
        let payment = |input: &usize| format!(r#"{{"ref": "payment-{input}", "account": "{}"}}"#, id(owner(*input)));
        table(&mut state, "payments", applied.iter().map(payment));
        state
    }
    let model: Model = |applied, time| shop(applied, time, |input| input % PARTITIONS);
    assert_eq!(judge(model, &all()), PASS);

    let run = outcome(shop(&all(), 7, |input| if input == 9 { 1 } else { input % PARTITIONS }), &all());
    assert_fails(&judge_state(model, Settings::default(), &run), "payment-9 has account = c0ffee-55434");
}

#[test]
fn a_deadline_that_follows_the_date_is_compared() {
    let subscription: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        let until = 1_767_268_800 + time * 60 + applied.len() as u64 * 30 * 86_400;
        table(&mut state, "access", [format!(r#"{{"count": {}, "until": {until}}}"#, distinct(applied).len())]);
        state
    };
    assert_eq!(judge(subscription, &all()), PASS);
    assert_eq!(judge(subscription, &with_repeat(4)), ["retries:table:access"]);

    let expiring: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        let lifetime = Duration::from_secs(applied.len() as u64 * 86_400 - time % 100);
        let key = Destination::new(Kind::Key, "access", "redis");
        state.add_key(key, Some(lifetime), applied.first().map(|_input| row(r#"{"value": "premium"}"#)));
        state
    };
    assert_eq!(judge(expiring, &all()), PASS);
    assert_eq!(judge(expiring, &with_repeat(4)), ["retries:key:access"]);
}

#[test]
fn a_repeated_request_must_not_create_a_second_resource() {
    fn charges(applied: &[usize], id: impl Fn(usize, usize) -> String) -> FinalState {
        let mut state = FinalState::default();
        for (position, input) in applied.iter().enumerate() {
            let request = format!("POST /charges HTTP/1.1\r\n\r\n{}", payment(*input));
            let response = format!("HTTP/1.1 200 OK\r\n\r\n{{\"charge\": \"{}\"}}", id(position, *input));
            state.add_request("bank", request.as_bytes(), response.as_bytes());
        }
        state
    }
    let idempotent: Model = |applied, time| charges(applied, |_, input| format!("ch_{time:04}x{input}"));
    assert_eq!(judge(idempotent, &with_repeat(4)), PASS);
    let careless: Model = |applied, time| charges(applied, |position, _| format!("ch_{time:04}x{position}"));
    assert_eq!(judge(careless, &with_repeat(4)), ["retries:endpoint:bank"]);
}

#[test]
fn a_key_must_keep_its_partition_and_an_input_its_result() {
    let invoices: Model = |applied, _| {
        let mut state = FinalState::default();
        for (position, input) in applied.iter().enumerate() {
            let charge = if applied[..position].contains(input) { 90 } else { 100 };
            let value = format!(r#"{{"payment": "payment-{input}", "charge": {}}}"#, charge + input);
            record(&mut state, "invoices", Some(&format!("account-{}", input % PARTITIONS)), &value);
        }
        state
    };
    assert_eq!(judge(invoices, &all()), PASS);
    assert_eq!(judge(invoices, &with_repeat(4)), ["retries:topic:invoices"]);

    let mut run = outcome(invoices(&all(), 7), &all());
    run.split_keys.insert("invoices".into(), "account-1".into());
    assert_eq!(judge_state(invoices, Settings::default(), &run), ["retries:topic:invoices"]);
}

#[test]
fn an_id_in_a_text_or_a_number_must_be_that_of_its_row() {
    /// `shift` moves the references of one input to the next row.
    fn shop(applied: &[usize], time: u64, shift: [usize; 2]) -> FinalState {
        let mut state = FinalState::default();
        let token = |position: usize| format!("c0ffee-{}", time * 7919 + position as u64);
        for (position, input) in applied.iter().enumerate() {
            let [number, link] = shift.map(|shift| position + if *input == 4 { shift } else { 0 });
            let payment = format!(r#""payment": "payment-{input}""#);
            let invoice = format!(r#"{{"id": {}, {payment}, "token": "{}"}}"#, position + 1, token(position));
            table(&mut state, "invoices", [invoice]);
            let mail = format!(r#"{{"invoice": {}, {payment}, "link": "/confirm/{}"}}"#, number + 1, token(link));
            record(&mut state, "mails", None, &mail);
        }
        state
    }
    let model: Model = |applied, time| shop(applied, time, [0, 0]);
    let judge_shift = |shift| judge_state(model, Settings::default(), &outcome(shop(&all(), 7, shift), &all()));
    assert_eq!(judge_shift([0, 0]), PASS);
    assert_eq!(judge_shift([1, 0]), ["retries:topic:mails"]);
    assert_fails(&judge_shift([0, 1]), "value.link = c0ffee-55438, which is not its id");
}

#[test]
fn a_time_in_the_same_text_does_not_hide_a_total() {
    let packed: Model = |applied, time| {
        let mut state = ledger(&distinct(applied), time);
        table(&mut state, "sums", [format!(r#"{{"sum": "{}:{}"}}"#, 100 * applied.len(), 1_767_268_800 + time)]);
        state
    };
    assert_eq!(judge(packed, &all()), PASS);
    assert_fails(&judge(packed, &with_repeat(4)), "sum = 1300, not 1200");
}

#[test]
fn a_file_must_keep_its_folder_and_its_random_name() {
    fn exported(applied: &[usize], path: impl Fn(usize, usize) -> String) -> FinalState {
        let file = |(position, input): (usize, &usize)| WrittenFile {
            path: path(position, *input).into(),
            content: payment(*input).into(),
            is_synced: true,
        };
        let mut state = FinalState::default();
        state.add_files("", &Vec::from_iter(applied.iter().enumerate().map(file)), &[]);
        state
    }
    let random: Model = |applied, time| exported(applied, |position, _| format!("{time:016x}{position:016x}.json"));
    assert_eq!(judge(random, &all()), PASS);
    assert_eq!(judge(random, &with_repeat(4)), ["retries:file:*.json"]);

    let by_tenant: Model = |applied, _| exported(applied, |_, input| format!("t{}/{input}.json", input % PARTITIONS));
    assert_eq!(judge(by_tenant, &all()), PASS);
    let run = outcome(exported(&all(), |_, input| format!("t{}/{input}.json", input % 4)), &all());
    assert_eq!(judge_state(by_tenant, Settings::default(), &run), ["retries:file:*/*.json"]);
}
