//! A member of a share group. The judge gets its requests and responses.

use super::consume::keep_busy;
use super::group_member::{RESTART, draw};
use crate::cluster::group_members::{Members, next_membership};
use crate::workloads::Scene;
use broker_client::{ClientConfig, ShareConfig, ShareConsumer, SharedRecord};
use broker_env::{SharedEnv, Task};
use broker_types::observation::Acknowledgement;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use scenarios_file::ShareConsume;
use std::time::Duration;

/// A member asks one broker at a time, so it must not wait long for a silent one. A failing write is answered within this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);

pub(crate) fn run(env: SharedEnv, scene: Scene, workload: ShareConsume, number: usize) -> Task {
    Box::pin(async move {
        let (mut orders, name) = (scene.shared.members.orders(number), Members::name(number));
        let config = ClientConfig {
            metadata_max_age: scene.metadata_max_age(),
            request_timeout: REQUEST_TIMEOUT,
            ..scene.client_config(&name)
        };
        let (client, mut rng) = (scene.client_of(env.clone(), config), env.entropy(&format!("workload/{name}")));
        let mut config = ShareConfig::new(&workload.group, &workload.topic);
        (config.max_records, config.is_exact) = (workload.max_records.cast_signed(), workload.record_limit);
        config.batch_size = workload.batch_size.map(u32::cast_signed);
        config.min_bytes = workload.fetch_min_bytes.map_or(config.min_bytes, |size| size.0 as i32);
        config.max_bytes = workload.fetch_max_bytes.map_or(config.max_bytes, |size| size.0 as i32);
        config.max_wait = workload.fetch_max_wait.map_or(config.max_wait, |wait| wait.0);

        while let Some(order) = next_membership(&mut orders).await {
            // The name makes reports readable.
            config.member = Some(format!("{name}-{:06x}", rng.next_u32() >> 8).as_str().into());
            let mut consumer = ShareConsumer::new(&client, config.clone());
            while *orders.borrow() == order {
                match consumer.poll().await.inspect(|records| scene.recorder.acquired(records.len())) {
                    Ok(records) if records.is_empty() => {}
                    Ok(records) if *scene.stop.borrow() => {
                        records.iter().for_each(|record| consumer.acknowledge(record, Acknowledgement::Accept));
                    }
                    Ok(records) => process(&env, &scene, &workload, &mut rng, &mut consumer, &records).await,
                    Err(error) => {
                        tracing::warn!(%error, "a member of a share group failed");
                        env.sleep(RESTART).await;
                        break;
                    }
                }
            }
            consumer.close().await;
        }
        scene.shared.members.finished(number);
        std::future::pending::<()>().await;
    })
}

async fn process(
    env: &SharedEnv,
    scene: &Scene,
    workload: &ShareConsume,
    rng: &mut ChaCha8Rng,
    consumer: &mut ShareConsumer,
    records: &[SharedRecord],
) {
    let lock = workload.lock.0;
    if workload.reconnect.draw(rng) {
        consumer.reconnect().await;
    }
    if workload.renew.draw(rng) {
        keep_busy(env, scene, lock * 3 / 5).await;
        records.iter().for_each(|record| consumer.acknowledge(record, Acknowledgement::Renew));
        let _ = consumer.commit().await;
        keep_busy(env, scene, lock * 3 / 5).await;
    }
    if workload.stall.draw(rng) {
        keep_busy(env, scene, lock * 6 / 5).await;
    }
    for record in records {
        keep_busy(env, scene, draw(rng, workload.processing)).await;
        let kind = match () {
            () if workload.release.draw(rng) => Acknowledgement::Release,
            () if workload.reject.draw(rng) => Acknowledgement::Reject,
            () => Acknowledgement::Accept,
        };
        consumer.acknowledge(record, kind);
    }
    // Otherwise the next fetch has them.
    if rng.next_u32().is_multiple_of(2) {
        let _ = consumer.commit().await;
    }
}
