//! A page of a small run in which a new leader is without an acknowledged record.

use super::*;
use crate::Notes;
use crate::analysis::CheckLine;
use crate::model::ClientResults;
use crate::model::Event;
use crate::model::FaultKind;
use crate::model::FaultLine;
use crate::model::Observed;
use crate::model::Outcomes;
use crate::model::ProcessChange;
use crate::model::RunRecord;
use crate::model::What;
use crate::model::hit::Hit;
use crate::render::live;
use broker_types::observation::{Appended, BecameLeader, PartitionChanged, ReplicaRole};
use broker_types::{LeaderEpoch, NodeId, Observation, Offset, PartitionEpoch, TopicIdPartition, Uuid};
use checker::{
    Acks, CheckOutcome, History, Isolation, Op, OpId, OpKind, Outcome, Poll, Read, Send, SessionId, SimTime, ValueId,
    Verdict, Violation,
};

const PARTITION: TopicIdPartition = TopicIdPartition { topic: Uuid(7), partition: 0 };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn observed(at: u64, node: i32, fact: impl Into<Observation>) -> Observed {
    Observed { at: ms(at), node: NodeId(node), fact: fact.into() }
}

fn appended(offset: i64, leader_epoch: i32, role: ReplicaRole) -> Appended {
    Appended {
        partition: PARTITION,
        base: Offset(offset),
        last: Offset(offset),
        leader_epoch: LeaderEpoch(leader_epoch),
        size: 100,
        crc: 0x1234_5678,
        producer: None,
        is_transactional: false,
        is_control: false,
        role,
    }
}

fn registered(leader: i32, epoch: i32, isr: &[i32]) -> PartitionChanged {
    PartitionChanged {
        partition: PARTITION,
        leader: Some(NodeId(leader)),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(epoch),
        isr: isr.iter().map(|id| NodeId(*id)).collect(),
        replicas: [1, 2].map(NodeId).into(),
        adding: Box::default(),
        removing: Box::default(),
        elr: Box::default(),
        last_known_elr: Box::default(),
        unclean: false,
    }
}

fn became_leader(epoch: i32, start: i64) -> BecameLeader {
    BecameLeader { partition: PARTITION, leader_epoch: LeaderEpoch(epoch), start: Offset(start), isr: Box::default() }
}

fn op(id: u64, invoked: u64, returned: u64, kind: OpKind) -> Op {
    let at = |ms: u64| SimTime(ms * 1_000_000);
    let outcome = Outcome::Ok;
    Op { id: OpId(id), session: SessionId(4), invoked: at(invoked), returned: Some(at(returned)), outcome, kind }
}

fn sent(value: u64, offset: i64) -> OpKind {
    OpKind::Send(Send {
        partition: PARTITION,
        value: ValueId(value),
        digest: 99,
        acks: Acks::Leader,
        idempotent: false,
        offset: Some(Offset(offset)),
        error: None,
        source: None,
        key: None,
        is_tombstone: false,
        balance: None,
    })
}

fn final_read(values: &[u64]) -> OpKind {
    let read = |(offset, value): (i64, &u64)| Read {
        offset: Offset(offset),
        value: Some(ValueId(*value)),
        digest: 99,
        leader_epoch: Some(LeaderEpoch(i32::from(offset > 0))),
    };
    OpKind::Poll(Poll {
        partition: PARTITION,
        position: Offset(0),
        next_position: Offset(values.len() as i64),
        records: (0..).zip(values).map(read).collect(),
        high_watermark: None,
        last_stable: None,
        log_start: None,
        leader_epoch: None,
        broker: NodeId(2),
        isolation: Isolation::ReadUncommitted,
        is_final: true,
        after_seek: false,
        is_from_follower: false,
    })
}

