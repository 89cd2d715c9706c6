//! The assignors of KIP-848 groups: from the subscriptions and the previous target assignment to the next one.
//!
//! Members are taken by their ids, topics by their ids, and partitions by their numbers, so equal input gives equal results.
//! Kafka's `uniform` takes them in the order of a hash table, so it may give the same number of partitions to other members.

#[cfg(test)]
mod tests;

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{MemberId, TopicId, TopicIdPartition};
use std::cmp::Reverse;
use std::sync::Arc;

pub(super) type Partitions = LeanSet<TopicIdPartition>;

/// How many times `uniform` tries to level out members with different subscriptions.
const MAX_ROUNDS: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Assignor {
    /// Gives each member about the same number of partitions, and changes as little as possible.
    Uniform,
    /// Gives each member a range of every topic, so that topics with equal keys can be joined.
    Range,
}

impl Assignor {
    /// The assignor with this name in `group.consumer.assignors` and in heartbeats.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Its name in Kafka.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Assigns every partition of a subscribed topic to one of the topic's subscribers. The result has all members.
    pub(super) fn assign(self, input: &Subscriptions) -> LeanMap<MemberId, Partitions> {
        match self {
            Assignor::Range => range(input),
            Assignor::Uniform if input.are_equal() => equal_shares(input),
            Assignor::Uniform => least_loaded(input),
        }
    }
}

/// What the members of a group subscribe to.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Subscriptions {
    pub(super) members: LeanMap<MemberId, Subscriber>,
    /// The number of partitions of each topic in `members`.
    pub(super) topics: LeanMap<TopicId, i32>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Subscriber {
    pub(super) instance: Option<Arc<str>>,
    /// Only topics that exist.
    pub(super) topics: Arc<LeanSet<TopicId>>,
    /// The member's part of the previous target assignment. Its topics may be gone.
    pub(super) previous: Partitions,
}

impl Subscriptions {
    fn are_equal(&self) -> bool {
        let mut all = self.members.values();
        let first = all.next();
        all.all(|member| first.is_some_and(|first| first.topics == member.topics))
    }

    fn partitions(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.topics.iter().flat_map(|(topic, count)| partitions(*topic, 0..*count))
    }
}

fn partitions(topic: TopicId, numbers: std::ops::Range<i32>) -> impl Iterator<Item = TopicIdPartition> {
    numbers.map(move |partition| TopicIdPartition { topic, partition })
}

/// Static members come first, so that a restart under a new member id changes nothing.
fn range(input: &Subscriptions) -> LeanMap<MemberId, Partitions> {
    let mut members: Vec<_> = input.members.iter().collect();
    members.sort_by_key(|(id, member)| (member.instance.is_none(), &member.instance, *id));
    let mut assigned: LeanMap<MemberId, Partitions> =
        input.members.keys().map(|id| (id.clone(), Partitions::new())).collect();
    for (topic, count) in &input.topics {
        let subscribers: Vec<_> = members.iter().filter(|(_, member)| member.topics.contains(topic)).collect();
        let Ok(size) = i32::try_from(subscribers.len()) else { continue };
        let mut next = 0;
        for (position, (id, _)) in (0..).zip(subscribers) {
            let end = next + count / size + i32::from(position < count % size);
            assigned.get_mut(*id).expect("it has all members").extend(partitions(*topic, next..end));
            next = end;
        }
    }
    assigned
}

/// For members that all subscribe to the same topics.
fn equal_shares(input: &Subscriptions) -> LeanMap<MemberId, Partitions> {
    let mut rest: Partitions = input.partitions().collect();
    let size = input.members.len();
    if size == 0 {
        return LeanMap::new();
    }
    let (share, mut larger_shares) = (rest.len() / size, rest.len() % size);
    let mut assigned = Vec::with_capacity(size);
    for (position, (id, member)) in input.members.iter().enumerate() {
        let mut quota = share + usize::from(larger_shares > 0);
        let mut kept = Partitions::new();
        for partition in &member.previous {
            if kept.len() < quota && rest.remove(partition) {
                kept.insert(*partition);
            }
        }
        // A member that already has more partitions should get the larger share, as long as enough members follow.
        if larger_shares > 0 && kept.len() < quota && size - position > larger_shares {
            quota -= 1;
        } else {
            larger_shares = larger_shares.saturating_sub(1);
        }
        assigned.push((id.clone(), kept, quota));
    }
    let mut rest = rest.into_iter();
    let fill = |(id, mut kept, quota): (MemberId, Partitions, usize)| {
        let room = quota - kept.len();
        kept.extend(rest.by_ref().take(room));
        (id, kept)
    };
    assigned.into_iter().map(fill).collect()
}

