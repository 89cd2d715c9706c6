use super::*;
use crate::plan::{Identity, Kind, Named, Plan, interleaved, seed_of};
use crate::record::determinism::Compared;
use crate::record::{Done, Ending, Record};
use broker_types::lean::{LeanMap, LeanSet};
use checker::Verdict;
use scenarios_runner::phases::Options;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

fn plan(runs: u64, shard: (u64, u64)) -> Plan {
    let named = |name: &str| Named {
        scenario: scenarios_file::find(name).unwrap().scenario,
        named: name.to_owned(),
        flags: Vec::new(),
    };
    let scenarios = vec![named("idle"), named("smoke"), named("leader-crash")];
    Plan { campaign: 7, runs: Some(runs), shard, jobs: 2, compare: false, ..Plan::new(scenarios) }
}

fn done(k: u64, verdict: Verdict, reason: &str, events: u64) -> Done {
    let named = scenarios_file::find("smoke").unwrap().scenario;
    let mut report = scenarios_spec::run(
        &named,
        k,
        &Options { until: Some(std::time::Duration::from_millis(1)), ..Options::default() },
    );
    (report.verdict, report.reasons, report.events) = (verdict, vec![reason.to_owned()], events);
    Done {
        k,
        scenario: "smoke".to_owned(),
        seed: seed_of(0, k),
        command: report.reproduce.clone(),
        ending: Ending::Judged(Box::new(report)),
        compared: None,
        took: Duration::ZERO,
    }
}

#[test]
fn seeds_of_campaigns_never_change() {
    // Recorded campaigns have to stay reproducible.
    let seeds = [seed_of(0, 0), seed_of(0, 1), seed_of(1, 0), seed_of(7, 3)];
    let recorded = [0xd0a6_6a65_c752_8968, 0x0cfb_aea7_4a8c_c0e5, 0x26f2_a114_8cf5_2011, 0x7864_09c0_51b4_5993];
    assert_eq!(seeds, recorded, "{seeds:#018x?}");
}

#[test]
fn every_run_belongs_to_exactly_one_shard() {
    let mut seen = LeanSet::new();
    let mut runs = 0;
    for shard in 0..4 {
        let plan = plan(10, (shard, 4));
        runs += plan.own_runs().unwrap();
        for index in 0..plan.own_runs().unwrap() {
            let k = shard + index * 4;
            assert!(seen.insert((k, plan.run(k).1)), "{k} twice");
        }
    }
    assert_eq!((runs, seen.len()), (10, 10));
    assert_eq!(plan(2, (3, 4)).own_runs(), Some(0));
}

#[test]
fn a_shard_of_a_hunt_can_have_a_fault_free_run_in_the_place_of_another() {
    let hunt = Identity { kind: Kind::Hunt, ..plan(10, (1, 2)).identity() };
    let allows = |plan: &Identity, seed_index| plan.allows_seed(3, seed_of(7, seed_index));
    assert_eq!([3, 0, 5].map(|index| allows(&hunt, index)), [true, true, false]);
    assert!(!allows(&plan(10, (1, 2)).identity(), 0));
}

/// The gaps of a campaign whose time has ended after these runs, all of which have passed.
fn gaps_after(plan: &Identity, runs: impl IntoIterator<Item = u64>) -> String {
    let mut results = Results::new(plan.clone(), std::path::Path::new(""));
    for k in runs {
        let faults = [("crash".to_owned(), true)].into();
        let met_work = [("crash".to_owned(), true), ("kill-command".to_owned(), false)].into();
        results.add(&mut Record { k, verdict: "pass".to_owned(), faults, met_work, ..Record::default() }).unwrap();
    }
    let mut report = results.report();
    report.require(results.missing_runs());
    assert_eq!(report.exit_code(), if report.gaps.is_empty() { 0 } else { 11 });
    report.gaps.concat()
}

