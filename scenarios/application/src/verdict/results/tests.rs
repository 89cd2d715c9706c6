use super::*;
use crate::input::sightings::Kind::{Table, Topic};
use crate::{Feed, GoalInput, generated_records};

type Content<'a> = &'a [(Kind, &'a str, &'a [u32])];

const ALL: &[u32] = &[0, 1, 2];
const SHOP: Content<'_> = &[(Table, "orders", ALL), (Topic, "invoices", ALL), (Table, "totals", &[])];

fn fate(content: Content<'_>) -> Fate {
    let mut sightings = Sightings::default();
    content.iter().for_each(|(kind, name, inputs)| sightings.add(*kind, name, inputs.iter().copied()));
    Fate { accepted: vec![true; 3], sightings }
}

fn judged(without_faults: [Content<'_>; 2], now: &Fate, guarantee: Option<Guarantee>) -> Judged {
    let expected = Expected::from_runs(without_faults.map(fate).each_ref()).unwrap();
    let feed = Feed { records: generated_records(3), ..Feed::default() };
    let identifiers = Identifiers::of(&Goal { input: Some(GoalInput::Records(feed)), ..Goal::default() }).unwrap();
    let mut judged = Judged::default();
    judge((&expected, guarantee), (now, &identifiers), None, &mut judged);
    judged
}

fn violations(without_faults: [Content<'_>; 2], now: &Fate, guarantee: Option<Guarantee>) -> Vec<String> {
    let checks = judged(without_faults, now, guarantee).checks;
    checks.iter().flat_map(|check| &check.violations).map(|violation| violation.evidence[0].clone()).collect()
}

#[test]
fn a_missing_input_is_lost_unless_it_was_refused_or_diverted() {
    let mut short = fate(&[(Table, "orders", ALL), (Topic, "invoices", &[0, 2]), (Topic, "dead", &[0])]);
    let lost = "1 of 3 accepted inputs is in table orders, but missing from topic invoices";
    assert_eq!(violations([SHOP; 2], &short, None), [lost]);

    let mut refused = short.clone();
    refused.accepted[1] = false;
    assert!(violations([SHOP; 2], &refused, None).is_empty());

    short.sightings.add(Topic, "dead", [1]);
    assert!(violations([SHOP; 2], &short, None).is_empty());
    assert!(judged([SHOP; 2], &short, None).lines[0].starts_with("1 of 3 accepted inputs is diverted to topic dead"));
}

#[test]
fn a_topic_that_gets_inputs_without_faults_excuses_no_loss() {
    let calm: Content<'_> = &[(Table, "orders", ALL), (Topic, "large-orders", &[1])];
    let short = fate(&[(Table, "orders", &[0, 2]), (Topic, "large-orders", &[1])]);
    assert_eq!(violations([calm; 2], &short, None), ["1 of 3 accepted inputs is missing from table orders"]);
}

#[test]
fn a_repeat_fails_in_a_table_and_with_exactly_once_in_a_topic() {
    let twice = fate(&[(Table, "orders", &[0, 1, 1, 2]), (Topic, "invoices", &[0, 0, 1, 2])]);
    let guarantees = [Some(Guarantee::AtLeastOnce), None, Some(Guarantee::ExactlyOnce)];
    assert_eq!(guarantees.map(|guarantee| violations([SHOP; 2], &twice, guarantee).len()), [0, 1, 2]);
}

#[test]
fn an_input_with_a_random_route_needs_one_of_its_destinations() {
    let runs: [Content<'_>; 2] = [&[(Topic, "paid", ALL)], &[(Topic, "paid", &[0]), (Topic, "declined", &[1, 2])]];
    assert!(violations(runs, &fate(&[(Topic, "declined", ALL)]), None).is_empty());
    let lost = "1 of 3 accepted inputs is missing from topic declined and topic paid";
    assert_eq!(violations(runs, &fate(&[(Topic, "declined", &[0, 1])]), None), [lost]);
}

#[test]
fn runs_without_faults_that_show_no_rule_give_no_check() {
    let why = |runs: [Content<'_>; 2]| Expected::from_runs(runs.map(fate).each_ref()).unwrap_err();
    assert!(why([&[(Topic, "out", &[0, 1])]; 2]).ends_with("only some are in topic out"));
    let short: Content<'_> = &[(Table, "orders", ALL), (Topic, "invoices", &[0])];
    assert!(why([SHOP, short]).ends_with("only one has each input in topic invoices"));
}

#[test]
fn whatever_the_check_leaves_out_prevents_a_pass() {
    let unverified = |without_faults, now| {
        let requirements = judged(without_faults, &fate(now), None).requirements;
        Vec::from_iter(requirements.into_iter().filter(|listed| listed.gap().is_some()).map(|listed| listed.name))
    };
    let whole = &SHOP[..2];
    assert_eq!(unverified([whole; 2], whole), [""; 0]);
    assert_eq!(unverified([SHOP; 2], SHOP), ["destination:table:totals"]);

    let filtered: Content<'_> = &[(Topic, "invoices", ALL), (Table, "large", &[1])];
    assert_eq!(unverified([filtered; 2], filtered), ["destination:table:large"]);
    let twice: Content<'_> = &[(Table, "orders", &[0, 1, 1, 2]), (Topic, "invoices", ALL)];
    assert_eq!(unverified([whole, twice], whole), ["repeats:table:orders"]);
    let retried: Content<'_> = &[(Table, "orders", ALL), (Topic, "invoices", &[0, 2]), (Topic, "retry", &[1])];
    assert_eq!(unverified([whole; 2], retried), ["diverted:retry"]);
}
