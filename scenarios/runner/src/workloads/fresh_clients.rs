//! A producer and a member of a group that start after the faults, with names that no loss can have affected.

use super::Scene;
use super::consumers::group_member::{Member, config_of};
use super::transactions::transactional::{self, Output, Producers, Recorded};
use crate::history::Meaning;
use broker_client::GroupConsumer;
use broker_env::SharedEnv;
use broker_types::{GroupId, Offset, TopicPartition};
use scenarios_file::{Consume, GroupMembership, Isolation};
use std::time::Duration;

/// The pause after a transaction or a request that failed.
const PAUSE: Duration = Duration::from_millis(200);

/// Aborts one transaction and then commits one, each with one record for the first partition of `topic`. A transaction that fails
/// is repeated by a new producer, so the caller has to limit the time.
pub(crate) async fn abort_and_commit(
    env: &SharedEnv,
    scene: &Scene,
    topic: &str,
    id: &str,
    timeout: Duration,
    version: u8,
) -> Result<(), String> {
    let client = transactional::client(env, scene, id, None);
    let output = Output::find(&client, topic).await.ok_or_else(|| format!("topic {topic} was not found"))?;
    let producers = Producers {
        env,
        scene,
        client: &client,
        id: id.into(),
        timeout,
        version,
        batching: Default::default(),
        worked_at: 0.into(),
    };
    let (mut session, mut producer) = producers.next().await;
    // In this order, a reader has to skip the aborted record to get the committed one.
    for commit in [false, true] {
        loop {
            if let Some(mut open) = Recorded::begin(&producers, session, &mut producer).await {
                open.send(&output, 0, None, Meaning::Value);
                if open.end(commit).await {
                    break;
                }
            }
            producers.retire(id, producer);
            env.sleep(PAUSE).await;
            (session, producer) = producers.next().await;
        }
    }
    Ok(())
}

/// Joins `group`, reads a record of `partition` with read_committed, commits, fetches the group's offset, and leaves. Everything that
/// fails is repeated, so the caller has to limit the time.
pub(crate) async fn read_and_commit(
    env: &SharedEnv,
    scene: &Scene,
    partition: &TopicPartition,
    group: &GroupMembership,
) -> Result<(), String> {
    let (name, id) = (group.group.as_str(), GroupId::from(group.group.as_str()));
    let client = scene.client(env.clone(), name);
    let workload = Consume { isolation: Isolation::ReadCommitted, ..Consume::assigned(partition.topic.as_str(), 1) };
    // The commit of a member that failed may have taken effect, and then its successor gets no record.
    let mut has_read = false;
    loop {
        let mut consumer = GroupConsumer::new(&client, config_of(&workload, group, name));
        consumer.subscribe(std::slice::from_ref(&partition.topic));
        let mut member = Member::new(env, scene, scene.recorder.session(), consumer, name, group);
        let mut committed = None;
        while committed.is_none() && !member.has_failed {
            has_read |= !member.poll(&id).await.is_empty();
            let position = member.consumer.position(partition).filter(|_| has_read);
            if position.is_some() && member.commit(&id).await {
                committed = position;
            }
        }
        let Some(committed) = committed else {
            member.leave(&id).await;
            continue;
        };
        // Operations of two sessions that meet in one instant are concurrent, and the judge would accept any offset.
        env.sleep(Duration::from_millis(1)).await;
        let found = fetch_offset(env, scene, &client, &id, partition).await;
        member.leave(&id).await;
        return match found {
            Some(found) if found == committed => Ok(()),
            Some(found) => Err(format!("it committed offset {committed}, but its coordinator returns {found}")),
            None => Err(format!("it committed offset {committed}, but its coordinator has no offset")),
        };
    }
}

async fn fetch_offset(
    env: &SharedEnv,
    scene: &Scene,
    client: &broker_client::Client,
    group: &GroupId,
    partition: &TopicPartition,
) -> Option<Offset> {
    let (admin, session) = (client.admin(), scene.recorder.session());
    loop {
        let invoked = scene.now();
        if let Ok(found) = admin.committed_offsets(group, Some(std::slice::from_ref(partition)), true).await {
            scene.recorder.found_offsets(session, invoked, scene.now(), &found);
            return found.offsets.into_iter().find_map(|(_, committed)| Some(committed?.offset));
        }
        env.sleep(PAUSE).await;
    }
}
