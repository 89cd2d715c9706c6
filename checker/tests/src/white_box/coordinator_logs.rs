//! Coordinators and their own logs: what they load, append and answer.

use super::promises::{OFFSETS, STATES, of};
use super::*;
use ReplicaRole::{Follower, Leader};
use TransactionState::{CompleteAbort, CompleteCommit, Dead, Ongoing, PrepareAbort, PrepareCommit};
use broker_types::TopicPartition;
use broker_types::observation::{
    Cleaned, CoordinatorFact, CoordinatorRestored, CoordinatorWrote, Decided, StoredOffset, TopicCreated,
};
use checker::{Call, Received};
use std::collections::BTreeMap;

/// Gives the reports of a story the batches that a coordinator would have written for them.
#[derive(Default)]
pub(super) struct Batches {
    /// The epoch of each coordinator, and the end of its log.
    ends: BTreeMap<(NodeId, CoordinatorKind), (LeaderEpoch, Offset)>,
}

impl Batches {
    pub(super) fn report(
        &mut self,
        judge: &mut WhiteBox,
        at: SimTime,
        node: NodeId,
        incarnation: u32,
        report: &Observation,
    ) {
        let kind = match report {
            Observation::TransactionChanged(_) => CoordinatorKind::Transaction,
            _ => CoordinatorKind::Group,
        };
        if let Some((fact, (epoch, end))) = CoordinatorFact::of(report).zip(self.ends.get_mut(&(node, kind))) {
            let mut facts = vec![fact];
            if let Observation::OffsetCommitted(commit) = report {
                facts.push(stored(commit.group.as_str(), commit.offset.0, None));
            }
            judge.commit_at_once(at, node, wrote(kind, *epoch, *end, facts));
            *end += 1;
        }
        judge.observe(at, node, incarnation, report);
        if let Observation::CoordinatorLoaded(loaded) = report {
            self.ends.insert((node, loaded.kind), (loaded.leader_epoch, Offset::ZERO));
            judge.observe(at, node, incarnation, &restored(loaded.kind, loaded.leader_epoch.0, 0, &[]));
        }
    }
}

fn wrote(kind: CoordinatorKind, epoch: LeaderEpoch, base: Offset, facts: Vec<CoordinatorFact>) -> CoordinatorWrote {
    CoordinatorWrote { kind, partition: 0, leader_epoch: epoch, base, last: base, facts: facts.into() }
}

pub(super) fn restored(kind: CoordinatorKind, epoch: i32, end: i64, facts: &[CoordinatorFact]) -> Observation {
    let (leader_epoch, end) = (LeaderEpoch(epoch), Offset(end));
    CoordinatorRestored { kind, partition: 0, leader_epoch, end, facts: facts.into() }.into()
}

/// The fact behind a report, as the coordinator of `epoch` has it.
pub(super) fn fact_in(epoch: i32, report: Event) -> CoordinatorFact {
    let Says(.., report) = report else { panic!("{report:?} is not a report") };
    let mut fact = CoordinatorFact::of(&report).expect("a coordinator's report");
    match &mut fact {
        CoordinatorFact::Group(fact) => fact.coordinator_epoch = LeaderEpoch(epoch),
        CoordinatorFact::Member(fact) => fact.coordinator_epoch = LeaderEpoch(epoch),
        CoordinatorFact::Transaction(fact) => fact.coordinator_epoch = LeaderEpoch(epoch),
        _ => {}
    }
    fact
}

fn stored(group: &str, offset: i64, producer: Option<i64>) -> CoordinatorFact {
    CoordinatorFact::Offset(StoredOffset {
        group: group.into(),
        partition: TopicPartition::new("orders", 0),
        topic: Some(data().topic),
        offset: Offset(offset),
        producer: producer.map(ProducerId),
    })
}

pub(super) fn fetched(offset: Option<i64>) -> Received {
    let partition = TopicPartition::new("orders", 0);
    Received::Offset { group: "billing".into(), partition, offset: offset.map(Offset) }
}

/// One partition of a coordinator's topic. Each leader epoch has its own broker, whose id is the epoch. A batch has one offset.
#[derive(Clone)]
pub(super) struct Log {
    pub(super) judge: WhiteBox,
    kind: CoordinatorKind,
    home: TopicIdPartition,
    /// The epoch of each offset, by broker.
    logs: BTreeMap<i32, Vec<i32>>,
    now: SimTime,
}

