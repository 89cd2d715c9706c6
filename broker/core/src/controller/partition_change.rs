//! Changes of one partition: its new ISR, the election that follows, and the record for both.
//!
//! The leader is a member of the ISR. If that is empty, it is an eligible replica, and if there is none, the last leader
//! (KIP-966). Any other replica may lead only if unclean election is enabled or requested. The last two cases are unclean:
//! no replica joins the ISR until the leader has recovered (KIP-704). Without eligible leader replicas, the last member
//! stays in the ISR when its broker fails. A change of the ISR alone does not raise the leader epoch (KAFKA-15021).
//! The removal of a replica does: if it is added again, its fetches from before the deletion of its log must not count.

use super::assignment::Assignment;
use super::placement::default_directory;
use super::{
    Active, AlterOnePartition, AlterPartition, AlteredPartition, ControllerConfig, ControllerResponse, Decision,
    ElectionType, Refusal, check_batch_size, elr,
};
use crate::metadata::{LOST_DIRECTORY, MetadataImage, PartitionRegistration, TopicConfigs, UNCLEAN_LEADER_ELECTION};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanSet;
use broker_types::{BrokerEpoch, BrokerId, DirectoryId, ErrorCode, TopicId, TopicIdPartition, TopicPartition};
use broker_wire::records::metadata::{LeaderRecoveryState, MetadataRecord, PartitionChangeRecord};

/// The rule by which a leader is chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Election {
    /// The first replica if possible, otherwise as `Online`.
    Preferred,
    /// The current leader if possible, otherwise the first possible replica of the ISR.
    Online,
    /// As `Online`, otherwise the first live replica.
    Unclean,
}

/// A change of one partition from which the record is built.
pub(super) struct PartitionChange<'a> {
    pub(super) id: TopicIdPartition,
    pub(super) partition: &'a PartitionRegistration,
    /// The new ISR. Without eligible leader replicas, an empty one changes nothing, because the last member stays.
    pub(super) target_isr: Vec<BrokerId>,
    pub(super) assignment: Assignment,
    pub(super) recovery: LeaderRecoveryState,
    pub(super) election: Election,
    /// A broker that may have lost records, and so is not eligible.
    pub(super) suspect: Option<BrokerId>,
    /// A replica that is in another log directory now.
    pub(super) placed: Option<(BrokerId, DirectoryId)>,
}

impl<'a> PartitionChange<'a> {
    /// An election that changes nothing else.
    pub(super) fn new(id: TopicIdPartition, partition: &'a PartitionRegistration, election: Election) -> Self {
        let (target_isr, recovery) = (partition.isr.clone(), partition.recovery);
        PartitionChange {
            id,
            partition,
            target_isr,
            assignment: Assignment::of(partition),
            recovery,
            election,
            suspect: None,
            placed: None,
        }
    }