/// Members with different subscriptions, by their positions, and what they get.
struct Loads {
    assigned: Vec<Partitions>,
    /// The subscribers of each topic.
    subscribers: LeanMap<TopicId, Vec<usize>>,
}

/// For members that subscribe to different topics.
fn least_loaded(input: &Subscriptions) -> LeanMap<MemberId, Partitions> {
    let mut free: Partitions = input.partitions().collect();
    let mut loads = Loads { assigned: Vec::new(), subscribers: LeanMap::new() };
    for (position, member) in input.members.values().enumerate() {
        let previous = member.previous.iter().copied();
        let kept = previous.filter(|partition| member.topics.contains(&partition.topic) && free.remove(partition));
        loads.assigned.push(kept.collect());
        for topic in &*member.topics {
            loads.subscribers.entry(*topic).or_default().push(position);
        }
    }
    // Topics with many partitions for few members come first: later ones can still make up for the difference.
    let mut topics: Vec<_> = input.topics.iter().map(|(topic, count)| (*topic, i64::from(*count))).collect();
    topics.retain(|(topic, _)| loads.subscribers.contains_key(topic));
    topics.sort_by(|(a, a_count), (b, b_count)| {
        let size = |topic: &TopicId| loads.subscribers[topic].len() as i64;
        let per_subscriber = (b_count * size(a)).cmp(&(a_count * size(b)));
        per_subscriber.then(size(a).cmp(&size(b))).then(a.cmp(b))
    });
    for (topic, count) in &topics {
        let count = i32::try_from(*count).expect("it was an i32");
        loads.assign(*topic, partitions(*topic, 0..count).filter(|partition| free.contains(partition)));
    }
    for _ in 0..MAX_ROUNDS {
        let moved = topics.iter().map(|(topic, _)| loads.level(*topic)).sum::<usize>();
        if moved == 0 {
            break;
        }
    }
    input.members.keys().cloned().zip(loads.assigned).collect()
}

impl Loads {
    /// Gives each partition to the subscriber that has the fewest.
    fn assign(&mut self, topic: TopicId, partitions: impl Iterator<Item = TopicIdPartition>) {
        let subscribers = self.subscribers[&topic].iter();
        let mut by_load: LeanSet<_> = subscribers.map(|member| (self.assigned[*member].len(), *member)).collect();
        for partition in partitions {
            let Some((load, member)) = by_load.pop_first() else { return };
            self.assigned[member].insert(partition);
            by_load.insert((load + 1, member));
        }
    }

    /// Moves partitions of one topic from the subscribers with the most partitions to those with the fewest. Returns how many.
    fn level(&mut self, topic: TopicId) -> usize {
        let subscribers = &self.subscribers[&topic];
        let mut moved = 0;
        loop {
            let load = |member: &usize| self.assigned[*member].len();
            let highest = |member: &usize| {
                let first = TopicIdPartition { topic, partition: 0 };
                self.assigned[*member]
                    .range(first..=TopicIdPartition { partition: i32::MAX, ..first })
                    .next_back()
                    .copied()
            };
            let most = subscribers.iter().filter(|member| highest(member).is_some());
            let most = most.min_by_key(|member| (Reverse(load(member)), **member));
            let fewest = subscribers.iter().min_by_key(|member| (load(member), **member));
            let (Some(&from), Some(&to)) = (most, fewest) else { return moved };
            let Some(partition) = highest(&from).filter(|_| load(&from) >= load(&to) + 2) else { return moved };
            self.assigned[from].remove(&partition);
            self.assigned[to].insert(partition);
            moved += 1;
        }
    }
}