/// Broker 1 acknowledges two records and crashes; broker 2 becomes leader with only the first one.
fn report(topic: &str) -> RunReport {
    use ReplicaRole::{Follower, Leader};
    let guarantee = "An acknowledged record is never lost.".to_owned();
    let evidence = vec![format!("{topic}-0: value 2 was acknowledged at 1.020s with offset 1")];
    let elected = What::LeaderChanged {
        from: Some(NodeId(1)),
        to: Some(NodeId(2)),
        leader_epoch: LeaderEpoch(1),
        unclean: false,
    };
    let crash = FaultLine {
        hit: Hit::default(),
        kind: FaultKind::Crash,
        target: format!("leader({topic}-0) = broker-1"),
        nodes: vec![NodeId(1)],
        from: ms(2_000),
        to: Some(ms(9_000)),
        effects: [("nodes stopped".to_owned(), 1)].into(),
        required: true,
        step: None,
        links: Vec::new(),
        clock_ms: None,
        sites: Default::default(),
    };
    let run = RunRecord {
        events: vec![Event { at: ms(5_000), node: NodeId(101), partition: Some(PARTITION), what: elected }],
        observed: vec![
            observed(0, 101, registered(1, 0, &[1, 2])),
            observed(0, 1, became_leader(0, 0)),
            observed(1_001, 1, appended(0, 0, Leader)),
            observed(1_003, 2, appended(0, 0, Follower)),
            observed(1_015, 1, appended(1, 0, Leader)),
            observed(5_000, 101, registered(2, 1, &[2])),
            observed(5_001, 2, became_leader(1, 1)),
            observed(9_500, 2, appended(1, 1, Leader)),
        ],
        processes: vec![
            ProcessChange { at: ms(2_000), node: NodeId(1), is_running: false },
            ProcessChange { at: ms(9_000), node: NodeId(1), is_running: true },
        ],
        history: History {
            ops: vec![
                op(1, 1_000, 1_002, sent(1, 0)),
                op(2, 1_010, 1_020, sent(2, 1)),
                op(3, 9_400, 9_501, sent(3, 1)),
                op(4, 10_000, 10_001, final_read(&[1, 3])),
            ],
        },
        faults: vec![crash],
        clients: ClientResults {
            sends: Outcomes { ok: 3, failed: 0, unknown: 0 },
            read: 2,
            ..ClientResults::default()
        },
        nodes: [(NodeId(1), "broker-1".to_owned()), (NodeId(2), "broker-2".to_owned())].into(),
        topics: [(PARTITION.topic, topic.to_owned())].into(),
        ..RunRecord::default()
    };
    RunReport {
        signals: Default::default(),
        scenario: "small".to_owned(),
        question: "Is a record safe with acks=1?".to_owned(),
        answer: String::new(),
        bug: None,
        seed: 42,
        verdict: Verdict::Violation,
        expected: Verdict::Pass,
        reasons: vec![format!("lost-write: {guarantee}")],
        commit: None,
        fingerprint: 0x0123_4567_89ab_cdef_0011_2233_4455_6677,
        events: 8,
        simulated_ms: 10_500,
        marks: [].into(),
        run,
        checks: vec![CheckLine {
            id: "lost-write".to_owned(),
            outcome: CheckOutcome::Violation,
            opportunities: 3,
            allowed: [].into(),
            violations: 1,
            allowed_findings: Vec::new(),
            not_judged: [].into(),
            turned_off: None,
            longest_recovery: None,
        }],
        violations: vec![Violation {
            facts: Box::default(),
            check: "lost-write".to_owned(),
            guarantee,
            subject: None,
            by: None,
            evidence,
            at_ns: Some(1_020_000_000),
        }],
        notes: Notes::default(),
        impact: None,
        known: String::new(),
        reproduce: "cargo trial run small --seed 000000000000002a".to_owned(),
    }
}

/// The part of the page that is readable without scripts.
fn static_part(page: &str) -> &str {
    let start = page.find("<body>").expect("a body");
    &page[start..page.find("<script").expect("scripts")]
}

#[test]
fn the_page_is_readable_without_scripts() {
    let page = page(&report("orders")).expect("a page");
    let text = static_part(&page);
    for part in ["✗ Fail", "acknowledged record is gone", "cargo trial run small --seed 000000000000002a"] {
        assert!(text.contains(part), "{part} is missing");
    }
    insta::assert_snapshot!(text.replace("><", ">\n<"));
}

#[test]
fn a_violation_about_a_record_has_its_life() {
    let mut report = report("orders");
    report.violations[0].subject = Some(checker::Subject { log: "orders-0".to_owned(), offset: Some(1) });
    assert!(static_part(&page(&report).expect("a page")).contains("The life of the record orders-0@1"));
}

#[test]
fn the_same_run_gives_the_same_bytes() {
    assert!(page(&report("orders")).expect("a page") == page(&report("orders")).expect("a page"));
}

#[test]
fn names_cannot_add_elements_or_scripts() {
    let hostile = "</script><script>alert(1)</script><!-- {{scripts}} \" onload='x'";
    let mut report = report(hostile);
    report.scenario = hostile.to_owned();
    report.reasons = vec![hostile.to_owned()];
    report.reproduce = hostile.to_owned();
    report.run.clients.errors = [(hostile.to_owned(), 1)].into();
    report.run.traffic.hosts = vec![hostile.to_owned()];
    assert_eq!(live::page(hostile, 7).matches("<script").count(), 1);
    let harmless = page(&self::report("orders")).expect("a page");
    let page = page(&report).expect("a page");
    for sign in ["<script", "</script", "<!--", "DecompressionStream"] {
        assert_eq!(page.matches(sign).count(), harmless.matches(sign).count(), "{sign}");
    }
}

