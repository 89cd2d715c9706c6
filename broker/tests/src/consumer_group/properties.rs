//! Random members, faults and changes of topics. Whatever happens, no two members read the same partition, and when the faults
//! are over, every subscribed partition has one reader.

use super::bench::*;
use super::clients::{NewClient, Subscription};
use broker_core::group::{GroupConfig, Groups};
use broker_types::{GroupState, MemberId, Offset, TopicIdPartition};
use broker_wire::records::groups::GroupRecord;
use proptest::prelude::*;
use proptest::sample::Index;
use std::collections::{BTreeMap, BTreeSet};

/// What members can subscribe to, and the topics that this means.
const SUBSCRIPTIONS: [(Subscription, &[&str]); 4] = [
    ((&["t"], ""), &["t"]),
    ((&["t", "u"], ""), &["t", "u"]),
    ((&["u", "v"], ""), &["u", "v"]),
    ((&[], "[tv]"), &["t", "v"]),
];

const IDS: [&str; 4] = ["a", "b", "c", "d"];

#[derive(Clone, Debug)]
enum Event {
    /// A member sends its next heartbeat. Without an epoch it joins.
    Beat(usize),
    /// The response to the heartbeat is lost.
    LostResponse(usize),
    /// The records of the heartbeat are not appended.
    BrokenAppend(usize),
    Subscribe(usize, usize),
    Leave(usize),
    /// The client restarts without leaving.
    Restart(usize),
    Wait(u64),
    AddPartition(usize),
    /// The coordinator moves, after compaction up to some record.
    FailOver(Index, u64),
}

fn event() -> impl Strategy<Value = Event> {
    let member = || 0..IDS.len();
    prop_oneof![
        12 => member().prop_map(Event::Beat),
        2 => member().prop_map(Event::LostResponse),
        1 => member().prop_map(Event::BrokenAppend),
        2 => (member(), 0..SUBSCRIPTIONS.len()).prop_map(|(member, to)| Event::Subscribe(member, to)),
        1 => member().prop_map(Event::Leave),
        1 => member().prop_map(Event::Restart),
        2 => (0..20_000_u64).prop_map(Event::Wait),
        1 => (0..3_usize).prop_map(Event::AddPartition),
        1 => (any::<Index>(), any::<u64>()).prop_map(|(cut, seed)| Event::FailOver(cut, seed)),
    ]
}

struct World {
    bench: Bench,
    members: Vec<NewClient>,
    /// The position of each member's subscription in the list.
    subscriptions: Vec<usize>,
}

impl World {
    fn new(config: GroupConfig) -> Self {
        let mut bench = Bench::new(config);
        bench.create_topic("v");
        bench.add_partitions("v", 3);
        World { bench, members: vec![NewClient::default(); IDS.len()], subscriptions: vec![0; IDS.len()] }
    }