    /// The record, or `None` if nothing changes. `is_acceptable` returns whether a broker is alive and may lead.
    pub(super) fn build(
        mut self,
        image: &MetadataImage,
        is_acceptable: &dyn Fn(BrokerId) -> bool,
    ) -> Option<PartitionChangeRecord> {
        let partition = self.partition;
        let placed = self.placed;
        let directory = |replica: &BrokerId| match placed {
            Some((broker, directory)) if broker == *replica => directory,
            _ => partition.directory(*replica).unwrap_or_else(|| default_directory(image, *replica)),
        };
        let is_acceptable = |replica| is_acceptable(replica) && directory(&replica) != LOST_DIRECTORY;
        self.assignment.maybe_complete(&mut self.target_isr);
        let (leader, unclean) = self.elect(&self.eligible(image, &self.target_isr), &is_acceptable);
        let mut isr = match leader {
            Some(leader) if !self.target_isr.contains(&leader) => vec![leader],
            None if self.target_isr.is_empty() && !elr::is_enabled(image) => partition.isr.clone(),
            _ => self.target_isr.clone(),
        };
        if isr != self.target_isr {
            self.assignment.maybe_complete(&mut isr);
        }
        // The log of an unclean leader replaces what was committed before.
        let (elr, recovery) = if unclean {
            (Vec::new(), LeaderRecoveryState::Recovering)
        } else {
            (self.eligible(image, &isr), self.recovery)
        };
        let last_leader: Vec<BrokerId> = self.last_leader().filter(|_| isr.is_empty()).into_iter().collect();
        let Assignment { replicas, adding, removing } = self.assignment;
        let loses_replica =
            || partition.replicas.iter().any(|replica| !replicas.contains(replica)) && !planted(Bug::A07);
        let record = PartitionChangeRecord {
            leader: (leader != partition.leader || loses_replica()).then_some(leader),
            isr: (isr != partition.isr).then_some(isr),
            elr: (elr != partition.elr).then_some(elr),
            last_known_elr: (last_leader != partition.last_known_elr).then_some(last_leader),
            recovery: (recovery != partition.recovery).then_some(recovery),
            directories: (replicas != partition.replicas || placed.is_some())
                .then(|| replicas.iter().map(directory).collect()),
            replicas: (replicas != partition.replicas).then_some(replicas),
            adding: (adding != partition.adding).then_some(adding),
            removing: (removing != partition.removing).then_some(removing),
            ..PartitionChangeRecord::new(self.id.topic, self.id.partition)
        };
        (!record.is_no_op()).then_some(record)
    }

    fn eligible(&self, image: &MetadataImage, isr: &[BrokerId]) -> Vec<BrokerId> {
        let mut elr = elr::after(image, self.id.topic, self.partition, &self.assignment.replicas, isr);
        elr.retain(|replica| Some(*replica) != self.suspect);
        elr
    }

    /// Returns the leader, and whether it may lack committed records.
    fn elect(&self, elr: &[BrokerId], is_acceptable: &dyn Fn(BrokerId) -> bool) -> (Option<BrokerId>, bool) {
        let (replicas, leader) = (&self.assignment.replicas, &self.partition.leader);
        let candidates = if self.target_isr.is_empty() { elr } else { &self.target_isr };
        let can_lead = |replica: &BrokerId| candidates.contains(replica) && is_acceptable(*replica);
        let preferred = replicas.first().filter(|replica| self.election == Election::Preferred && can_lead(replica));
        let clean = preferred
            .or(leader.as_ref().filter(|leader| can_lead(leader)))
            .or_else(|| replicas.iter().find(|replica| can_lead(replica)));
        if let Some(leader) = clean {
            return (Some(*leader), false);
        }
        let last = self.last_leader().filter(|last| candidates.is_empty() && is_acceptable(*last));
        let any = || replicas.iter().copied().find(|r| self.election == Election::Unclean && is_acceptable(*r));
        let unclean = last.or_else(any);
        (unclean, unclean.is_some())
    }

    fn last_leader(&self) -> Option<BrokerId> {
        let PartitionRegistration { leader, last_known_elr, isr, .. } = self.partition;
        leader
            .or(last_known_elr.first().or(isr.first()).copied())
            .filter(|last| self.assignment.replicas.contains(last))
    }
}

impl Election {
    /// The rule for elections that the controller starts by itself.
    pub(super) fn of_topic(config: &ControllerConfig, image: &MetadataImage, topic: TopicId) -> Election {
        if unclean_enabled(config, image, topic) { Election::Unclean } else { Election::Online }
    }
}

/// Whether this topic prefers an unclean leader, which may lack acknowledged records, to having no leader.
pub(super) fn unclean_enabled(config: &ControllerConfig, image: &MetadataImage, topic: TopicId) -> bool {
    image.topic(topic).is_some_and(|topic| {
        let configs = TopicConfigs::new(image, &topic.name, config.node, &config.properties);
        configs.text(UNCLEAN_LEADER_ELECTION).eq_ignore_ascii_case("true")
    })
}