#[test]
fn a_record_without_a_successor_on_the_next_leader_is_lost() {
    let report = report("orders");
    let expected = losses::LostRecord {
        send: OpId(2),
        partition: PARTITION,
        offset: Some(Offset(1)),
        leader_epoch: Some(LeaderEpoch(0)),
        leader: Some(NodeId(1)),
        acknowledged: ms(1_020),
        lost: ms(5_001),
    };
    assert_eq!(losses::of_report(&report), [expected]);
    assert_eq!(losses::so_far(&report.run), [expected], "the live page needs no final reads");
}

#[test]
fn a_long_run_says_what_was_left_out() {
    let mut report = report("orders");
    assert!(!page(&report).expect("a page").contains("too long"));
    let many = (0..400_000).map(|offset| observed(offset, 1, appended(offset as i64, 0, ReplicaRole::Leader)));
    report.run.observed = many.collect();
    report.run.observed_dropped = 5;
    let page = page(&report).expect("a page");
    let text = static_part(&page);
    assert!(text.contains("Logs and clients are shown every 10 ms."), "{text}");
    assert!(text.contains("5 observations") && text.contains("--until 30s"), "{text}");
    assert!(page.len() < 1_500_000, "{} bytes", page.len());
}

#[test]
fn plots_count_acknowledgements_and_follow_the_lag_of_a_group() {
    let mut run = report("orders").run;
    let commit = |offset| {
        let offsets = vec![(PARTITION, Offset(offset))];
        OpKind::CommitOffsets(checker::CommitOffsets {
            group: "billing".into(),
            offsets,
            error: None,
            generation: None,
        })
    };
    let kinds = [(0, commit(0)), (110, sent(1, 0)), (120, sent(2, 1)), (250, commit(1)), (350, commit(2))];
    run.history.ops = kinds.map(|(at, kind)| op(at, at, at, kind)).into();
    let (step, plots) = plots::plots(&run, ms(10_000));
    assert_eq!(step, ms(100));
    let sends = run.history.ops.iter().filter(|op| matches!(op.kind, OpKind::Send(_)) && op.outcome == Outcome::Ok);
    assert_eq!(plots[0].values.iter().flatten().sum::<f64>() / 10.0, sends.count() as f64);
    assert_eq!(plots[2].values[..4], [0.0, 2.0, 1.0, 0.0].map(Some));
}

/// The report with effective crashes, each given as a broker and a time.
fn with_crashes(crashes: &[(i32, u64)]) -> RunReport {
    let mut report = report("orders");
    let crash = report.run.faults[0].clone();
    let faults =
        crashes.iter().map(|(node, at)| FaultLine { nodes: vec![NodeId(*node)], from: ms(*at), ..crash.clone() });
    report.run.faults = faults.collect();
    report
}

#[test]
fn a_loss_opens_at_the_fault_that_took_its_leader_away() {
    let report = with_crashes(&[(1, 500), (1, 2_000), (2, 3_000), (1, 9_800)]);
    assert_eq!(opening::opening(&report, &losses::of_report(&report)).1, Some(2_001));
}

#[test]
fn a_violation_opens_at_a_fault_only_if_no_other_fault_precedes_it() {
    assert_eq!(opening::opening(&with_crashes(&[(1, 500), (2, 3_000)]), &[]).1, Some(501));
    assert_eq!(opening::opening(&with_crashes(&[(1, 500), (2, 600)]), &[]).1, None);
}

#[test]
fn a_failed_application_opens_at_its_first_fault_and_never_at_the_end() {
    for (crashes, expected) in [(&[(1, 2_100), (2, 3_000)][..], 2_101), (&[], 0)] {
        let mut report = with_crashes(crashes);
        report.violations[0].check = "own-check".to_owned();
        report.run.context.is_from_wire = true;
        report.violations[0].at_ns = Some(95_100_000_000);
        assert_eq!(opening::opening(&report, &[]).1, Some(expected));
    }
}

#[test]
fn the_fix_follows_the_verdict_unless_it_is_about_a_side_issue() {
    use crate::analysis::impact::{Entry, Impact, Kind};

    for (kind, is_in_header) in [(Kind::Lost, true), (Kind::WrittenTwice, false), (Kind::WithoutConsumer, false)] {
        let mut report = report("orders");

        let entry = Entry::new(kind, None, 1, "Harm.".to_owned()).because("The cause.", Some("the remedy"));
        report.impact = Some(Impact { entries: vec![entry], ..Impact::default() });

        let top = summary::blocks(&report, &Summary::new(&report, &report.impact())).into_string();
        for part in ["<dd class=\"cause\">The cause.", "<dd class=\"fix\">the remedy"] {
            assert_eq!(top.contains(part), is_in_header, "{top}");
        }
        assert!(impact::section(&report).into_string().contains("Harm."));
    }
}

#[test]
fn the_label_of_a_leader_does_not_run_into_its_downtime() {
    let page = page(&report("orders")).expect("a page");
    assert!(page.contains(">down<") && page.contains(">leader, epoch 1<") && !page.contains(">leader, epoch 0<"));
}