impl Log {
    /// Broker 2 coordinates, and has loaded nothing.
    pub(super) fn new(kind: CoordinatorKind) -> Self {
        let home = if kind == CoordinatorKind::Group { OFFSETS } else { STATES };
        let mut log = Log { judge: WhiteBox::new(ctx()), kind, home, logs: BTreeMap::new(), now: SimTime(0) };
        log.says(101, TopicCreated { topic: home.topic, name: kind.topic().into() }.into());
        log.takes_over(2, (2, 0), &[]);
        log
    }

    pub(super) fn says(&mut self, node: i32, fact: Observation) {
        self.now.0 += 10;
        self.judge.observe(self.now, NodeId(node), 0, &fact);
    }

    /// `node` copies the first `end` offsets of broker `from`, becomes leader, and loads `facts`.
    pub(super) fn takes_over(&mut self, node: i32, (from, end): (i32, usize), facts: &[CoordinatorFact]) {
        let log = self.logs.entry(from).or_default()[..end].to_vec();
        let copies =
            log.iter().zip(0..).map(|(epoch, base)| Says(node, 0, appended(self.home, base, *epoch, 0, Follower)));
        let elected =
            [Says(101, 0, changed(Some(node), node, node, &[node])), Says(node, 0, leads(node, end as i64, &[node]))];
        for event in copies.chain(elected).collect::<Vec<_>>() {
            let Says(node, _, fact) = of(self.home, event) else { unreachable!("these are observations") };
            self.says(node, fact);
        }
        self.logs.insert(node, log);
        self.says(node, coordinates(self.kind, node));
        self.says(node, restored(self.kind, node, end as i64, facts));
    }

    fn end(&self, node: i32) -> i64 {
        self.logs[&node].len() as i64
    }

    /// The coordinator decides on a batch that does not reach its log.
    fn decides(&mut self, node: i32, fact: CoordinatorFact) {
        self.says(node, wrote(self.kind, LeaderEpoch(node), Offset(self.end(node)), vec![fact]).into());
    }

    pub(super) fn appends(&mut self, node: i32, fact: CoordinatorFact) {
        self.decides(node, fact);
        self.says(node, appended(self.home, self.end(node), node, 0, Leader));
        self.logs.entry(node).or_default().push(node);
    }

    pub(super) fn commits(&mut self, node: i32, fact: CoordinatorFact) {
        self.appends(node, fact);
        self.says(node, watermark(self.home, node, self.end(node), self.end(node), Leader));
    }

    fn cleans(&mut self, node: i32) {
        let (until, decided) = (Offset(self.end(node)), Decided::default());
        self.says(node, Cleaned { partition: self.home, until, active: until, from: Offset::ZERO, decided }.into());
    }

    /// The violated checks about coordinators. These elections lose records, which other checks report.
    pub(super) fn fired(&self) -> Vec<String> {
        let own = "group-epoch-monotone single-owner stable-group commit-fencing transaction-state producer-epochs \
            transaction-markers offset-answers unstable-offsets loaded-state";
        let results = self.judge.clone().finish(&EndState::default());
        fired(&results).into_iter().filter(|id| own.split(' ').any(|own| own == *id)).map(str::to_owned).collect()
    }

    /// Which of no offset and the offsets 1 to 4 `node` may return to a request that was sent at `sent`.
    fn answers_since(&self, node: i32, sent: SimTime) -> Vec<Option<i64>> {
        let is_accepted = |offset: &Option<i64>| {
            let mut log = self.clone();
            log.judge.received(Call { broker: NodeId(node), sent, ended: SimTime(self.now.0 + 2) }, &fetched(*offset));
            !log.fired().contains(&"offset-answers".to_owned())
        };
        [None, Some(1), Some(2), Some(3), Some(4)].into_iter().filter(is_accepted).collect()
    }

    fn answers(&self, node: i32) -> Vec<Option<i64>> {
        self.answers_since(node, SimTime(self.now.0 + 1))
    }
}

fn offset(offset: i64) -> CoordinatorFact {
    stored("billing", offset, None)
}

