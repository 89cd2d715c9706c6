//! Members of a group that copy the records of one topic to another: each record exactly once, in transactions.

use super::Scene;
use super::consume;
use super::group_member::{Member, config_of};
use super::transactional::{self, Output, Producers, Recorded};
use crate::cluster::members::{Members, next_membership};
use crate::recorder::Meaning;
use broker_client::{Client, ConsumedRecord, ConsumerConfig, GroupConfig, GroupConsumer, TransactionalProducer};
use broker_env::{SharedEnv, Task};
use broker_types::{GroupId, TopicIdPartition};
use checker::SessionId;
use rand_chacha::ChaCha8Rng;
use scenarios_file::{Consume, Isolation, Transform};
use std::time::Duration;

/// The pause after a transaction that was not committed.
const PAUSE: Duration = Duration::from_millis(100);

/// Runs the member with this number in [`Members`]. Its producers have the transactional id `id`.
pub(super) fn run(env: SharedEnv, scene: Scene, workload: Transform, id: String, number: usize) -> Task {
    Box::pin(async move {
        let members = &scene.shared.members;
        let mut orders = members.orders(number);
        let name = Members::name(number);
        let client = transactional::client(&env, &scene, &name, workload.request_timeout);
        let Some(input) = Output::find(&client, &workload.from).await else { return };
        let Some(output) = Output::find(&client, &workload.to).await else { return };
        let producers = Producers {
            env: &env,
            scene: &scene,
            client: &client,
            id: id.as_str().into(),
            timeout: workload.timeout.0,
            version: workload.transaction_version,
            worked_at: 0.into(),
        };
        let mut rng = env.entropy(&format!("workload/{name}"));
        let transformer = Transformer {
            env: &env,
            scene: &scene,
            client: &client,
            workload: &workload,
            producers: &producers,
            input,
            output,
        };
        while let Some(order) = next_membership(&mut orders).await {
            // Another producer may have fenced the last one. With a new one, a new consumer continues from the group's offsets.
            members.set_awaited_producer(number, Some(&id));
            // The process can crash during InitProducerId. Its successor then needs the session to end that request.
            let replace_session = |session| {
                if let Some(former) = members.set_session(number, session) {
                    scene.recorder.abandon(former, scene.now());
                }
            };
            let (session, producer) = producers.next_with(replace_session).await;
            members.set_awaited_producer(number, None);
            transformer.work(session, producer, &name, &mut rng, || *orders.borrow() == order).await;
        }
        members.finished(number);
        std::future::pending::<()>().await;
    })
}

struct Transformer<'a> {
    env: &'a SharedEnv,
    scene: &'a Scene,
    client: &'a Client,
    workload: &'a Transform,
    producers: &'a Producers<'a>,
    input: Output,
    output: Output,
}

impl Transformer<'_> {
    /// Copies records until the producer or the consumer fails, or `goes_on` returns false.
    async fn work(
        &self,
        session: SessionId,
        mut producer: TransactionalProducer,
        name: &str,
        rng: &mut ChaCha8Rng,
        goes_on: impl Fn() -> bool,
    ) {
        let mut member =
            Member::new(self.env, self.scene, session, self.consumer(name), name, &self.workload.membership());
        let group = GroupId::from(self.workload.group.as_str());
        member.consumer.subscribe(&[self.workload.from.as_str().into()]);
        let mut committed = Vec::new();
        while goes_on() {
            let records = member.poll(&group).await;
            if member.has_failed {
                break;
            }
            let positions = member.consumer.positions();
            // The positions also move past the markers of transactions in the input.
            if records.is_empty() && positions.offsets() == committed {
                continue;
            }
            let Some(mut open) = Recorded::begin(self.producers, session, &mut producer).await else { break };
            self.copy(&records, &mut open);
            open.send_offsets(&group, &positions).await;
            let commit = !self.workload.abort.draw(rng);
            if open.end(commit).await && commit {
                committed = positions.offsets().to_vec();
            } else {
                // The offsets of a transaction that is still open would block their own lookup. `begin` ends it.
                let Ok(empty) = producer.begin().await else { break };
                // Read these records again, from the group's committed offsets. The group may need some time to accept new ones.
                if empty.abort().await.is_err() || !member.rewind(&committed).await {
                    break;
                }
                self.env.sleep(PAUSE).await;
            }
        }
        self.producers.retire(name, producer);
        member.leave(&group).await;
    }

    fn copy(&self, records: &[ConsumedRecord], open: &mut Recorded<'_>) {
        for record in records {
            let source = TopicIdPartition { topic: self.input.id, partition: record.partition.partition };
            let partition = record.partition.partition % self.output.partitions;
            open.send(&self.output, partition, record.key.clone(), Meaning::CopyOf(source, record.offset));
        }
    }

    fn consumer(&self, name: &str) -> GroupConsumer {
        let consume = Consume { isolation: Isolation::ReadCommitted, ..Consume::assigned(&self.workload.from, 1) };
        let consumer = ConsumerConfig {
            max_poll_records: usize::try_from(self.workload.batch).unwrap_or(1),
            ..consume::config(consume.isolation)
        };
        GroupConsumer::new(
            self.client,
            GroupConfig { consumer, ..config_of(&consume, &self.workload.membership(), name) },
        )
    }
}
