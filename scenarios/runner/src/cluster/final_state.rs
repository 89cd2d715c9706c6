//! The state of the cluster at the end of a run: what its nodes report, and what is on their disks.

use super::Cluster;
use crate::node_names::METADATA_FOLDER;
use crate::observers::files::replica_files::{add_preallocated_indexes, cleaned, named, read_replica};
use broker_types::lean::LeanMap;
use broker_types::{NodeId, Offset, TopicIdPartition};
use checker::{BrokerEnd, Canary, ControllerEnd, Convergence, EndState, ImageEnd, PartitionEnd, Registration};
use std::collections::BTreeMap;

/// No derived fact shows the move of a log that its broker has not used since it started. Such a log is looked for.
fn folder_of(cluster: &Cluster, disk: &sim::DiskSnapshot, node: NodeId, id: TopicIdPartition) -> String {
    let (known, name) = cluster.shared.view(|view| (view.folder(node, id), view.partition_name(id)));
    if cluster.inbox.is_none() || !named(disk, &known, ".log").is_empty() {
        return known;
    }

    let name = format!("/{name}/");
    let directory = disk.files().find_map(|(path, _)| Some(path.split_once(&name)?.0));
    directory.map_or(known, |directory| format!("{directory}{name}"))
}

/// The state of every partition and broker, as the controller last reported it and as it is on disk. The caller fills in the rest.
#[must_use]
pub(crate) fn end_state(cluster: &Cluster, canaries: Vec<Canary>, convergence: Convergence) -> EndState {
    let partitions: Vec<_> = cluster.shared.view(|view| {
        let named = view
            .partitions
            .iter()
            .filter(|(id, state)| **id != TopicIdPartition::METADATA && !state.replicas.is_empty());
        named.map(|(id, state)| (*id, state.clone())).collect()
    });
    let metadata =
        cluster.shared.view(|view| view.partitions.get(&TopicIdPartition::METADATA).cloned()).unwrap_or_default();
    let (mut replicas, mut metadata_logs) = (LeanMap::new(), Vec::new());
    // One disk at a time, because a snapshot copies its files.
    for (node, host) in cluster.hosts.iter().filter(|(node, _)| is_up(cluster, **node)) {
        let disk = cluster.world.disk_snapshot(*host);
        // Apache Kafka's indexes have millions of empty entries, so they are read separately.
        let preallocated = cluster.inbox.is_some().then(|| disk.clone());
        let disk = if preallocated.is_some() { disk.without("index") } else { disk };
        let read = |id: TopicIdPartition, folder: &str, high_watermark| {
            let mut replica = read_replica(&disk, folder, *node, high_watermark);
            if let Some(disk) = &preallocated {
                let is_stale = cluster.shared.derived(|derived| derived.with_stale_indexes.contains(&(*node, id)));
                add_preallocated_indexes(disk, folder, &mut replica, is_stale);
            }
            replica
        };
        for (id, state) in partitions.iter().filter(|(.., state)| state.replicas.contains(node)) {
            let log = state.logs.get(node).copied().unwrap_or_default();
            let folder = folder_of(cluster, &disk, *node, *id);
            let mut replica = read(*id, &folder, log.high_watermark);
            // Apache Kafka can truncate a log into a gap of compaction. Only its fetches show where that log ends.
            let cleaned = cluster.shared.judge(|judge| judge.context().cleaned_below.get(id).copied()).flatten();
            if cluster.inbox.is_some() && Some(log.log_end) <= cleaned {
                replica.log_end = replica.log_end.max(log.log_end);
            }
            if let Some(snapshots) = &mut replica.producer_snapshots {
                snapshots
                    .retain(|one| !cluster.is_of_operator(*node, &disk, format!("{folder}{:020}.snapshot", one.end.0)));
            }
            replicas.insert((*id, *node), replica);
        }
        let log = metadata.logs.get(node).copied().unwrap_or_default();
        metadata_logs.push(read(TopicIdPartition::METADATA, METADATA_FOLDER, log.high_watermark));
    }
    let partitions = partitions
        .into_iter()
        .map(|(partition, state)| PartitionEnd {
            partition,
            leader: state.leader,
            isr: state.isr.clone(),
            assigned: state.replicas.clone(),
            is_reassigning: state.moving.iter().any(|replicas| !replicas.is_empty()),
            replicas: state.replicas.iter().filter_map(|node| replicas.remove(&(partition, *node))).collect(),
        })
        .collect();
    let brokers =
        cluster.hosts.keys().filter(|node| !scenarios_file::is_controller_id(**node) && is_up(cluster, **node)).map(
            |node| BrokerEnd {
                node: *node,
                unfenced: cluster.shared.view(|view| view.unfenced.get(node).copied().unwrap_or(false)),
            },
        );
    EndState {
        partitions,
        metadata_logs,
        controllers: controllers(cluster),
        images: images(cluster),
        brokers: brokers.collect(),
        convergence: Some(convergence),
        canaries,
        ..EndState::default()
    }
}

impl Cluster {
    /// Describes a node that has not finished its business with the controller.
    pub(crate) fn unsettled_node(&self) -> Option<(NodeId, String)> {
        let lacks =
            |node: &NodeId| self.shared.derived(|derived| derived.registered_controllers.get(node) == Some(&false));
        match self.voters.iter().copied().find(|node| is_up(self, *node) && lacks(node)) {
            Some(node) => {
                Some((node, format!("{} did not register as a controller again", crate::node_names::node_name(node))))
            }
            None => self.shared.derived(|derived| derived.retries.ongoing(self.world.now())),
        }
    }