fn state(coordinator: i32, epoch: i16, state: TransactionState) -> CoordinatorFact {
    fact_in(coordinator, transaction("transfer", 50, epoch, state, &[]))
}

const NONE: [&str; 0] = [];

#[test]
fn a_fetch_returns_an_offset_that_was_committed_at_some_moment_of_the_call() {
    let mut log = Log::new(CoordinatorKind::Group);
    assert_eq!(log.answers(2), [None]);
    log.commits(2, offset(1));
    let sent = SimTime(log.now.0 + 1);
    log.decides(2, offset(4));
    log.commits(2, offset(2));
    log.appends(2, offset(3));
    assert_eq!(log.answers(2), [Some(2)]);
    assert_eq!(log.answers_since(2, sent), [Some(1), Some(2)]);
    assert_eq!(log.answers(1), [], "broker 1 is not a coordinator");
    log.commits(
        2,
        CoordinatorFact::OffsetDeleted { group: "billing".into(), partition: TopicPartition::new("orders", 0) },
    );
    assert_eq!(log.answers(2), [None]);
}

#[test]
fn of_the_offsets_of_committed_transactions_the_last_record_counts() {
    let ends = |producer, commit| CoordinatorFact::Marker { producer: ProducerId(producer), commit };
    let after = |facts: &[CoordinatorFact]| {
        let mut log = Log::new(CoordinatorKind::Group);
        let open = [offset(1), stored("billing", 2, Some(50)), stored("billing", 3, Some(51))];
        open.iter().chain(facts).for_each(|fact| log.commits(2, fact.clone()));
        log.answers(2)
    };
    assert_eq!(after(&[]), [Some(1)]);
    assert_eq!(after(&[ends(50, false), ends(51, false)]), [Some(1)]);
    assert_eq!(after(&[ends(51, false), ends(50, true)]), [Some(2)]);
    assert_eq!(after(&[ends(51, true), ends(50, true)]), [Some(3)]);
    assert_eq!(after(&[offset(4), ends(51, true)]), [Some(4)]);
}

#[test]
fn only_a_request_deletes_an_offset_that_a_transaction_has_pending() {
    let fired = |before: &[CoordinatorFact], requested_for: &str| {
        let mut log = Log::new(CoordinatorKind::Group);
        log.judge.sent(log.now, checker::Sent::DeleteOffsets(requested_for.into()));
        let partition = TopicPartition::new("orders", 0);
        let deletion = CoordinatorFact::OffsetDeleted { group: "billing".into(), partition };
        [&[offset(1)], before, &[deletion]].concat().into_iter().for_each(|fact| log.commits(2, fact));
        log.fired()
    };
    let pending = [stored("billing", 2, Some(50))];
    assert_eq!(fired(&pending, "stock"), ["unstable-offsets"]);
    assert_eq!(fired(&pending, "billing"), NONE);
    let aborted = [pending[0].clone(), CoordinatorFact::Marker { producer: ProducerId(50), commit: false }];
    assert_eq!(fired(&aborted, "stock"), NONE);
}

#[test]
fn after_a_loss_each_coordinator_answers_from_its_own_log() {
    let mut log = Log::new(CoordinatorKind::Group);
    log.commits(2, offset(1));
    log.commits(2, offset(2));
    log.takes_over(3, (2, 1), &[offset(1)]);
    assert_eq!([2, 3].map(|node| log.answers(node)), [[Some(2)], [Some(1)]]);
    log.commits(3, offset(3));
    log.judge.node_down(NodeId(3), log.now);
    log.takes_over(4, (2, 2), &[offset(2)]);
    assert_eq!([3, 4].map(|node| log.answers(node)), [vec![], vec![Some(2)]]);
    assert_eq!(log.fired(), NONE);
}

#[test]
fn only_the_offset_of_a_deleted_topic_may_be_hidden() {
    let answers = |topic| {
        let mut log = Log::new(CoordinatorKind::Group);
        log.commits(2, offset(1));
        log.says(101, TopicDeleted { topic }.into());
        log.answers(2)
    };
    assert_eq!([data().topic, broker_types::Uuid(999)].map(answers), [vec![None, Some(1)], vec![Some(1)]]);
}

