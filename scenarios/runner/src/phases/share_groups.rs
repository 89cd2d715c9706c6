//! Prepares the share groups of a run, and waits at its end until they have got all records.

use crate::time_limits::millis;
use crate::workloads::Scene;
use broker_client::{Admin, Client, ClientError};
use broker_types::observation::ShareKey;
use broker_types::{CoordinatorKind, TopicIdPartition};
use broker_wire::Request;
use broker_wire::messages::FindCoordinatorRequest;
use broker_wire::messages::convert::text;
use checker::ShareDuty;
use scenarios_file::{AutoOffsetReset, Isolation, Scenario};
use sim::{SimTime, World};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);

pub(super) async fn configure(scenario: &Scenario, scene: &Scene, client: &Client) -> Result<(), ClientError> {
    for share in scenario.share_groups() {
        let duty = ShareDuty {
            lock: Duration::from_millis(share.lock.0.as_millis() as u64),
            starts_at_beginning: share.auto_offset_reset == AutoOffsetReset::Earliest,
            read_committed: share.isolation == Isolation::ReadCommitted,
            delivery_limit: millis(scenario, "group.share.delivery.count.limit", 5).try_into().unwrap_or(i16::MAX),
            quota: share.quota.map(|rate| rate.bytes_per_second),
        };
        for (key, value) in [
            ("share.auto.offset.reset", if duty.starts_at_beginning { "earliest" } else { "latest" }),
            ("share.isolation.level", if duty.read_committed { "read_committed" } else { "read_uncommitted" }),
            ("share.record.lock.duration.ms", &share.lock.0.as_millis().to_string()),
        ] {
            client.admin().set_group_config(&share.group, key, Some(value)).await?;
        }
        if let Some(rate) = duty.quota {
            for member in scene.shared.members.names_in(&share.group) {
                client.admin().set_client_quota(&member, "consumer_byte_rate", rate).await?;
            }
        }
        scene.shared.judge(|judge| judge.share_group_configured(share.group.as_str().into(), duty));
    }
    Ok(())
}

/// The search for a share coordinator creates `__share_group_state`. Returns whether that happened in time.
pub(super) async fn create_topic(world: &World, scene: &Scene, client: &Client, deadline: SimTime) -> bool {
    let key = ShareKey { group: "any".into(), partition: TopicIdPartition::METADATA };
    let find = FindCoordinatorRequest::default().with_key_type(2).with_coordinator_keys(vec![text(&key.to_string())]);
    let exists = || scene.shared.view(|view| view.partition_count(CoordinatorKind::Share.topic())) > 0;
    while !exists() && world.now() < deadline {
        let _ = client.call(0, i16::MAX, Request::FindCoordinator(find.clone())).await;
        world.wait_for(world.now() + POLL, Duration::from_millis(5), exists).await;
    }
    exists()
}

/// Waits as long as the backlog shrinks within `patience`. The judge then gets what is left.
pub(super) async fn drain(world: &World, scene: &Scene, admin: &Admin, keys: &[ShareKey], patience: Duration) {
    let backlog = || {
        scene
            .shared
            .judge(|judge| keys.iter().filter_map(|key| judge.share_backlog(key)).flatten().count())
            .unwrap_or(0)
    };
    let Some(first) = keys.first() else { return };
    loop {
        // The judge checks the lags.
        let _ = admin.share_offsets(&first.group).await;
        let before = backlog();
        if before == 0 || !world.wait_for(world.now() + patience, POLL, || backlog() < before).await {
            break;
        }
    }
    scene.shared.judge(|judge| keys.iter().for_each(|key| judge.share_drained(key)));
}
