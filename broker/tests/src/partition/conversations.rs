//! Conversations between real replicas and the real controller, as snapshots that explain replication.

use super::*;
use crate::controller::bench::Bench;
use crate::transcript::{Transcript, list, or_none};
use broker_types::{Observation, TopicId};
use broker_wire::records::metadata::ConfigResource;
use std::collections::{BTreeMap, VecDeque};

const TOPIC: &str = "orders";

/// An AlterPartition request on its way to the controller.
struct Proposal {
    id: ProposalId,
    isr: Vec<(BrokerId, Option<BrokerEpoch>)>,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
}

struct Broker {
    replica: Replica,
    /// Batches of one record. A record is a letter, which is also its checksum, its batch id and its request id.
    log: Vec<BatchSummary>,
    fetch: Option<FetchPosition>,
    proposal: Option<Proposal>,
}

/// A cluster in which a message travels only when the test says so.
struct Cluster {
    controller: Bench,
    topic: TopicId,
    min_isr: u32,
    brokers: BTreeMap<i32, Broker>,
    /// The clock of the brokers. The controller's clock stands still, so no session ends.
    now: MonoTime,
    transcript: Transcript,
}

fn name(broker: i32) -> String {
    format!("broker {broker}")
}

fn letter(id: u64) -> char {
    u8::try_from(id).unwrap().into()
}

impl Cluster {
    fn new(replicas: &[i32], min_isr: u32) -> Self {
        let mut controller = Bench::new(1, replicas.len().try_into().unwrap());
        let topic = controller.topic(TOPIC, &[replicas]);
        controller.set(ConfigResource::topic(&TOPIC.into()), "min.insync.replicas", &min_isr.to_string()).unwrap();
        let brokers = replicas.iter().map(|id| {
            let config = ReplicaConfig::new(NodeId(*id), TopicIdPartition { topic, partition: 0 });
            let replica = Replica::new(config, RecoveredLog::empty(), ms(0));
            (*id, Broker { replica, log: Vec::new(), fetch: None, proposal: None })
        });
        let transcript = Transcript::default();
        Cluster { controller, topic, min_isr, brokers: brokers.collect(), now: ms(0), transcript }
    }

    fn explain(&mut self, text: &str) {
        self.transcript.explain(text);
    }

    fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).unwrap()
    }

    /// Steps a replica and completes its appends. Returns its answer if the input is a fetch.
    fn step(&mut self, id: i32, input: Input) -> Option<Read> {
        let now = self.now;
        let mut inputs = VecDeque::from([input]);
        let mut answer = None;
        while let Some(input) = inputs.pop_front() {
            let mut out = Vec::new();
            self.broker(id).replica.step(now, input, &mut out);
            self.broker(id).replica.check_invariants();
            for output in out {
                match output {
                    Output::Read(read) => answer = Some(read.unwrap()),
                    output => inputs.extend(self.execute(id, output)),
                }
            }
        }
        answer
    }

    /// Executes an output, and returns the completion of an append.
    fn execute(&mut self, id: i32, output: Output) -> Option<Input> {
        match output {
            Output::Append { batch, at, leader_epoch, .. } => {
                let crc = batch.0.try_into().unwrap();
                self.broker(id).log.push(BatchSummary { crc, ..copied(at.0, leader_epoch.0, 1) });
                self.transcript.action(name(id), format!("appends {} at offset {at}", letter(batch.0)));
                return Some(Input::Appended { through: batch });
            }
            Output::Truncate { to } => {
                let removed = self.broker(id).log.split_off(to.0.try_into().unwrap());
                let removed = list(removed.iter().map(|batch| letter(batch.crc.into())));
                self.transcript.action(name(id), format!("truncates to offset {to}, which removes {removed}"));
            }
            Output::Reply { request, result } => {
                let outcome = match result.base_offset {
                    Some(offset) if result.error.is_none() => format!("offset={offset}"),
                    _ => format!("error={}", result.error),
                };
                let text = format!("Produce response: record={} {outcome}", letter(request.0));
                self.transcript.message(name(id), "producer", text);
            }
            Output::ProposeIsr { proposal, isr, leader_epoch, partition_epoch } => {
                let members = list(isr.iter().map(|(member, _)| member));
                let text = format!(
                    "AlterPartition: isr={members} leader_epoch={leader_epoch} partition_epoch={partition_epoch}"
                );
                self.transcript.message(name(id), "controller", text);
                self.broker(id).proposal =
                    Some(Proposal { id: proposal, isr: isr.into(), leader_epoch, partition_epoch });
            }
            Output::FetchFrom { position, .. } => self.broker(id).fetch = Some(position),
            Output::Observe(Observation::HighWatermark(moved)) if moved.role == ReplicaRole::Leader => {
                self.transcript.action(name(id), format!("advances the high watermark to {}", moved.high_watermark));
            }
            _ => {}
        }
        None
    }

    fn send_metadata(&mut self, id: i32) {
        let partition = self.controller.partition(self.topic, 0);
        let live = self.controller.image().brokers().values().filter(|broker| broker.is_active());
        let metadata = PartitionMetadata {
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: partition.isr.into(),
            replicas: partition.replicas.into(),
            eligible: live.map(|broker| (broker.broker, broker.epoch)).collect(),
            local_broker_epoch: self.controller.epochs[&NodeId(id)],
            topic: TopicConfig { min_insync_replicas: self.min_isr, ..TopicConfig::default() },
        };
        let text = format!(
            "metadata: leader={} isr={} leader_epoch={} partition_epoch={}",
            or_none(metadata.leader),
            list(&metadata.isr),
            metadata.leader_epoch,
            metadata.partition_epoch
        );
        self.transcript.message("controller", name(id), text);
        self.step(id, Input::Metadata(Box::new(metadata)));
    }

    fn produce(&mut self, leader: i32, record: char) {
        let produce = Produce {
            request: RequestId(record.into()),
            batch: BatchId(record.into()),
            summary: plain(1),
            error_before: None,
            acks: Acks::All,
            origin: AppendOrigin::Client,
            transaction: None,
            leader_epoch: None,
            deadline: MonoTime::NEVER,
        };
        self.transcript.message("producer", name(leader), format!("Produce: record={record} acks=all"));
        self.step(leader, Input::Produce(produce));
    }

    /// Delivers the follower's pending fetch, and the leader's response.
    fn fetch(&mut self, follower: i32) {
        let position = self.broker(follower).fetch.take().expect("a pending fetch");
        let FetchPosition { leader: NodeId(leader), leader_epoch, offset, last_fetched_epoch, log_start, .. } =
            position;
        let last_epoch = or_none(last_fetched_epoch);
        let text = format!("Fetch: offset={offset} last_fetched_epoch={last_epoch} leader_epoch={leader_epoch}");
        self.transcript.message(name(follower), name(leader), text);
        let fetch = FollowerFetch {
            replica: NodeId(follower),
            broker_epoch: Some(self.controller.epochs[&NodeId(follower)]),
            offset,
            last_fetched_epoch,
            current_leader_epoch: Some(leader_epoch),
            log_start,
            waited: false,
        };

        let (result, text) = match self.step(leader, Input::FollowerFetch(fetch)) {
            Some(Read::Records { from, up_to, ends: Ends { high_watermark, .. }, log_start }) => {
                let read = &self.brokers[&leader].log[from.0 as usize..up_to.0 as usize];
                let records = list(read.iter().map(|batch| letter(batch.crc.into())));
                let batches = read.iter().map(|batch| (BatchId(batch.crc.into()), *batch)).collect();
                let text = format!("records={records} high_watermark={high_watermark}");
                (FetchResult::Records { batches, high_watermark, log_start }, text)
            }
            Some(Read::Diverging { epoch, end_offset, .. }) => {
                let text = format!("diverging_epoch={epoch} end_offset={end_offset}");
                (FetchResult::Diverging { epoch, end_offset }, text)
            }
            other => panic!("a follower received {other:?}"),
        };
        self.transcript.message(name(leader), name(follower), format!("Fetch response: {text}"));
        self.step(follower, Input::FetchResponse(FetchResponse { position, result }));
    }

    /// Delivers the leader's pending ISR change, and the controller's response.
    fn answer_proposal(&mut self, leader: i32) {
        let proposal = self.broker(leader).proposal.take().expect("a pending ISR change");
        let altered = self.controller.alter(self.topic, &[], |request| {
            let asked = &mut request.partitions[0];
            asked.isr = proposal.isr;
            asked.leader_epoch = proposal.leader_epoch;
            asked.partition_epoch = proposal.partition_epoch;
        });
        let broker_core::controller::AlteredPartition { isr, leader_epoch, partition_epoch, .. } = altered.unwrap();
        let members = list(&isr);
        let text = format!("isr={members} leader_epoch={leader_epoch} partition_epoch={partition_epoch}");
        self.transcript.message("controller", name(leader), format!("AlterPartition response: {text}"));

        let committed = CommittedIsr { leader: Some(NodeId(leader)), leader_epoch, partition_epoch, isr: isr.into() };
        let response = AlterPartitionResponse { proposal: proposal.id, result: Ok(committed) };
        self.step(leader, Input::AlterPartition(response));
    }

    /// Advances the clock from timer to timer, until the leader proposes an ISR change.
    fn wait_for_proposal(&mut self, leader: i32) {
        let start = self.now;
        for _ in 0..10 {
            self.now = self.brokers[&leader].replica.wakeup().expect("a timer");
            let waited = (self.now - start).as_secs();
            self.transcript.action(name(leader), format!("checks for lagging followers after {waited} s"));
            self.step(leader, Input::Wakeup);
            if self.brokers[&leader].proposal.is_some() {
                return;
            }
        }
        panic!("broker {leader} proposed nothing:\n{}", self.transcript);
    }
}