#[test]
fn a_loaded_state_is_taken_as_given_only_if_a_cleaner_relied_on_lost_records() {
    let fired = |cleans: bool, kept: usize, loaded: &[CoordinatorFact]| {
        let mut log = Log::new(CoordinatorKind::Group);
        log.commits(2, offset(1));
        log.commits(2, offset(2));
        if cleans {
            log.cleans(2);
        }
        log.takes_over(3, (2, kept), loaded);
        log.fired()
    };
    assert_eq!([fired(true, 1, &[]), fired(true, 2, &[offset(2)]), fired(false, 1, &[offset(1)])], [NONE; 3]);
    assert_eq!([fired(false, 1, &[]), fired(true, 2, &[]), fired(false, 2, &[offset(1)])], [["loaded-state"]; 3]);
}

#[test]
fn a_later_coordinator_may_lack_a_group_or_a_target_only_if_a_replica_had_compacted_lost_records() {
    let stable = |node, epoch, target| {
        [member("a", epoch, [&[0], &[], target]), group("billing", epoch, GroupState::Stable)]
            .map(|one| fact_in(node, one))
    };
    let fired = |cleans: bool, loaded: &[CoordinatorFact], next: &[CoordinatorFact]| {
        let mut log = Log::new(CoordinatorKind::Group);
        [stable(2, 3, &[0]), stable(2, 4, &[0])].concat().into_iter().for_each(|fact| log.commits(2, fact));
        if cleans {
            log.cleans(2);
        }
        log.takes_over(3, (2, 2), loaded);
        next.iter().for_each(|fact| log.commits(3, fact.clone()));
        log.fired()
    };
    let older = [fact_in(3, group("billing", 1, GroupState::Empty))];
    assert_eq!([true, false].map(|cleans| fired(cleans, &older, &[])), [vec![], vec!["loaded-state"]]);
    assert_eq!(fired(true, &stable(3, 3, &[]), &stable(3, 3, &[])), NONE);
    assert_eq!(fired(false, &stable(3, 3, &[]), &[]), ["stable-group", "loaded-state"]);
    assert_eq!(fired(true, &stable(3, 3, &[1]), &[]), ["stable-group"], "it has another target");
    assert_eq!(fired(true, &stable(3, 3, &[]), &stable(3, 4, &[])), ["stable-group"], "the next epoch");
}

#[test]
fn a_deletion_counts_whenever_it_returns_to_the_log() {
    let empty = |node| fact_in(node, group("billing", 5, GroupState::Empty));
    let mut log = Log::new(CoordinatorKind::Group);
    log.commits(2, empty(2));
    log.appends(2, fact_in(2, group("billing", 5, GroupState::Dead)));
    let deletions = [(3, 1), (4, 1), (5, 2), (6, 2)].map(|(node, kept)| {
        log.takes_over(node, (2, kept), Vec::from_iter((kept == 1).then(|| empty(node))).as_slice());
        log.judge.context().deleted_groups.len()
    });
    assert_eq!(deletions, [1, 1, 2, 2]);
    assert_eq!(log.fired(), NONE);
}

#[test]
fn a_coordinator_loads_the_last_state_of_a_transaction_in_its_log() {
    let states = [Ongoing, PrepareCommit, CompleteCommit, Dead];
    for (kept, loaded) in
        (1..=4).flat_map(|kept| [Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, Dead].map(|one| (kept, one)))
    {
        let mut log = Log::new(CoordinatorKind::Transaction);
        states.into_iter().for_each(|one| log.commits(2, state(2, 0, one)));
        log.takes_over(3, (2, kept), Vec::from_iter((loaded != Dead).then(|| state(3, 0, loaded))).as_slice());
        assert_eq!(log.fired().is_empty(), states[kept - 1] == loaded, "{loaded:?} from {kept} records");
    }
}