#[test]
fn a_time_limit_excuses_neither_a_planned_run_nor_a_selected_scenario() {
    let stated = plan(5, (0, 1)).identity();
    assert!(gaps_after(&stated, 0..4).contains("without 1 of the 5 planned runs. Raise --time"));
    assert_eq!(gaps_after(&stated, 0..5), "");

    let until_stopped = Identity { runs: None, ..stated };
    assert!(gaps_after(&until_stopped, 0..2).contains("1 scenario had no run: leader-crash"));
    assert_eq!(gaps_after(&until_stopped, 0..3), "");

    // Two runs over three scenarios of the catalog are a sample that the user has asked for.
    assert_eq!(gaps_after(&plan(2, (0, 1)).identity(), 0..2), "");
}

#[test]
fn a_hunt_with_a_time_limit_needs_the_runs_that_try_each_kind_of_fault() {
    let hunt = |shard| Identity {
        runs: None,
        scenarios: vec!["hunt".to_owned()],
        kind: Kind::Hunt,
        ..plan(0, shard).identity()
    };
    let whole = hunt((0, 1));
    let gaps = gaps_after(&whole, 0..=3);
    assert!(gaps.contains("after 3 of the 50 runs") && gaps.contains("such as kill-command. Raise --time"), "{gaps}");
    assert_eq!(gaps_after(&whole, 0..=50), "");

    // In a merge, a fast shard does not make up for a slow one.
    assert!(gaps_after(&whole, (0..500).filter(|k| k % 2 == 0 || *k < 49)).contains("after 49 of the 50 runs"));
    assert!(gaps_after(&hunt((0, 2)), (0..50).step_by(2)).contains("after 24 of the 25 runs"));
    assert_eq!(gaps_after(&hunt((0, 2)), (0..=50).step_by(2)), "");

    assert_eq!(gaps_after(&Identity { runs: Some(4), ..whole }, 0..=3), "");
}

#[test]
fn results_do_not_depend_on_the_number_of_jobs() {
    let run = |jobs| {
        let mut plan = plan(6, (0, 1));
        plan.jobs = jobs;
        let plan = Arc::new(plan);
        let campaign = InProcessCampaign::start(plan.clone());
        let (mut summary, mut prints) = (Summary::default(), LeanMap::new());
        while let Ok(next) = campaign.next(std::time::Duration::from_secs(60)) {
            let Some(done) = next else { continue };
            let Ending::Judged(report) = &done.ending else { panic!("{:?}", done.ending) };
            prints.insert(done.k, report.fingerprint);
            summary.take(&done);
        }
        (prints, campaign_json(&plan, &summary))
    };
    let (one, three) = (run(1), run(3));
    assert_eq!(one, three);
    assert_eq!(one.0.len(), 6);
}

#[test]
fn failures_are_grouped_and_the_shortest_run_represents_them() {
    let mut summary = Summary::default();
    summary.take(&done(0, Verdict::Inconclusive, "stuck: 17 clients wait", 900));
    summary.take(&done(1, Verdict::Inconclusive, "stuck: 4 clients wait", 300));
    summary.take(&done(2, Verdict::Inconclusive, "mark not reached: isr-shrunk", 200));
    assert_eq!(summary.failures.len(), 2);
    let stuck = &summary.failures["smoke / inconclusive: stuck: # clients wait"];
    assert_eq!((stuck.count, stuck.run.k), (2, 1));
    assert_eq!(summary.exit_code(), 11);
    summary.take(&done(3, Verdict::Violation, "", 1));
    assert_eq!(summary.exit_code(), 10, "a violation wins over an inconclusive run");
    let mut differs = done(4, Verdict::Pass, "", 1);
    differs.compared = Some(Compared::Different { how: "here".to_owned() });
    summary.take(&differs);
    assert_eq!(summary.exit_code(), 12, "and non-determinism wins over both");
    assert_eq!(summary.report(&BTreeMap::new(), false).verdicts["non-deterministic"], 1);
}

#[test]
fn a_campaign_without_runs_has_its_own_exit_code() {
    assert_eq!(Summary::default().exit_code(), 4);
}

