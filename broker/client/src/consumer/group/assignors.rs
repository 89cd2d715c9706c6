//! How the leader of a classic group distributes the partitions.

use super::subscription::Subscription;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{MemberId, TopicName, TopicPartition};
use std::sync::Arc;

/// An entry of `partition.assignment.strategy`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Assignor {
    /// `range`: each topic is divided into contiguous ranges. Members give up all partitions before each rebalance.
    Range,
    /// `cooperative-sticky`: members keep what they own as far as the balance allows, and read on during a rebalance
    /// (KIP-429). Applies only if it is the single entry, because all members must then support it.
    CooperativeSticky,
}

impl Assignor {
    /// The name in Kafka's protocol.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Distributes the partitions. `partitions` has the number of partitions of each topic. Every member gets an entry.
    pub(super) fn assign(
        self,
        members: &[Member],
        partitions: &LeanMap<TopicName, i32>,
    ) -> LeanMap<MemberId, Vec<TopicPartition>> {
        let assigned = match self {
            Assignor::Range => range(members, partitions),
            Assignor::CooperativeSticky => cooperative_sticky(members, partitions),
        };
        members.iter().zip(assigned).map(|(member, own)| (member.id.clone(), own.into_iter().collect())).collect()
    }
}

/// A member, as the leader sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    pub(super) instance: Option<Arc<str>>,
    pub(super) subscription: Subscription,
}

impl Member {
    fn reads(&self, topic: &TopicName) -> bool {
        self.subscription.topics.contains(topic)
    }
}

/// The partitions of each member, in the order of the members.
type Assigned = Vec<LeanSet<TopicPartition>>;

fn range(members: &[Member], partitions: &LeanMap<TopicName, i32>) -> Assigned {
    let mut order: Vec<usize> = (0..members.len()).collect();
    // Static members come first, by their lasting id, so that a restart does not move partitions.
    order.sort_by_key(|at| (members[*at].instance.is_none(), &members[*at].instance, &members[*at].id));
    let mut assigned = vec![LeanSet::new(); members.len()];
    for (topic, count) in partitions {
        let readers: Vec<usize> = order.iter().copied().filter(|at| members[*at].reads(topic)).collect();
        let mut left = *count;
        for (done, at) in readers.iter().enumerate() {
            let size = share(left, readers.len() - done);
            let first = count - left;
            assigned[*at].extend((first..first + size).map(|partition| of(topic, partition)));
            left -= size;
        }
    }
    assigned
}

/// The largest fair share of `count` partitions for one of `members`.
fn share(count: i32, members: usize) -> i32 {
    let members = i32::try_from(members).unwrap_or(i32::MAX);
    (count + members - 1) / members
}

fn cooperative_sticky(members: &[Member], partitions: &LeanMap<TopicName, i32>) -> Assigned {
    let owners = owners(members, partitions);
    let mut assigned = vec![LeanSet::new(); members.len()];
    for (partition, owner) in &owners {
        if let Some(owner) = owner {
            assigned[*owner].insert(partition.clone());
        }
    }
    for (topic, count) in partitions {
        for partition in (0..*count).map(|partition| of(topic, partition)) {
            if owners.get(&partition).copied().flatten().is_none()
                && let Some(to) = least_loaded(members, &assigned, topic)
            {
                assigned[to].insert(partition);
            }
        }
    }
    balance(members, &mut assigned);
    // A partition that another member still reads must be given up first. That member then joins again, and the next
    // round distributes it. Claims of old generations count here: even a member that is late may still be reading.
    for (at, own) in assigned.iter_mut().enumerate() {
        own.retain(|partition| match owners.get(partition) {
            Some(owner) => *owner == Some(at),
            None => true,
        });
    }
    assigned
}

/// Every partition that a member claims to own, with its valid owner: the claim of the newest generation. Two claims of the
/// same generation contradict each other, so neither is valid (KAFKA-12984, KAFKA-14639).
fn owners(members: &[Member], partitions: &LeanMap<TopicName, i32>) -> LeanMap<TopicPartition, Option<usize>> {
    let mut claims: LeanMap<TopicPartition, (Option<i32>, Option<usize>)> = LeanMap::new();
    for (at, member) in members.iter().enumerate() {
        let generation = member.subscription.generation;
        for partition in &member.subscription.owned {
            let exists = partitions.get(&partition.topic).is_some_and(|count| partition.partition < *count);
            let owner = (exists && member.reads(&partition.topic)).then_some(at);
            claims
                .entry(partition.clone())
                .and_modify(|newest| match generation.cmp(&newest.0) {
                    std::cmp::Ordering::Greater => *newest = (generation, owner),
                    std::cmp::Ordering::Equal => newest.1 = None,
                    std::cmp::Ordering::Less => {}
                })
                .or_insert((generation, owner));
        }
    }
    claims.into_iter().map(|(partition, (_, owner))| (partition, owner)).collect()
}

/// Moves partitions from members with many to members with few, until no move makes it fairer.
fn balance(members: &[Member], assigned: &mut Assigned) {
    while let Some((from, to, partition)) = next_move(members, assigned) {
        assigned[from].remove(&partition);
        assigned[to].insert(partition);
    }
}

fn next_move(members: &[Member], assigned: &Assigned) -> Option<(usize, usize, TopicPartition)> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|at| std::cmp::Reverse(assigned[*at].len()));
    order.into_iter().find_map(|from| {
        assigned[from].iter().rev().find_map(|partition| {
            let to = least_loaded(members, assigned, &partition.topic)?;
            (assigned[to].len() + 2 <= assigned[from].len()).then(|| (from, to, partition.clone()))
        })
    })
}