    fn beat(&mut self, id: usize, is_lost: bool) {
        let (subscription, _) = SUBSCRIPTIONS[self.subscriptions[id]];
        self.members[id].beat(&mut self.bench, IDS[id], subscription, is_lost);
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Beat(id) => self.beat(id, false),
            Event::LostResponse(id) => self.beat(id, true),
            Event::BrokenAppend(id) => {
                self.bench.breaks_append = true;
                self.beat(id, false);
                self.bench.breaks_append = false;
            }
            Event::Subscribe(id, to) => {
                self.subscriptions[id] = to;
                self.members[id].repeats = true;
            }
            Event::Leave(id) => self.members[id].leave(&mut self.bench, IDS[id]),
            Event::Restart(id) => self.members[id] = NewClient::default(),
            Event::Wait(time) => self.bench.wait(ms(time)),
            Event::AddPartition(topic) => self.bench.add_partitions(["t", "u", "v"][topic], 1),
            Event::FailOver(cut, seed) => {
                fail_over(&mut self.bench, cut, seed);
            }
        }
        self.check();
    }

    /// Whatever a current member reads is reserved for it.
    fn check(&self) {
        for (id, member) in IDS.iter().zip(&self.members) {
            let id = MemberId::from(*id);
            let Some((_, reserved)) = self.bench.coordinator.reserved_for(&GROUP.into(), &id) else { continue };
            assert!(
                member.owned.iter().all(|one| reserved.contains(one)),
                "{id} reads {:?}, but has {reserved:?}",
                member.owned
            );
        }
    }

    /// Without faults, the group becomes stable.
    fn settle(&mut self) {
        for _ in 0..40 {
            for id in 0..IDS.len() {
                self.beat(id, false);
                self.check();
            }
            self.bench.wait(ms(1000));
        }
        assert_eq!(self.bench.state(), GroupState::Stable, "{:?}", self.bench.coordinator.latest());
        let mut readers: BTreeMap<TopicIdPartition, usize> = BTreeMap::new();
        for (id, member) in self.members.iter().enumerate() {
            let (_, topics) = SUBSCRIPTIONS[self.subscriptions[id]];
            for partition in &member.owned {
                assert!(topics.iter().any(|topic| topic_id(topic) == partition.topic), "{partition:?} of {}", IDS[id]);
                assert_eq!(readers.insert(*partition, id), None, "{partition:?} has two readers");
            }
        }
        let subscribed: BTreeSet<_> =
            self.subscriptions.iter().flat_map(|subscription| SUBSCRIPTIONS[*subscription].1).collect();
        let expected: usize = subscribed.iter().map(|topic| self.bench.partitions_of(topic_id(topic)) as usize).sum();
        assert_eq!(readers.len(), expected, "some partitions have no reader");
    }
}

/// The coordinator moves after compaction up to some record.
pub(super) fn fail_over(bench: &mut Bench, cut: Index, seed: u64) {
    let log = compact(&bench.log, cut.index(bench.log.len() + 1), seed);
    assert_eq!(&replay(&log), bench.coordinator.latest(), "compaction changed the state");
    bench.fail_over(log);
    assert_eq!(&replay(&bench.log), bench.coordinator.latest());
}

/// The key of a record: the same record as a tombstone.
fn key(record: &GroupRecord) -> String {
    let text = format!("{record:?}");
    text.split(", value: ").next().unwrap().to_owned()
}

/// Removes what compaction may remove in the first `cut` records: all but the latest record of each key, and some tombstones.
fn compact(log: &[(Offset, GroupRecord)], cut: usize, seed: u64) -> Vec<(Offset, GroupRecord)> {
    let last: BTreeMap<String, Offset> = log[..cut].iter().map(|(offset, record)| (key(record), *offset)).collect();
    let is_kept = |(offset, record): &&(Offset, GroupRecord)| {
        let is_old_tombstone = format!("{record:?}").ends_with("value: None }") && seed >> (offset.0 % 64) & 1 == 1;
        last[&key(record)] == *offset && !is_old_tombstone
    };
    log[..cut].iter().filter(is_kept).chain(&log[cut..]).cloned().collect()
}

fn replay(log: &[(Offset, GroupRecord)]) -> Groups {
    use broker_core::coordinator::{Batch, Replay};
    let records = log.iter().map(|(_, record)| record.clone()).collect();
    let mut groups = Groups::default();
    groups.replay(&Batch {
        base: Offset(0),
        last: Offset(0),
        epoch: broker_types::LeaderEpoch(1),
        records,
        transaction: None,
    });
    groups
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn members_never_share_a_partition_and_end_up_with_all_of_them(events in prop::collection::vec(event(), 1..80)) {
        let mut config = config();
        config.consumer.max_size = 10;
        config.consumer.assignment_interval.default = ms(1000);
        let mut world = World::new(config);
        for event in &events {
            world.apply(event);
        }
        world.settle();
    }

    #[test]
    fn the_order_of_compacted_records_does_not_matter(
        events in prop::collection::vec(event(), 1..40),
        order in any::<u64>(),
    ) {
        let mut config = config();
        config.consumer.max_size = 10;
        let mut world = World::new(config);
        for event in &events {
            world.apply(event);
        }
        let mut log = compact(&world.bench.log, world.bench.log.len(), order);
        log.sort_by_key(|(offset, _)| (offset.0 as u64 ^ order).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        prop_assert_eq!(&replay(&log), world.bench.coordinator.latest());
    }
}
