//! Gives each partition a member, and each member a partition of each of its topics. Members keep what they have if that is even.

use crate::group::assignors::Partitions;
use crate::group::state::share_group::ShareGroup;
use crate::metadata::MetadataImage;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{MemberId, TopicId, TopicIdPartition};

pub(super) fn assign(group: &ShareGroup, image: &MetadataImage) -> LeanMap<MemberId, Partitions> {
    let mut subscribers: LeanMap<TopicId, Vec<&MemberId>> = LeanMap::new();
    for (id, member) in &group.members {
        for topic in member.subscribed_topics.iter().filter_map(|name| image.topic_ids().get(name)) {
            subscribers.entry(*topic).or_default().push(id);
        }
    }
    let mut targets: LeanMap<_, _> = group.member_ids().map(|id| (id.clone(), Partitions::new())).collect();
    for (topic, members) in subscribers {
        let of = |partition| TopicIdPartition { topic, partition };
        let previous = members.iter().map(|id| {
            let target = group.targets.get(*id).into_iter().flat_map(|target| target.range(of(0)..=of(i32::MAX)));
            target.map(|previous| previous.partition).collect()
        });
        for (id, partitions) in members.iter().zip(spread(previous.collect(), group.own.initialized(topic))) {
            targets.get_mut(*id).expect("it has all members").extend(partitions.into_iter().map(of));
        }
    }
    targets
}

/// `members` has the previous partitions of each subscriber of one topic.
fn spread(mut members: Vec<Vec<i32>>, partitions: impl Iterator<Item = i32>) -> Vec<Vec<i32>> {
    let mut readers: LeanMap<i32, usize> = partitions.map(|partition| (partition, 0)).collect();
    if readers.is_empty() {
        return vec![Vec::new(); members.len()];
    }
    let pairs = members.len().max(readers.len());
    let (per_member, per_partition) = (pairs / members.len(), pairs / readers.len());
    for own in &mut members {
        let is_kept = |partition: &i32| {
            readers.get_mut(partition).filter(|count| **count < per_partition).map(|count| *count += 1).is_some()
        };
        *own = own.iter().copied().filter(is_kept).take(per_member).collect();
    }
    let mut by_readers: LeanSet<_> = readers.iter().map(|(partition, count)| (*count, *partition)).collect();
    let mut by_load: LeanSet<(usize, usize)> = members.iter().map(Vec::len).zip(0..).collect();
    while let (Some((count, partition)), Some((load, index))) = (by_readers.pop_first(), by_load.pop_first())
        && (count == 0 || load == 0)
    {
        members[index].push(partition);
        by_readers.insert((count + 1, partition));
        by_load.insert((load + 1, index));
    }
    members
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};

    proptest::proptest! {
        #[test]
        fn members_and_partitions_get_even_shares(previous in vec(btree_set(0..12, 0..6), 1..12), count in 1..12) {
            let members = super::spread(previous.into_iter().map(Vec::from_iter).collect(), 0..count);
            let loads: Vec<_> = members.iter().map(Vec::len).collect();
            let readers = (0..count).map(|partition| members.iter().filter(|own| own.contains(&partition)).count());
            for sizes in [loads, readers.collect()] {
                let least = *sizes.iter().min().unwrap();
                assert!(least > 0 && sizes.iter().all(|size| *size <= least + 1), "{members:?}");
            }
        }
    }
}
