//! Clients whose transactions append to some partitions and read all of them.

use super::transactional::{self, Output, Producers, Recorded};
use crate::history::{Meaning, polls_of};
use crate::workloads::Scene;
use crate::workloads::consumers::consume::{self, Seeks, asked_at, report_resets};
use broker_client::Consumer;
use broker_env::{SharedEnv, Task};
use broker_types::TopicPartition;
use rand_core::Rng;
use scenarios_file::{Isolation, ListAppend};
use std::time::Duration;

/// How long one read waits for records.
const READ: Duration = Duration::from_millis(20);

/// Runs client `number`, from 0, with the transactional id `id`.
pub(crate) fn run(env: SharedEnv, scene: Scene, workload: ListAppend, id: String, number: u32) -> Task {
    Box::pin(async move {
        let name = format!("appender-{}", number + 1);
        let client = transactional::client(&env, &scene, &name, workload.request_timeout);
        let mut topics = Vec::new();
        for topic in &workload.topics {
            let Some(found) = Output::find(&client, topic).await else { return };
            topics.push(found);
        }
        let id = id.as_str().into();
        let (timeout, version) = (workload.timeout.0, workload.transaction_version);
        let producers = Producers {
            env: &env,
            scene: &scene,
            client: &client,
            id,
            timeout,
            version,
            batching: workload.batching,
            worked_at: 0.into(),
        };
        let mut rng = env.entropy(&format!("workload/{name}"));
        let partition = |topic: &Output, partition| TopicPartition { topic: topic.name.clone(), partition };
        let partitions: Vec<TopicPartition> =
            topics.iter().flat_map(|topic| (0..topic.partitions).map(|number| partition(topic, number))).collect();
        let interval = workload.rate.interval() * workload.clients.max(1);
        let mut stop = scene.stop.clone();
        'producers: while !*stop.borrow_and_update() {
            let (session, mut producer) = producers.next().await;
            let config = consume::config_with(&workload.fetching.clone().into(), Isolation::ReadCommitted);
            let mut consumer = Consumer::new(&client, config);
            consumer.assign(&partitions);
            let mut seeks = Seeks::default();
            while !*stop.borrow_and_update() {
                let Some(mut open) = Recorded::begin(&producers, session, &mut producer).await else { break };
                let is_zombie = workload.zombies.ppm > 0 && workload.zombies.draw(&mut rng);
                let fenced_after = is_zombie.then(|| rng.next_u32() % (workload.ops_per_transaction + 1));
                for done in 0..=workload.ops_per_transaction {
                    if fenced_after == Some(done) {
                        // After a loss, the successor may never get a producer id. The records have results anyway.
                        drop(futures_util::future::join(producers.next(), open.settle()).await);
                    }
                    if done == workload.ops_per_transaction {
                        break;
                    }
                    // A zombie always writes, because a client commits an empty transaction without a request.
                    if (is_zombie && done == 0) || rng.next_u32().is_multiple_of(2) {
                        let key = rng.next_u32() % workload.keys;
                        let topic = &topics[key as usize % topics.len()];
                        let partition = i32::try_from(key as usize / topics.len()).unwrap_or(0) % topic.partitions;
                        open.send(topic, partition, Some(format!("key-{key}").into()), Meaning::Value);
                        continue;
                    }
                    let polled = consumer.poll(READ).await;
                    let returned = scene.now();
                    report_resets(&scene, &polled.events);
                    for (invoked, poll) in polls_of(&polled, false, &seeks.of(&polled), asked_at(&env, &scene)) {
                        scene.recorder.polled(session, invoked, returned, poll);
                    }
                }
                if is_zombie {
                    open.end(true).await;
                    env.sleep(interval).await;
                    // Its fatal error is expected.
                    continue 'producers;
                }
                // After an error, some applications go on with their producer, and others replace it.
                if !open.end(!workload.abort.draw(&mut rng)).await && rng.next_u32().is_multiple_of(3) {
                    break;
                }
                env.sleep(interval).await;
            }
            producers.retire(&name, producer);
        }
        scene.shared.client_done();
        std::future::pending::<()>().await;
    })
}
