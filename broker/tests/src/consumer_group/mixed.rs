//! Groups that change their protocol, and groups with members of both.

use super::bench::*;
use super::clients::{ClassicClient, NewClient};
use super::properties::fail_over;
use broker_core::group::{GroupConfig, MigrationPolicy};
use broker_types::{ErrorCode, GroupState, MemberId};
use broker_wire::{Request, Response};
use proptest::prelude::*;
use proptest::sample::Index;

/// A classic group whose only member has all partitions in generation 1.
fn classic_group(config: GroupConfig, instance: Option<&str>) -> (Bench, String) {
    let mut bench = Bench::new(config);
    let member = match instance {
        None => {
            let (member, generation) = bench.join_new();
            assert_eq!(generation, 1);
            member
        }
        Some(_) => bench.join("", instance, "").unwrap().member.to_string(),
    };
    assert_eq!(bench.sync(&member, 1, &[(&member, "t0-3")]), "t0-3");
    (bench, member)
}

/// A mixed group: classic member x with t0-1 in epoch 2, and b with t2-3.
fn mixed_group() -> (Bench, String) {
    let (mut bench, x) = classic_group(config(), None);
    assert_eq!(bench.k("b", 0), "2 []");
    assert_eq!(bench.heartbeat(&x, None, 1), 27);
    assert_eq!(bench.commit(9, &x, 1, 0), 0);
    let joined = bench.join(&x, None, "t0-3").unwrap();
    assert_eq!((joined.generation, joined.leader.as_str(), joined.members.len()), (1, "", 0));
    assert_eq!(bench.sync(&x, 1, &[]), "t0-1");
    assert_eq!(bench.heartbeat(&x, None, 1), 27, "it has to confirm that it gave up the others");
    assert_eq!(bench.join(&x, None, "t0-1").unwrap().generation, 2);
    assert_eq!(bench.sync(&x, 2, &[]), "t0-1");
    assert_eq!(bench.heartbeat(&x, None, 2), 0);
    assert_eq!(bench.k("b", 2), "2 [t2-3]");
    assert_eq!(bench.state(), GroupState::Stable);
    (bench, x)
}

#[test]
fn the_first_member_of_the_new_protocol_upgrades_the_group_and_takes_its_share() {
    let (mut bench, x) = mixed_group();
    let (y, generation) = bench.join_new();
    assert_eq!(generation, 3);
    assert_eq!(bench.sync(&y, 3, &[]), "");
    assert_eq!(bench.heartbeat(&y, None, 3), 0, "nothing is free yet");
    assert_eq!(bench.sync(&x, 2, &[]), "27");
    assert_eq!(bench.heartbeat(&x, None, 2), 27);
    assert_eq!(bench.commit(9, &x, 1, 2), 22);
    let described = bench.describe();
    let types: Vec<_> = described.members.iter().map(|member| (member.member.as_str(), member.member_type)).collect();
    assert!(types.contains(&("b", 1)) && types.contains(&(&*x, 0)), "{types:?}");
    assert_eq!(bench.join(&x, None, "t0-1").unwrap().generation, 2);
    assert_eq!(bench.sync(&x, 2, &[]), "t0");
    assert_eq!(bench.join(&x, None, "t0").unwrap().generation, 3);
    assert_eq!(bench.heartbeat(&y, None, 3), 27, "now there is something for it");
    assert_eq!(bench.join(&y, None, "").unwrap().generation, 3);
    assert_eq!(bench.sync(&y, 3, &[]), "t1");
    assert_eq!(bench.k("b", 2), "3 [t2-3]", "it has not reported them yet");
    assert_eq!(bench.state(), GroupState::Stable);
}

#[test]
fn the_last_member_of_the_new_protocol_downgrades_the_group_when_it_leaves() {
    let (mut bench, x) = mixed_group();
    let (y, _) = bench.join_new();
    assert_eq!(bench.k("b", -1), "-1 -");
    assert_eq!(bench.list(), [("PreparingRebalance".to_owned(), "classic".to_owned())]);
    assert_eq!(bench.heartbeat(&x, None, 2), 22);
    assert!(bench.join(&x, None, "t0-1").is_none(), "it waits for the other member");
    let joined = bench.join(&y, None, "").unwrap();
    assert_eq!(joined.generation, 4);
    assert!([&*x, &*y].contains(&joined.leader.as_str()));
}

#[test]
fn a_static_member_can_change_its_protocol_in_both_directions_without_a_rebalance() {
    let (mut bench, x) = classic_group(config(), Some("j"));
    assert_eq!(bench.beat(with_instance("j", joining("y"))), "1 [t0-3]");
    assert_eq!(bench.heartbeat(&x, Some("j"), 1), 82);
    let joined = bench.join("", Some("j"), "").unwrap();
    assert_eq!((joined.generation, joined.leader.as_str()), (1, ""));
    assert_eq!(bench.list(), [("Stable".to_owned(), "classic".to_owned())]);
    assert_eq!(bench.sync(joined.member.as_str(), 1, &[]), "t0-3");
    assert_eq!(bench.heartbeat(joined.member.as_str(), Some("j"), 1), 0);
}