#[test]
fn each_coordinator_continues_a_transaction_from_its_own_log() {
    let fired = |node, epoch, next| {
        let mut log = Log::new(CoordinatorKind::Transaction);
        [Ongoing, PrepareCommit].into_iter().for_each(|one| log.commits(2, state(2, 1, one)));
        // The decision is lost, and broker 2 is deposed.
        log.takes_over(3, (2, 1), &[state(3, 1, Ongoing)]);
        log.appends(node, state(node, epoch, next));
        log.fired()
    };
    assert_eq!([fired(2, 1, CompleteCommit), fired(3, 2, PrepareAbort)], [NONE; 2]);
    for (node, next) in [(2, CompleteAbort), (2, PrepareAbort), (3, CompleteCommit)] {
        assert_eq!(fired(node, 1, next), ["transaction-state"], "{next:?} at broker {node}");
    }
    assert_eq!([fired(2, 0, CompleteCommit), fired(3, 0, PrepareAbort)], [["producer-epochs"]; 2]);
}

#[test]
fn a_marker_follows_a_committed_decision_in_the_log_of_its_sender() {
    let is_accepted = |(coordinator, commit)| {
        let mut log = Log::new(CoordinatorKind::Transaction);
        [Ongoing, PrepareCommit].into_iter().for_each(|one| log.commits(2, state(2, 0, one)));
        log.takes_over(3, (2, 1), &[state(3, 0, Ongoing)]);
        log.appends(3, state(3, 0, PrepareAbort));
        log.takes_over(4, (3, 2), &[state(4, 0, PrepareAbort)]);
        let Says(.., marker) = marker(0, coordinator, commit) else { unreachable!("it is an observation") };
        log.says(1, marker);
        log.fired().is_empty()
    };
    let all = [2, 3, 4].into_iter().flat_map(|coordinator| [(coordinator, true), (coordinator, false)]);
    assert_eq!(all.filter(|marker| is_accepted(*marker)).collect::<Vec<_>>(), [(2, true), (4, false)]);
}

#[test]
fn only_a_task_is_kept_when_its_topic_is_replaced() {
    let is_fenced = |has_tasks: bool| {
        let (mut log, new) = (Log::new(CoordinatorKind::Group), TopicIdPartition { topic: STATES.topic, ..data() });
        has_tasks.then(|| log.commits(2, CoordinatorFact::Topology("billing".into())));
        log.commits(2, fact_in(2, member("a", 2, [&[0], &[], &[0]])));
        log.says(101, TopicCreated { topic: new.topic, name: "orders".into() }.into());

        for mut fact in
            [member("a", 3, [&[0], &[], &[0]]), committed("billing", Some("a"), 2)].map(|one| fact_in(2, one))
        {
            match &mut fact {
                CoordinatorFact::Member(member) => member.assigned = [new].into(),
                CoordinatorFact::Commit(commit) => commit.partition = new,
                _ => unreachable!(),
            }
            log.commits(2, fact);
        }
        log.fired().contains(&"commit-fencing".to_owned())
    };
    assert_eq!([true, false].map(is_fenced), [false, true]);
}

#[test]
fn an_upgraded_group_may_lack_a_partition_only_until_its_next_epoch() {
    let fired = |epoch| {
        let mut log = Log::new(CoordinatorKind::Group);
        for (epoch, is_classic) in [(3, true), (epoch, false)] {
            let CoordinatorFact::Group(mut stable) = fact_in(2, group("billing", epoch, GroupState::Stable)) else {
                unreachable!()
            };
            stable.is_classic = is_classic;
            log.commits(2, fact_in(2, member("a", epoch, [&[1], &[], &[1]])));
            log.commits(2, CoordinatorFact::Group(stable));
        }
        log.fired()
    };
    assert_eq!([3, 4].map(fired), [vec![], vec!["stable-group"]]);
}

#[test]
fn a_coordinator_may_act_on_a_decision_that_the_next_epoch_of_its_own_node_has_committed() {
    let fails = |next_leader| {
        let decision = |epoch| fact_in(epoch, transaction("transfer", 50, 0, PrepareAbort, &[1]));
        let mut log = Log::new(CoordinatorKind::Transaction);
        log.appends(2, decision(2));
        log.says(next_leader, restored(CoordinatorKind::Transaction, 3, 1, &[decision(3)]));

        let Says(node, _, written) = marker(0, 2, false) else { unreachable!("a marker is an observation") };
        log.says(node, written);
        log.fired().contains(&"transaction-markers".to_owned())
    };
    assert_eq!([2, 3].map(fails), [false, true]);
}
