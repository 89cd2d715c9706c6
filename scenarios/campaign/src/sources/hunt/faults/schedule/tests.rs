use super::super::services::System;
use super::*;
use crate::sources::hunt::faults::durations::FAILOVER;
use broker_types::lean::LeanSet;
use broker_wire::ApiKey::{self, EndTxn, JoinGroup, OffsetCommit, Produce};
use scenarios_application::Profile;
use scenarios_file::{Cost, InputShape, Trigger};
use std::time::Duration;

const REPLICATED: &str = "cluster.config = { 'min.insync.replicas' = 2 }\n[[topic]]\nname = 'in'";
const SESSION: Duration = Duration::from_secs(45);

fn subject(apis: &[ApiKey], cluster: &str) -> Subject {
    let mut profile = Profile::default();
    profile.requests = apis.iter().map(|api| (*api, 20)).collect();
    profile.spans.extend(apis.first().map(|_| (Duration::from_secs(3), Duration::from_secs(4))));
    profile.timeouts = vec![SESSION];
    let scenario = format!("name = 'hunt'\nrun.duration = '600s'\n{cluster}").parse().unwrap();
    Subject {
        profile,
        scenario,
        system: System::default(),
        shapes: vec![InputShape::Retention, InputShape::Transactions],
        growth: Vec::new(),
        campaign: 0,
        may_restart: true,
        is_simulated: true,
        longest: Duration::MAX,
    }
}

/// The runs of six default hunts.
fn runs(subject: &Subject) -> Vec<Vec<Step>> {
    (0..300).map(|seed| steps(seed, seed % 50, subject)).collect()
}

fn words(subject: &Subject) -> LeanSet<&'static str> {
    runs(subject).concat().iter().map(|step| step.action.word()).collect()
}