impl Active {
    pub(super) fn alter_partition(
        &self,
        config: &ControllerConfig,
        request: &AlterPartition,
    ) -> Result<Decision, Refusal> {
        self.check_broker_epoch(request.broker, request.broker_epoch)?;
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(request.partitions.len());
        // Each partition is decided after the changes of those before it.
        let mut image = self.image().clone();
        for asked in &request.partitions {
            let (result, record) = match alter_one(config, &image, request.broker, asked) {
                Ok((registration, record)) => (Ok(registration), record),
                // The leader now stops waiting for that replica. An empty change raises the partition epoch, so that a late copy of
                // the request cannot add the replica when it is eligible again.
                Err(error @ ErrorCode::IneligibleReplica) => {
                    (Err(error), Some(PartitionChangeRecord::new(asked.partition.topic, asked.partition.partition)))
                }
                Err(error) => (Err(error), None),
            };
            if let Some(record) = record.map(MetadataRecord::PartitionChange) {
                image.replay(&record, image.end().offset, self.log.epoch()).expect("the partition was just found");
                records.push(record);
            }
            // The change is written all the same.
            let result = result.and_then(|now| match now.leader == Some(request.broker) {
                true => Ok(now),
                false => Err(ErrorCode::NewLeaderElected),
            });
            if let Err(error) = result {
                let (broker, partition) = (request.broker, asked.partition);
                tracing::debug!(%broker, %partition, %error, "ISR change refused");
            }
            results.push((asked.partition, result));
        }
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::AlterPartition(results) })
    }

    pub(super) fn elect_leaders(
        &self,
        election: ElectionType,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<Decision, Refusal> {
        let asked_for_all = partitions.is_none();
        let asked = partitions.unwrap_or_else(|| {
            let topics = self.image().topics().values();
            let all = topics.flat_map(|topic| {
                let of = |partition: &i32| TopicPartition { topic: topic.name.clone(), partition: *partition };
                topic.partitions.keys().map(of)
            });
            all.collect()
        });
        let (mut records, mut results) = (Vec::new(), Vec::new());
        let mut seen = LeanSet::new();
        for partition in asked {
            // A partition that is listed twice is elected once, and gets one result.
            if !seen.insert(partition.clone()) {
                continue;
            }
            let result = self.elect_one(election, &partition).map(|record| records.push(record));
            if !(asked_for_all && result.as_ref().is_err_and(|r| r.error == ErrorCode::ElectionNotNeeded)) {
                results.push((partition, result));
            }
        }
        Ok(Decision { records, response: ControllerResponse::ElectLeaders(results) })
    }

    pub(super) fn find_partition(
        &self,
        name: &TopicPartition,
    ) -> Result<(TopicIdPartition, &PartitionRegistration), Refusal> {
        let found = self.image().topic_by_name(&name.topic).and_then(|topic| {
            let partition = topic.partitions.get(&name.partition)?;
            Some((TopicIdPartition { topic: topic.id, partition: name.partition }, &**partition))
        });
        found.ok_or_else(|| Refusal::new(ErrorCode::UnknownTopicOrPartition, "no such partition"))
    }

    fn elect_one(&self, election: ElectionType, asked: &TopicPartition) -> Result<MetadataRecord, Refusal> {
        let (id, partition) = self.find_partition(asked)?;
        let preferred = partition.preferred_leader();
        let (election, needed, failure) = match election {
            ElectionType::Preferred => {
                (Election::Preferred, partition.leader != preferred, ErrorCode::PreferredLeaderNotAvailable)
            }
            ElectionType::Unclean => {
                (Election::Unclean, partition.leader.is_none(), ErrorCode::EligibleLeadersNotAvailable)
            }
        };
        if !needed {
            return Err(Refusal::new(ErrorCode::ElectionNotNeeded, "the partition has the leader it should have"));
        }
        let record = self.election_record(election, id, partition);
        record.map(MetadataRecord::PartitionChange).ok_or_else(|| Refusal::new(failure, "no replica can take over"))
    }

    fn election_record(
        &self,
        election: Election,
        id: TopicIdPartition,
        partition: &PartitionRegistration,
    ) -> Option<PartitionChangeRecord> {
        let change = PartitionChange::new(id, partition, election);
        let record = change.build(self.image(), &|replica| self.image().is_active(replica))?;
        let preferred = Some(partition.preferred_leader());
        (election != Election::Preferred || record.leader == preferred).then_some(record)
    }

    /// Elects preferred leaders where possible. At most a thousand at a time, like Kafka.
    pub(super) fn preferred_elections(&self) -> Vec<MetadataRecord> {
        if self.image().brokers().values().any(|registration| registration.fenced) && planted(Bug::C16) {
            return Vec::new();
        }
        let moved = self.image().partitions().filter(|(_, p)| p.leader != p.preferred_leader());
        let records = moved.filter_map(|(id, p)| self.election_record(Election::Preferred, id, p));
        records.take(1000).map(MetadataRecord::PartitionChange).collect()
    }
}

