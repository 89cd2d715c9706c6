//! The assignors, compared with the properties that they promise.

use super::*;
use broker_types::lean::LeanMap;
use proptest::prelude::*;

fn member(id: usize) -> MemberId {
    MemberId(format!("m{id}").into())
}

fn topic(number: usize) -> TopicId {
    broker_types::Uuid(number as u128 + 0x100)
}

/// Members by the numbers of their topics, and topics by their numbers of partitions.
fn input(members: &[&[usize]], topics: &[i32]) -> Subscriptions {
    let members = members.iter().enumerate().map(|(id, topics)| {
        let topics = Arc::new(topics.iter().map(|number| topic(*number)).collect());
        (member(id), Subscriber { topics, ..Subscriber::default() })
    });
    let members: LeanMap<_, _> = members.collect();
    let topics = topics.iter().enumerate().map(|(number, count)| (topic(number), *count));
    let is_used = |topic: &TopicId| members.values().any(|member| member.topics.contains(topic));
    Subscriptions { topics: topics.filter(|(topic, _)| is_used(topic)).collect(), members }
}

/// The same members, with this result as their previous target.
fn after(mut input: Subscriptions, assigned: &LeanMap<MemberId, Partitions>) -> Subscriptions {
    for (id, member) in &mut input.members {
        member.previous = assigned.get(id).cloned().unwrap_or_default();
    }
    input
}

fn numbers(assigned: &LeanMap<MemberId, Partitions>, id: usize) -> Vec<i32> {
    assigned[&member(id)].iter().map(|partition| partition.partition).collect()
}

#[test]
fn range_gives_the_first_members_one_more_and_puts_static_members_first() {
    let mut input = input(&[&[0], &[0], &[0]], &[7]);
    let assigned = Assignor::Range.assign(&input);
    assert_eq!([0, 1, 2].map(|id| numbers(&assigned, id)), [vec![0, 1, 2], vec![3, 4], vec![5, 6]]);
    input.members.get_mut(&member(2)).unwrap().instance = Some("i".into());
    let assigned = Assignor::Range.assign(&input);
    assert_eq!([0, 1, 2].map(|id| numbers(&assigned, id)), [vec![3, 4], vec![5, 6], vec![0, 1, 2]]);
}

#[test]
fn uniform_lets_the_member_with_more_partitions_keep_the_larger_share() {
    let mut input = input(&[&[0], &[0]], &[5]);
    let of = |numbers: std::ops::Range<i32>| partitions(topic(0), numbers).collect::<Partitions>();
    input.members.get_mut(&member(0)).unwrap().previous = of(0..2);
    input.members.get_mut(&member(1)).unwrap().previous = of(2..5);
    let assigned = Assignor::Uniform.assign(&input);
    assert_eq!([0, 1].map(|id| numbers(&assigned, id)), [vec![0, 1], vec![2, 3, 4]]);
}

fn any_input() -> impl Strategy<Value = Subscriptions> {
    let topics = prop::collection::vec(1..9_i32, 4);
    let members = prop::collection::vec(prop::collection::btree_set(0..4_usize, 1..4), 1..7);
    (topics, members, any::<bool>()).prop_map(|(topics, mut members, are_equal)| {
        if are_equal {
            members = vec![members[0].clone(); members.len()];
        }
        let members: Vec<Vec<usize>> = members.into_iter().map(|topics| topics.into_iter().collect()).collect();
        input(&members.iter().map(|topics| &topics[..]).collect::<Vec<_>>(), &topics)
    })
}

/// Every partition has one owner, which subscribes to its topic.
fn check_complete(input: &Subscriptions, assigned: &LeanMap<MemberId, Partitions>) {
    assert!(assigned.keys().eq(input.members.keys()));
    let mut all: Vec<_> = assigned.values().flatten().copied().collect();
    all.sort_unstable();
    assert!(all.iter().copied().eq(input.partitions()), "{all:?}");
    for (id, partitions) in assigned {
        assert!(partitions.iter().all(|partition| input.members[id].topics.contains(&partition.topic)));
    }
}

/// No partition could move to a subscriber that has at least two fewer.
fn check_balanced(input: &Subscriptions, assigned: &LeanMap<MemberId, Partitions>) {
    for (id, partitions) in assigned {
        for partition in partitions {
            let others = input.members.iter().filter(|(_, other)| other.topics.contains(&partition.topic));
            let fewest = others.map(|(other, _)| assigned[other].len()).min().unwrap();
            assert!(partitions.len() < fewest + 2, "{id} has {}, another one {fewest}: {input:?}", partitions.len());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn range_gives_each_subscriber_a_range_of_about_the_same_size(input in any_input()) {
        let assigned = Assignor::Range.assign(&input);
        check_complete(&input, &assigned);
        for topic in input.topics.keys() {
            let subscribers = input.members.iter().filter(|(_, member)| member.topics.contains(topic));
            let sizes: Vec<_> = subscribers
                .map(|(id, _)| {
                    let own: Vec<_> = assigned[id].iter().filter(|one| one.topic == *topic).map(|one| one.partition).collect();
                    assert!(own.is_sorted_by(|a, b| a + 1 == *b));
                    own.len()
                })
                .collect();
            prop_assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1, "{sizes:?}");
        }
    }

    #[test]
    fn uniform_is_balanced_and_changes_nothing_without_a_reason(input in any_input()) {
        let assigned = Assignor::Uniform.assign(&input);
        check_complete(&input, &assigned);
        check_balanced(&input, &assigned);
        let again = Assignor::Uniform.assign(&after(input.clone(), &assigned));
        prop_assert_eq!(again, assigned);
    }

    #[test]
    fn uniform_moves_only_what_a_departed_member_had(input in any_input()) {
        let before = Assignor::Uniform.assign(&input);
        let mut fewer = after(input.clone(), &before);
        if !input.are_equal() || fewer.members.len() < 2 {
            return Ok(());
        }
        fewer.members.pop_first();
        let now = Assignor::Uniform.assign(&fewer);
        check_complete(&fewer, &now);
        check_balanced(&fewer, &now);
        for (id, partitions) in &now {
            prop_assert!(partitions.is_superset(&before[id]), "{id} lost partitions: {before:?}, {now:?}");
        }
    }
}