#[test]
fn every_fault_of_outside_clients_and_each_passing_one_of_the_swarm_is_drawn() {
    let conversations = [(("a".into(), "b".into()), [9, 1])].into();
    let supervised = vec!["a".into(), "b".into(), "c".into()];
    let system = System { conversations, supervised, containers: vec!["a".into()], ..System::default() };
    let subject = Subject { system, ..subject(ApiKey::ALL, REPLICATED) };

    let drawn = words(&subject);
    let expected = kinds(&subject).into_iter().chain(scenarios_file::OUTSIDE_ACTIONS).chain(["slow-link", "reassign"]);
    assert_eq!(expected.filter(|word| !drawn.contains(word)).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_default_hunt_draws_each_fault_of_the_cluster_and_restarts_all_brokers_early() {
    let add = Action::AddPartitions(scenarios_file::AddPartitions { topic: "in".to_owned(), count: 2 });
    let growth = vec![crate::steps::at(SimDuration::from_secs(4), add)];
    let subject = Subject { growth, ..subject(&[Produce, OffsetCommit, JoinGroup], REPLICATED) };
    let possible = words(&subject);

    for hunt in runs(&subject).chunks(50) {
        let first = |word: &str| hunt.iter().position(|steps| steps.iter().any(|step| step.action.word() == word));
        let late = transient::kinds()
            .into_iter()
            .map(reports::FaultKind::word)
            .filter(|word| possible.contains(word) && first(word).is_none());
        assert_eq!(late.collect::<Vec<_>>(), [""; 0]);
        assert_eq!(first("rolling-restart"), Some(8));
        assert_eq!(first("add-partitions").map(|turn| traffic(turn as u64, 3)), Some(1));
    }
}

#[test]
fn no_fatal_error_of_a_commit_is_repeated_before_each_has_been_drawn() {
    let subject = subject(&[OffsetCommit, EndTxn], REPLICATED);
    let steps = (0..1000).flat_map(|turn| steps(turn, turn, &subject)).filter(is_fatal);
    let errors = steps.filter_map(|step| match step.action {
        Action::RefuseRequests(fault) if fault.error.name() != "UNKNOWN_SERVER_ERROR" => Some(fault.error),
        _ => None,
    });
    let errors: Vec<_> = errors.collect();
    let all: LeanSet<_> = errors.iter().collect();
    assert!(all.len() > 2, "{all:?}");
    assert_eq!(errors[..all.len()].iter().collect::<LeanSet<_>>(), all);
}

#[test]
fn brokers_stop_often_but_a_page_cache_is_lost_only_with_all_replicas_in_sync() {
    let apis = [Produce, OffsetCommit, JoinGroup];
    let loses_pages = |step: &Step| match &step.action {
        Action::PowerLoss(loss) => loss.node != scenarios_file::Target::ActiveController,
        other => other.cost() == Cost::NodesAndPages,
    };

    let all = runs(&subject(&apis, REPLICATED));
    assert!(all.concat().iter().filter(|step| step.action.word() == "crash").count() >= 40);
    assert_eq!(all.iter().filter(|steps| steps.iter().any(loses_pages)).map(Vec::len).max(), Some(1));
}

#[test]
fn outages_end_on_both_sides_of_a_timeout() {
    let steps = runs(&subject(&[Produce], REPLICATED)).concat();
    let outages =
        steps.iter().filter(|step| step.action.cost() != Cost::Nothing).filter_map(|step| step.action.lasts());
    let (shorter, longer): (Vec<_>, Vec<_>) =
        outages.filter(|time| time.0 > FAILOVER).partition(|time| time.0 < SESSION);
    assert!(shorter.len() >= 12 && longer.len() >= 12, "{shorter:?} {longer:?}");
}

#[test]
fn an_application_that_only_reads_is_killed_while_it_works() {
    let steps = runs(&subject(&[Fetch], ""))[..50].concat();
    let is_at_work = |step: &&Step| matches!(step.trigger, Trigger::At(at) if at.0.as_secs() == 3);
    assert!(steps.iter().filter(is_at_work).filter(|step| step.action.word() == "kill-command").count() >= 4);
}

#[test]
fn a_short_hunt_has_a_rebalance_at_a_write_under_each_kind_of_traffic() {
    let is_at_write = |step: &Step| matches!(&step.trigger, Trigger::On(on) if on.api.name == "Produce");
    for apis in [&[Produce, OffsetCommit, JoinGroup][..], &[Produce, JoinGroup], ApiKey::ALL] {
        let all = runs(&subject(apis, REPLICATED));
        let has_one =
            |turn: &u64| all[*turn as usize].iter().any(|step| step.action.word() == "rebalance" && is_at_write(step));
        let kinds: LeanSet<usize> = (0..17).filter(has_one).map(|turn| traffic(turn, 3)).collect();
        assert_eq!(kinds.len(), 3, "{apis:?}");
    }
}

#[test]
fn a_default_hunt_shapes_only_a_backlog_and_never_with_a_power_loss_of_a_broker() {
    let all = runs(&subject(&[Produce, OffsetCommit, JoinGroup], REPLICATED));
    let has = |turn: u64, word| all[turn as usize].iter().any(|step| step.action.word() == word);
    let shaped: Vec<u64> = (0..50).filter(|turn| has(*turn, "shape-input")).collect();
    assert_eq!(shaped.len(), 3);
    assert!(shaped.iter().all(|turn| traffic(*turn, 3) == 0 && turn % ROUND != ROUND - 1), "{shaped:?}");
}

#[test]
fn a_default_hunt_gives_each_api_an_unknown_server_error() {
    let apis = [Produce, Fetch, OffsetCommit, JoinGroup, ApiKey::Heartbeat];
    let steps = runs(&subject(&apis, REPLICATED))[..50].concat();
    let refused = steps.iter().filter_map(|step| match &step.action {
        Action::RefuseRequests(fault) if fault.error.name() == "UNKNOWN_SERVER_ERROR" => Some(fault.api.name),
        _ => None,
    });
    assert_eq!(refused.collect::<LeanSet<_>>(), apis.map(ApiKey::name).into());
}

#[test]
fn faults_fit_the_application() {
    let fragile = Subject { may_restart: false, longest: FAILOVER, ..subject(ApiKey::ALL, REPLICATED) };
    assert!(words(&fragile).is_disjoint(&["kill-command", "restart-command", "power-off-command", "skip-time"].into()));
    assert!(runs(&fragile).concat().iter().filter_map(|step| step.action.lasts()).all(|time| time.0 <= FAILOVER));

    assert_eq!([Produce, EndTxn].map(|api| words(&subject(&[api], "")).contains("delay-request")), [true, false]);
    assert_eq!(words(&Subject { shapes: Vec::new(), ..subject(&[], "") }), LeanSet::new());
}

#[test]
fn only_a_transactional_producer_loses_the_coordinator_of_its_id() {
    let is_moved = |step: &Step| matches!(&step.action, Action::RefuseRequests(fault) if fault.api.name == "InitProducerId" && fault.after_effect);
    let drawn =
        [Produce, EndTxn].map(|api| runs(&subject(&[ApiKey::InitProducerId, api], "")).concat().iter().any(is_moved));
    assert_eq!(drawn, [false, true]);
}

#[test]
fn a_hunt_returns_only_errors_that_kafka_can_return_for_those_requests() {
    use broker_types::ErrorCode::{
        InvalidProducerEpoch, InvalidRecord, NotEnoughReplicas, NotLeaderOrFollower, ProducerFenced, UnknownServerError,
    };
    let drawn = |subject: &Subject| -> LeanSet<_> {
        let refusal = |step: Step| match step.action {
            Action::RefuseRequests(fault) => Some((fault.error, fault.lasts.is_some())),
            _ => None,
        };
        (0..150).flat_map(|seed| steps(seed, seed, subject)).filter_map(refusal).collect()
    };
    let mut subject = subject(&[Produce, EndTxn], "");
    subject.profile.impossible_errors = vec![(Produce, NotEnoughReplicas), (EndTxn, InvalidProducerEpoch)];

    let errors = drawn(&subject);
    assert!(errors.iter().all(|(error, _)| ![NotEnoughReplicas, InvalidProducerEpoch, InvalidRecord].contains(error)));
    // The application is still fenced, still gets an error that no client retries, and still has a long outage.
    for expected in [(ProducerFenced, false), (UnknownServerError, false), (NotLeaderOrFollower, true)] {
        assert!(errors.contains(&expected), "{expected:?} is not in {errors:?}");
    }
}

#[test]
fn the_parser_accepts_each_drawn_step_and_reads_it_unchanged() {
    let conversations = [(("a".into(), "b".into()), [9, 1])].into();
    let system = System { conversations, supervised: vec!["a".into(), "b".into(), "c".into()], ..System::default() };
    let subject = Subject { system, ..subject(ApiKey::ALL, REPLICATED) };
    for seed in 0..100 {
        let steps = [steps(seed, seed, &subject), upgrade(seed, &subject), Vec::from_iter(thread_delays(seed, seed))];
        let scenario = scenarios_file::Scenario { steps: steps.concat(), ..subject.scenario.clone() };
        let read = scenarios_file::parse_for(scenarios_file::ClientKind::Outside, "hunt", &scenario.to_toml());
        assert_eq!(read.unwrap().steps, scenario.steps);
    }
}