/// Decides on a leader's proposal. Returns the resulting registration, and a record if it differs from the current one.
fn alter_one(
    config: &ControllerConfig,
    image: &MetadataImage,
    broker: BrokerId,
    asked: &AlterOnePartition,
) -> Result<(AlteredPartition, Option<PartitionChangeRecord>), ErrorCode> {
    let id = asked.partition;
    let topic = image.topic(id.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let partition = topic.partitions.get(&id.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    check_proposal(image, broker, partition, asked)?;
    let target_isr: Vec<BrokerId> = asked.isr.iter().map(|(member, _)| *member).collect();
    let election = Election::of_topic(config, image, id.topic);
    let change =
        PartitionChange { target_isr, recovery: asked.recovery, ..PartitionChange::new(id, partition, election) };
    let record = change.build(image, &|replica| image.is_active(replica));
    let after = record.as_ref().map_or_else(|| (**partition).clone(), |record| partition.merge(record));
    // The leader is an eligible member of the ISR it proposes, so it continues to lead unless a reassignment ends without it.
    assert!(
        after.leader == Some(broker) || !after.replicas.contains(&broker),
        "{id}: an ISR change elected another leader"
    );
    Ok((altered(&after), record))
}

/// The checks of KIP-497, KIP-841 and KIP-903, in Kafka's order.
fn check_proposal(
    image: &MetadataImage,
    broker: BrokerId,
    partition: &PartitionRegistration,
    asked: &AlterOnePartition,
) -> Result<(), ErrorCode> {
    // Epochs larger than ours come from a newer controller.
    if asked.leader_epoch > partition.leader_epoch || asked.partition_epoch > partition.partition_epoch {
        return Err(ErrorCode::NotController);
    }
    if asked.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if partition.leader != Some(broker) {
        return Err(ErrorCode::InvalidRequest);
    }
    if asked.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let members: LeanSet<BrokerId> = asked.isr.iter().map(|(member, _)| *member).collect();
    let is_isr = members.len() == asked.isr.len() && members.iter().all(|m| partition.replicas.contains(m));
    if !is_isr || !members.contains(&broker) {
        return Err(ErrorCode::InvalidRequest);
    }
    // A leader that recovers from an unclean election stays alone in the ISR, and never returns to recovering
    // (KIP-704).
    if asked.recovery == LeaderRecoveryState::Recovering
        && (members.len() > 1 || partition.recovery == LeaderRecoveryState::Recovered)
    {
        return Err(ErrorCode::InvalidRequest);
    }
    match asked.isr.iter().all(|(member, epoch)| is_eligible(image, *member, *epoch) && !partition.is_lost(*member)) {
        true => Ok(()),
        false => Err(ErrorCode::IneligibleReplica),
    }
}

/// Whether a replica may join an ISR: its broker is active, and still the process that fetched. A follower that caught
/// up, crashed and lost its disk has a new broker epoch (KAFKA-14139).
fn is_eligible(image: &MetadataImage, member: BrokerId, fetched_in: Option<BrokerEpoch>) -> bool {
    image.broker(member).is_some_and(|registration| {
        (registration.is_active() || planted(Bug::R15))
            && fetched_in.is_none_or(|epoch| epoch == registration.epoch || planted(Bug::R16))
    })
}

fn altered(partition: &PartitionRegistration) -> AlteredPartition {
    AlteredPartition {
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        isr: partition.isr.clone(),
        recovery: partition.recovery,
        partition_epoch: partition.partition_epoch,
    }
}
