//! A log that gets batches, repeats and reads while it moves between the directories of its leader.

use super::OPERATIONS;
use crate::admin_requests::records::{fetch, produce};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{ErrorCode as E, ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest, InitProducerIdRequest};
use broker_wire::record_batch::{Compression, RecordBatchBuilder, split_fetched_batches};
use scenarios_runner::node_names::log_dir;

/// A leader recognizes this many of a producer's last batches.
const REMEMBERED: usize = 5;

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    round.end_before(round.time("producer.id.expiration.ms", 86_400_000));
    let created = ask!(round, InitProducerId, InitProducerIdRequest::default().with_transactional_id(None));
    round.expect_code("InitProducerId", created.error_code, E::None)?;
    // Each batch with its offset, which is also its sequence.
    let (mut log, mut end, mut directory) = (Vec::<(i32, Vec<u8>)>::new(), 0, None);
    for _ in 0..OPERATIONS * 2 {
        let chosen = round.caller.below(log.len());
        match (round.caller.below(6), log.get(chosen).cloned()) {
            (0, Some((offset, batch))) => {
                let result =
                    if chosen + REMEMBERED >= log.len() { Ok(offset.into()) } else { Err(E::OutOfOrderSequenceNumber) };
                produce(round, &format!("the repeated sequence {offset} of {end}"), -1, batch, result).await?;
            }
            (1, Some((offset, _))) => read(round, offset).await?,
            (2, _) if round.caller.scenario.cluster.log_dirs > 1 => {
                directory = Some((round.caller.scene.now(), begin_move(round).await?));
            }
            _ => {
                let stamp = ProducerStamp {
                    id: ProducerId(created.producer_id.0),
                    epoch: ProducerEpoch(0),
                    base_sequence: Some(end),
                };
                let (mut batch, count) =
                    (RecordBatchBuilder::new(Compression::None).producer(stamp), round.caller.pick(&[1, 2, 3])?);
                for _ in 0..count {
                    batch.push(round.caller.env.wall().0, Some(b"key"), None, &[]).ok()?;
                }
                let batch = batch.build().ok()?.bytes().to_vec();
                produce(round, &format!("sequence {end}"), -1, batch.clone(), Ok(end.into())).await?;
                log.push((end, batch));
                end += count;
            }
        }
    }
    if let Some((since, directory)) = directory {
        await_move(round, &directory, since).await?;
    }
    read(round, log.last()?.0).await
}

async fn read(round: &mut Round<'_>, offset: i32) -> Option<()> {
    let result = ask!(round, Fetch, fetch(round, offset.into())).responses.pop()?.partitions.pop()?;
    round.expect_code("Fetch", result.error_code, E::None)?;
    let batches = split_fetched_batches(result.records.unwrap_or_default()).unwrap_or_default();
    let sequence = batches.first().and_then(|batch| batch.summary().producer?.base_sequence);
    round.caller.expect(&format!("the sequence at offset {offset} of {}-0", round.topic), sequence, Some(offset))
}

/// Returns the directory. An earlier move may still be running.
async fn begin_move(round: &mut Round<'_>) -> Option<String> {
    let path = log_dir(1 + round.caller.below(round.caller.scenario.cluster.log_dirs as usize) as u32);
    let topic = AlterReplicaLogDirTopic::default().with_name(to_topic_name(&round.topic)).with_partitions(vec![0]);
    let dirs = vec![AlterReplicaLogDir::default().with_path(text(&path)).with_topics(vec![topic])];
    let result = ask!(round, AlterReplicaLogDirs, AlterReplicaLogDirsRequest::default().with_dirs(dirs))
        .results
        .pop()?
        .partitions
        .pop()?;
    // The replica may be opening or stopping.
    (result.error_code != E::ReplicaNotAvailable.code()).then_some(())?;
    if result.error_code == E::LogDirNotFound.code() {
        // An operator can take a directory out of `log.dirs`.
        let described = ask!(round, DescribeLogDirs, DescribeLogDirsRequest { topics: Some(Vec::new()) }).results;
        described.iter().find(|one| *one.log_dir == path)?;
    }
    round.expect_code("AlterReplicaLogDirs", result.error_code, E::None).map(|()| path)
}

async fn await_move(round: &mut Round<'_>, directory: &str, since: checker::SimTime) -> Option<()> {
    loop {
        let mut places = Vec::new();
        for result in ask!(round, DescribeLogDirs, DescribeLogDirsRequest { topics: None }).results {
            let own =
                result.topics.iter().filter(|topic| topic.name == round.topic).flat_map(|topic| &topic.partitions);
            places.extend(own.filter(|one| one.partition == 0).map(|one| (result.log_dir.to_string(), one.is_future)));
        }
        if places == [(directory.to_owned(), false)] {
            return Some(());
        }
        round.wait_for(&format!("the move to {directory}"), since).await?;
    }
}