    /// Compares the whole metadata of the running nodes that have replayed the same records.
    pub(crate) fn compare_metadata(&self) {
        let mut by_end = LeanMap::new();
        for node in self.hosts.keys().copied().filter(|node| is_up(self, *node)) {
            let Some(image) = self.shared.metadata_view(node).map(|view| view.metadata()) else { continue };
            if let Some((other, theirs)) = by_end.insert(image.end().offset, (node, image.clone())) {
                let difference =
                    (theirs != image).then(|| crate::observers::files::removals::first_difference(&theirs, &image));
                self.shared.judge(|judge| judge.metadata_compared([other, node], image.end().offset, difference));
            }
        }
    }

    /// The base offset of the newest segment of each replica on a running node.
    pub(crate) fn active_segments(&self) -> BTreeMap<(TopicIdPartition, NodeId), Offset> {
        self.of_each_replica(&|disk, folder| named(disk, folder, ".log").pop().map(Offset))
    }

    /// The offset up to which each replica on a running node is compacted.
    pub(crate) fn cleaned_offsets(&self) -> BTreeMap<(TopicIdPartition, NodeId), Offset> {
        self.of_each_replica(&|disk, folder| {
            cleaned(disk, folder).or_else(|| named(disk, folder, ".log").first().copied().map(Offset))
        })
    }

    /// `read` gets a replica's disk and folder.
    fn of_each_replica(
        &self,
        read: &dyn Fn(&sim::DiskSnapshot, &str) -> Option<Offset>,
    ) -> BTreeMap<(TopicIdPartition, NodeId), Offset> {
        let mut all = BTreeMap::new();
        for (node, host) in self.hosts.iter().filter(|(node, _)| is_up(self, **node)) {
            let disk = self.world.disk_snapshot(*host);
            self.shared.view(|view| {
                for (id, _) in view.partitions.iter().filter(|(_, state)| state.replicas.contains(node)) {
                    all.extend(read(&disk, &view.folder(*node, *id)).map(|offset| ((*id, *node), offset)));
                }
            });
        }
        all
    }
}

/// The quorum as each running controller sees it.
fn controllers(cluster: &Cluster) -> Vec<ControllerEnd> {
    let running = cluster.voters.iter().filter(|node| is_up(cluster, **node));
    let views = running.filter_map(|node| {
        let current = cluster.shared.metadata_view(*node).map(|view| view.quorum_leader());
        let (epoch, leader) =
            current.map(|one| (one.epoch, one.leader)).or(cluster.shared.probed(*node, |own| own.quorum))?;
        let logs = |view: &super::View| Some(*view.partitions.get(&TopicIdPartition::METADATA)?.logs.get(node)?);
        let log = cluster.shared.view(logs).unwrap_or_default();
        Some(ControllerEnd { node: *node, epoch, leader, log_end: log.log_end, high_watermark: log.high_watermark })
    });
    views.collect()
}

/// Whether all running controllers have the same leader, epoch and high watermark.
#[must_use]
pub(crate) fn controllers_agree(cluster: &Cluster) -> bool {
    let views = controllers(cluster);
    let learns_at_once =
        !cluster.shared.behavior().unpromised_rules.contains(&checker::Rule::IdleFollowerLearnsWatermark);
    let view = |one: &ControllerEnd| (one.leader, one.epoch, learns_at_once.then_some(one.high_watermark));
    views.iter().all(|one| one.leader.is_some() && view(one) == view(&views[0]))
}

/// Up to which offset, exclusive, each running node has replayed the metadata log.
pub(crate) fn metadata_ends(cluster: &Cluster) -> impl Iterator<Item = Offset> {
    let running = cluster.hosts.keys().filter(|node| is_up(cluster, **node));
    running.filter_map(|node| cluster.shared.metadata_end(*node))
}

/// Whether no change of a partition is on its way to a running node.
pub(crate) fn have_same_partitions(cluster: &Cluster) -> bool {
    let epochs = |image: &ImageEnd| image.partitions.values().map(|known| known.partition_epoch).collect::<Vec<_>>();
    // Our broker's image depends only on the offset up to which it has replayed the log.
    let is_replayed =
        cluster.shared.behavior().reports_facts() && metadata_ends(cluster).min() == metadata_ends(cluster).max();
    is_replayed || images(cluster).windows(2).all(|pair| epochs(&pair[0]) == epochs(&pair[1]))
}

/// The metadata that each running node has replayed.
fn images(cluster: &Cluster) -> Vec<ImageEnd> {
    let running = cluster.hosts.keys().filter(|node| is_up(cluster, **node));
    let known = running.filter_map(|node| {
        if cluster.shared.behavior().has(crate::observers::probes::Probe::Metadata) {
            let own = cluster.shared.probed(*node, |own| own.clone());
            return Some(ImageEnd { node: *node, end: own.applied, partitions: own.partitions });
        }
        let image = cluster.shared.metadata_view(*node)?.metadata();
        let partitions = image.partitions().map(|(id, known)| {
            let registration = Registration {
                leader: known.leader,
                leader_epoch: known.leader_epoch,
                partition_epoch: known.partition_epoch,
                isr: known.isr.clone().into(),
                replicas: known.replicas.clone().into(),
            };
            (id, registration)
        });
        Some(ImageEnd { node: *node, end: image.end().offset, partitions: partitions.collect() })
    });
    known.collect()
}

fn is_up(cluster: &Cluster, node: NodeId) -> bool {
    cluster.hosts.get(&node).is_some_and(|host| cluster.world.is_up(*host))
}