#[test]
fn a_swarm_passes_with_under_five_percent_of_inconclusive_runs() {
    let stuck = Record { drawn: true, ..Record::from(&done(0, Verdict::Inconclusive, "stuck", 1)) };
    let pass = Record { drawn: true, verdict: "pass".to_owned(), ..Record::default() };
    let mut summary = Summary::default();
    summary.add(&stuck);
    (0..19).for_each(|_| summary.add(&pass));
    assert_eq!(summary.exit_code(), 11);
    assert_eq!(campaign_json(&plan(20, (0, 1)), &summary)["swarm"]["inconclusive_share"], 0.05);
    summary.add(&pass);
    assert_eq!(summary.exit_code(), 0);
    let text = reports_tools::campaign::text(&summary.report(&BTreeMap::new(), false));
    assert!(text.contains(&stuck.reproduce) && text.contains("1 of 21 runs (4.8 %)"), "{text}");
    let mut hang = pass;
    hang.fail("hang", String::new());
    summary.add(&hang);
    assert_eq!(summary.exit_code(), 101);
}

#[test]
fn a_swarm_is_inconclusive_if_over_one_percent_of_its_runs_use_up_their_budget() {
    let pass = Record { drawn: true, verdict: "pass".to_owned(), ..Record::default() };
    let mut cut = Record { drawn: true, ..Record::from(&done(0, Verdict::Inconclusive, "cut", 1)) };
    cut.not_judged.insert(checker::WORK_LIMIT.to_owned(), 1);

    let mut summary = Summary::default();
    summary.add(&cut);
    (0..98).for_each(|_| summary.add(&pass));
    assert_eq!(summary.exit_code(), 11);

    summary.add(&pass);
    assert_eq!(summary.exit_code(), 0);
    let text = reports_tools::campaign::text(&summary.report(&BTreeMap::new(), false));
    assert!(text.contains("ran out in 1 of 100 runs"), "{text}");
}

#[test]
fn the_first_runs_reach_every_family_of_the_catalog() {
    let catalog = scenarios_file::list_catalog();
    let family: LeanMap<_, _> = catalog.iter().map(|entry| (&entry.name, entry.path.rsplit('/').nth(1))).collect();
    let all: LeanSet<_> = family.values().collect();
    let names = interleaved(catalog.iter().cloned());
    assert_eq!(names[..all.len()].iter().map(|name| &family[name]).collect::<LeanSet<_>>(), all);
    assert_eq!(LeanSet::from_iter(names).len(), catalog.len());
}

#[test]
fn the_shard_comes_from_exactly_one_engine() {
    let detect = |variables: &str| {
        let variables = variables.replace('*', "SLURM_ARRAY_TASK");
        shard::detect(|name| {
            variables.split(' ').find_map(|one| Some(one.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        })
    };
    for variables in [
        "*_ID=2 *_COUNT=4",
        "*_ID=7 *_COUNT=4 *_MIN=5 *_MAX=8 *_STEP=1",
        "JOB_COMPLETION_INDEX=2 TRIAL_SHARDS=4",
        "CI_NODE_INDEX=3 CI_NODE_TOTAL=4 BUILDKITE_PARALLEL_JOB=",
        "BUILDKITE_PARALLEL_JOB=2 BUILDKITE_PARALLEL_JOB_COUNT=4",
        "HQ_TASK_ID=2 TRIAL_SHARDS=4",
    ] {
        assert_eq!(detect(variables), Ok((2, 4)), "{variables}");
    }
    for (variables, part) in [
        ("", "none of"),
        ("*_ID=1 CI_NODE_INDEX=1", "both"),
        ("*_ID=1 *_COUNT=3 *_MIN=0 *_MAX=7", "gaps"),
        ("JOB_COMPLETION_INDEX=2", "not TRIAL_SHARDS"),
        ("JOB_COMPLETION_INDEX=4 TRIAL_SHARDS=4", "TRIAL_SHARDS is 4"),
        ("CI_NODE_INDEX=0 CI_NODE_TOTAL=4", "start at 1"),
        ("CI_NODE_INDEX=-1", "expected a number"),
    ] {
        assert!(detect(variables).is_err_and(|why| why.contains(part)), "{variables}");
    }
}