#[test]
fn a_heartbeat_gets_group_id_not_found_only_after_the_downgrade_is_committed() {
    let (mut bench, _) = mixed_group();
    bench.holds_commits = true;
    bench.send(1, Request::ConsumerGroupHeartbeat(beating("b", -1)));
    let late = bench.send(1, Request::ConsumerGroupHeartbeat(beating("b", 2)));
    assert!(bench.response(late).is_none(), "the next coordinator may still have the member");
    bench.commit_log();
    let Some(Response::ConsumerGroupHeartbeat(response)) = bench.response(late) else { panic!("no response") };
    assert_eq!(response.error, ErrorCode::GroupIdNotFound);
}

#[test]
fn an_empty_group_of_the_other_protocol_is_replaced() {
    let (mut bench, x) = classic_group(config(), None);
    assert_eq!(bench.commit(9, &x, 1, 0), 0);
    bench.wait(ms(10_000));
    assert_eq!(bench.join_new().1, 3, "the generations are higher than the epochs of the next group");
    bench.wait(ms(10_000));
    assert_eq!(bench.list(), [("Empty".to_owned(), "classic".to_owned())]);
    assert_eq!(bench.k("a", 0), "2 [t0-3]");
    assert_eq!(bench.k("a", -1), "-1 -");
    assert_eq!(bench.join_new().1, 1);
    assert_eq!(bench.fetch(None, None), Ok(Some(5)), "the offsets stay");
}

#[test]
fn a_classic_group_is_not_upgraded_against_the_policy() {
    for (policy, answer) in
        [(MigrationPolicy::Disabled, "69"), (MigrationPolicy::Downgrade, "69"), (MigrationPolicy::Upgrade, "2 []")]
    {
        let mut config = config();
        config.consumer.migration_policy = policy;
        let (mut bench, _) = classic_group(config, None);
        assert_eq!(bench.k("b", 0), answer, "{policy:?}");
        if answer != "69" {
            bench.k("b", -1);
            assert_eq!(bench.list(), [("Assigning".to_owned(), "consumer".to_owned())], "it cannot go back");
        }
    }
}

#[test]
fn a_classic_member_that_does_not_join_again_in_time_is_removed() {
    let (mut bench, x) = classic_group(config(), None);
    assert_eq!(bench.k("b", 0), "2 []");
    assert_eq!(bench.heartbeat(&x, None, 1), 27);
    bench.wait(ms(599));
    assert_eq!(bench.heartbeat(&x, None, 1), 27);
    bench.wait(ms(1));
    assert_eq!(bench.heartbeat(&x, None, 1), 25);
    assert_eq!(bench.k("b", 2), "3 [t0-3]");
}

#[test]
fn members_that_wait_in_a_classic_rebalance_join_again_after_the_upgrade() {
    let (mut bench, x) = classic_group(config(), None);
    let (y, generation) = bench.join_new();
    assert_eq!(generation, 0, "it waits for the first member");
    assert_eq!(bench.k("b", 0), "2 []");
    assert_eq!(bench.join(&y, None, "").unwrap().generation, 2);
    assert_eq!(bench.heartbeat(&x, None, 1), 27);
}

#[test]
fn a_partition_that_a_classic_leader_assigned_twice_gets_one_owner() {
    let (mut bench, x) = classic_group(config(), None);
    bench.judge = None;
    let (y, _) = bench.join_new();
    assert_eq!(bench.join(&x, None, "").unwrap().generation, 2);
    assert_eq!(bench.sync(&x, 2, &[(&x, "t0-3"), (&y, "t0-3")]), "t0-3");
    assert_eq!(bench.k("b", 0), "3 []");
    assert_eq!(bench.state(), GroupState::Reconciling);
}

#[test]
fn a_failed_append_takes_back_a_change_of_the_protocol() {
    let (mut bench, x) = classic_group(config(), None);
    bench.breaks_append = true;
    assert_eq!(bench.k("b", 0), "15");
    assert_eq!(bench.heartbeat(&x, None, 1), 0, "the group is still classic");
    let (mut bench, x) = mixed_group();
    bench.breaks_append = true;
    assert_eq!(bench.k("b", -1), "15");
    assert_eq!(bench.heartbeat(&x, None, 2), 0);
    assert_eq!(bench.k("b", 2), "2 -");
}

#[test]
fn an_upgrade_during_a_rebalance_respects_what_cooperative_members_still_read() {
    let mut config = config();
    config.consumer.max_size = 10;
    let (mut bench, x) = classic_group(config, None);
    let (_, generation) = bench.join_new();
    assert_eq!(generation, 0);
    assert_eq!(bench.join(&x, None, "t0-3").unwrap().generation, 2);
    // The third member interrupts the rebalance, so the coordinator forgets the assignments.
    bench.join_new();
    assert_eq!(bench.k("b", 0), "3 []");
}