fn least_loaded(members: &[Member], assigned: &Assigned, topic: &TopicName) -> Option<usize> {
    (0..members.len()).filter(|at| members[*at].reads(topic)).min_by_key(|at| assigned[*at].len())
}

fn of(topic: &TopicName, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic.clone(), partition }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn member(id: &str, topics: &[&str], generation: i32, owned: &[&str]) -> Member {
        let owned = owned.iter().map(|name| {
            let (topic, partition) = name.rsplit_once('-').unwrap();
            TopicPartition::new(topic, partition.parse().unwrap())
        });
        let subscription = Subscription {
            topics: topics.iter().map(|topic| (*topic).into()).collect(),
            owned: owned.collect(),
            generation: Some(generation),
            ..Subscription::default()
        };
        Member { id: id.into(), instance: None, subscription }
    }

    fn assign(assignor: Assignor, members: &[Member], partitions: &[(&str, i32)]) -> Vec<String> {
        let partitions = partitions.iter().map(|(topic, count)| ((*topic).into(), *count)).collect();
        let assigned = assignor.assign(members, &partitions);
        let text = |own: &Vec<TopicPartition>| own.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        assigned.iter().map(|(member, own)| format!("{member}: {}", text(own))).collect()
    }

    #[test]
    fn range_gives_the_first_members_one_more_of_each_topic() {
        let members = [member("b", &["t"], 0, &[]), member("a", &["t", "u"], 0, &[]), member("c", &["t", "u"], 0, &[])];
        let assigned = assign(Assignor::Range, &members, &[("t", 5), ("u", 1)]);
        assert_eq!(assigned, ["a: t-0 t-1 u-0", "b: t-2 t-3", "c: t-4"]);
    }

    #[test]
    fn range_sorts_static_members_by_their_instance_id() {
        let mut members = [member("a", &["t"], 0, &[]), member("z", &["t"], 0, &[]), member("y", &["t"], 0, &[])];
        (members[1].instance, members[2].instance) = (Some("1".into()), Some("2".into()));
        assert_eq!(assign(Assignor::Range, &members, &[("t", 3)]), ["a: t-2", "y: t-1", "z: t-0"]);
    }

    #[test]
    fn a_new_member_gets_partitions_only_after_their_owner_gave_them_up() {
        let joins = [member("a", &["t"], 1, &["t-0", "t-1", "t-2", "t-3"]), member("b", &["t"], -1, &[])];
        assert_eq!(assign(Assignor::CooperativeSticky, &joins, &[("t", 4)]), ["a: t-0 t-1", "b: "]);
        let again = [member("a", &["t"], 2, &["t-0", "t-1"]), member("b", &["t"], 2, &[])];
        assert_eq!(assign(Assignor::CooperativeSticky, &again, &[("t", 4)]), ["a: t-0 t-1", "b: t-2 t-3"]);
    }

    #[test]
    fn the_claim_of_the_newest_generation_wins_and_equal_ones_void_each_other() {
        let stale = [member("a", &["t"], 3, &["t-0"]), member("b", &["t"], 4, &["t-0", "t-1"])];
        assert_eq!(assign(Assignor::CooperativeSticky, &stale, &[("t", 2)]), ["a: ", "b: t-0"]);
        let equal = [member("a", &["t"], 4, &["t-0"]), member("b", &["t"], 4, &["t-0"])];
        assert_eq!(assign(Assignor::CooperativeSticky, &equal, &[("t", 1)]), ["a: ", "b: "]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

        /// Members with equal subscriptions join again until nothing moves, as after real rebalances.
        #[test]
        fn cooperative_rounds_end_balanced_and_never_share_a_partition(
            count in 0..20_i32,
            sizes in prop::collection::vec(0..8_usize, 1..6),
        ) {
            let partitions = LeanMap::from([(TopicName::from("t"), count)]);
            let mut free: Vec<TopicPartition> = (0..count).map(|n| TopicPartition::new("t", n)).collect();
            let mut members: Vec<Member> = sizes.iter().enumerate().map(|(at, size)| {
                let mut member = member(&format!("m{at}"), &["t"], 1, &[]);
                member.subscription.owned = free.split_off(free.len().saturating_sub(*size));
                member
            }).collect();
            for round in 0..3 {
                let assigned = Assignor::CooperativeSticky.assign(&members, &partitions);
                let mut moved = false;
                for (at, own) in members.clone().iter().enumerate() {
                    for partition in &assigned[&own.id] {
                        let others = members.iter().enumerate().filter(|(other, _)| *other != at);
                        let shared = others.flat_map(|(_, other)| &other.subscription.owned).any(|p| p == partition);
                        prop_assert!(!shared, "{partition} was assigned while another member owned it");
                    }
                    moved |= own.subscription.owned != assigned[&own.id];
                }
                for member in &mut members {
                    member.subscription.owned = assigned[&member.id].clone();
                    member.subscription.generation = Some(round + 2);
                }
                if round == 2 {
                    prop_assert!(!moved, "two rounds are enough");
                }
            }
            let sizes: Vec<usize> = members.iter().map(|member| member.subscription.owned.len()).collect();
            prop_assert_eq!(sizes.iter().sum::<usize>(), count as usize);
            prop_assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1);
        }
    }
}