#[test]
fn a_former_leader_truncates_what_its_successor_lacks() {
    let mut cluster = Cluster::new(&[1, 2], 1);
    cluster.explain("Truncation (KIP-101, KIP-320). A partition has two replicas, and min.insync.replicas=1.");
    cluster.send_metadata(1);
    cluster.send_metadata(2);

    cluster.explain("Record A reaches both replicas. The offset of a fetch acknowledges all records before it.");
    cluster.produce(1, 'A');
    cluster.fetch(2);
    cluster.fetch(2);

    cluster.explain("Record B reaches only broker 1, which then loses its network.");
    cluster.produce(1, 'B');

    cluster.explain("The controller fences broker 1. Broker 2 leads the next epoch, and uses offset 1 for record C.");
    cluster.controller.let_expire(1);
    cluster.send_metadata(2);
    cluster.produce(2, 'C');

    cluster.explain("Broker 1 returns as a follower. It keeps B for now, because B might have been committed.");
    cluster.send_metadata(1);

    cluster.explain("Both logs end at offset 2, so only the epoch of the last record shows that they differ.");
    cluster.explain("The leader reports where that epoch ends in its own log.");
    cluster.fetch(1);

    cluster.explain("The follower's log is now a prefix of the leader's log, and replication continues.");
    cluster.fetch(1);

    assert_eq!(cluster.brokers[&1].log, cluster.brokers[&2].log);
    insta::assert_snapshot!(cluster.transcript);
}

#[test]
fn a_slow_follower_leaves_the_isr_and_joins_it_again() {
    let mut cluster = Cluster::new(&[1, 2, 3], 2);
    cluster.explain("ISR changes (KIP-497). A partition has three replicas, and min.insync.replicas=2.");
    (1..=3).for_each(|id| cluster.send_metadata(id));

    cluster.explain("Broker 3 does not fetch. Record A waits, because every in-sync replica (ISR) must have it.");
    cluster.produce(1, 'A');
    cluster.fetch(2);
    cluster.fetch(2);

    cluster.explain("Once broker 3 has lagged for more than replica.lag.time.max.ms (30 s), the leader proposes to");
    cluster.explain("remove it. The partition epoch names the state on which the proposal is based.");
    cluster.wait_for_proposal(1);

    cluster.explain("The controller can elect broker 3 until it commits the change, so A waits for this response.");
    cluster.answer_proposal(1);

    cluster.explain("Broker 3 catches up with the high watermark, and the leader proposes to add it.");
    cluster.fetch(3);
    cluster.fetch(3);

    cluster.explain("The controller may have added broker 3 already, so record B waits for broker 3 as well.");
    cluster.produce(1, 'B');
    cluster.fetch(2);
    cluster.fetch(2);
    cluster.fetch(3);
    cluster.fetch(3);

    cluster.explain("The response confirms the larger ISR. Neither change has raised the leader epoch.");
    cluster.answer_proposal(1);

    insta::assert_snapshot!(cluster.transcript);
}