/// A process that can run with either protocol.
#[derive(Clone, Debug)]
enum Process {
    New(NewClient),
    Classic(ClassicClient),
}

#[derive(Clone, Debug)]
enum Event {
    Step(usize),
    BrokenAppend(usize),
    Leave(usize),
    /// The process is replaced by one with the other protocol. The former one may leave before.
    Switch(usize, bool),
    Wait(u64),
    FailOver(Index, u64),
}

fn event() -> impl Strategy<Value = Event> {
    let process = || 0..IDS.len();
    prop_oneof![
        16 => process().prop_map(Event::Step),
        1 => process().prop_map(Event::BrokenAppend),
        1 => process().prop_map(Event::Leave),
        2 => (process(), any::<bool>()).prop_map(|(process, leaves)| Event::Switch(process, leaves)),
        1 => (0..6000_u64).prop_map(Event::Wait),
        1 => (any::<Index>(), any::<u64>()).prop_map(|(cut, seed)| Event::FailOver(cut, seed)),
    ]
}

const IDS: [&str; 3] = ["a", "b", "c"];

struct World {
    bench: Bench,
    processes: Vec<Process>,
}

impl World {
    fn step(&mut self, id: usize) {
        match &mut self.processes[id] {
            Process::New(client) => client.beat(&mut self.bench, IDS[id], (&["t"], ""), false),
            Process::Classic(client) => client.step(&mut self.bench),
        }
    }

    fn leave(&mut self, id: usize) {
        match &mut self.processes[id] {
            Process::New(client) => client.leave(&mut self.bench, IDS[id]),
            Process::Classic(client) => client.leave(&mut self.bench),
        }
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Step(id) => self.step(id),
            Event::BrokenAppend(id) => {
                self.bench.breaks_append = true;
                self.step(id);
                self.bench.breaks_append = false;
            }
            Event::Leave(id) => self.leave(id),
            Event::Switch(id, leaves) => {
                if leaves {
                    self.leave(id);
                }
                self.processes[id] = match self.processes[id] {
                    Process::New(_) => Process::Classic(ClassicClient::default()),
                    Process::Classic(_) => Process::New(NewClient::default()),
                };
            }
            Event::Wait(time) => self.bench.wait(ms(time)),
            Event::FailOver(cut, seed) => {
                fail_over(&mut self.bench, cut, seed);
                for process in &mut self.processes {
                    if let Process::Classic(client) = process {
                        client.disconnect();
                    }
                }
            }
        }
        self.check();
    }

    /// In a mixed group, whatever a current member reads is reserved for it.
    fn check(&self) {
        for (id, process) in IDS.iter().zip(&self.processes) {
            let (member, epoch, owned) = match process {
                Process::New(client) => (*id, client.epoch, &client.owned),
                Process::Classic(client) => (&*client.member, client.generation, &client.owned),
            };
            let current = self.bench.coordinator.reserved_for(&GROUP.into(), &MemberId::from(member));
            let Some((_, reserved)) = current.filter(|(current, _)| *current == epoch) else {
                continue;
            };
            assert!(owned.iter().all(|one| reserved.contains(one)), "{member} reads {owned:?}, but has {reserved:?}");
        }
    }

    /// Without faults, every partition has one reader.
    fn settle(&mut self) {
        for _ in 0..60 {
            for _ in 0..4 {
                (0..IDS.len()).for_each(|id| self.step(id));
                self.check();
            }
            self.bench.wait(ms(1000));
        }
        let owned = self.processes.iter().flat_map(|process| match process {
            Process::New(client) => client.owned.iter(),
            Process::Classic(client) => client.owned.iter(),
        });
        let mut owned: Vec<_> = owned.map(|partition| partition.partition).collect();
        owned.sort_unstable();
        let list = self.bench.list();
        assert_eq!(owned, [0, 1, 2, 3], "{:?}, {list:?}", self.processes);
        let is_new = |process: &Process| matches!(process, Process::New(_));
        let kind = if self.processes.iter().any(is_new) { "consumer" } else { "classic" };
        assert_eq!(list, [("Stable".to_owned(), kind.to_owned())]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn members_can_change_their_protocol_at_any_time(
        are_new in prop::collection::vec(any::<bool>(), IDS.len()),
        events in prop::collection::vec(event(), 1..80),
    ) {
        let mut config = config();
        (config.max_size, config.consumer.max_size) = (100, 100);
        let processes = are_new.iter().map(|is_new| match is_new {
            true => Process::New(NewClient::default()),
            false => Process::Classic(ClassicClient::default()),
        });
        let mut world = World { bench: Bench::new(config), processes: processes.collect() };
        for event in &events {
            world.apply(event);
        }
        world.settle();
    }
}
