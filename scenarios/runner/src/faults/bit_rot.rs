//! Damages stored batches, and repairs them when the fault ends.
//!
//! Kafka does not repair a log by itself: followers and consumers refuse the batch, and recovery removes it with all that
//! follows. Our broker gives up a replica in which it reads an old damaged batch, and copies the log again. Only the
//! records are hit, because the CRC does not cover the whole header.

use super::{Faults, Fired};
use broker_types::{NodeId, TopicIdPartition};
use broker_wire::record_batch::{BatchHeader, HEADER_LEN};
use bytes::Bytes;
use rand_core::Rng;
use scenarios_file::Target;

/// One replica while the fault lasts.
pub(super) struct Rot {
    record: usize,
    pub(super) node: NodeId,
    partition: TopicIdPartition,
    /// The next batch is hit, too. Old ones are rarely read.
    pub(super) awaits_batch: bool,
    flips: Vec<Flip>,
}

struct Flip {
    path: String,
    /// Where the batch starts in its file.
    position: u64,
    /// Counted from the start of the file.
    bit: u64,
    /// The damaged batch.
    bytes: Bytes,
}

impl Faults<'_> {
    pub(super) fn rot(&mut self, step: &Fired, target: &Target) {
        let (record, nodes) = self.record_on(step, target);
        let shared = &self.cluster.shared;
        for node in nodes {
            let hosted: Vec<_> = shared.view(|view| {
                let hosted = view.partitions.iter().filter(|(id, state)| {
                    state.replicas.contains(&node)
                        && step.directory.is_none_or(|directory| directory == view.directory(node, **id))
                });
                hosted.filter_map(|(id, _)| Some((*id, view.names.get(&id.topic)?.clone()))).collect()
            });
            for (partition, name) in hosted {
                let is_hit = self.rotting.iter().any(|rot| (rot.node, rot.partition) == (node, partition));
                if !is_hit && shared.settings(|settings| settings.is_own(&name)) {
                    self.rotting.push(Rot { record, node, partition, awaits_batch: true, flips: Vec::new() });
                    let drawn = self.chance.next_u32() as usize;
                    self.damage(self.rotting.len() - 1, |batches| drawn.checked_rem(batches));
                }
            }
        }
        self.end_after(record, step.lasts);
    }

    pub(super) fn rot_appended(&mut self, node: NodeId, partition: TopicIdPartition) {
        if let Some(index) =
            self.rotting.iter().position(|rot| rot.awaits_batch && (rot.node, rot.partition) == (node, partition))
        {
            self.rotting[index].awaits_batch = false;
            self.damage(index, |batches| batches.checked_sub(1));
        }
    }

    /// Flips one bit in the records of the batch that `pick` chooses, given their number.
    fn damage(&mut self, index: usize, pick: impl Fn(usize) -> Option<usize>) {
        let Rot { record, node, partition, .. } = self.rotting[index];
        let (world, shared, host) = (&self.cluster.world, &self.cluster.shared, self.host(node));
        let folder = shared.view(|view| view.folder(node, partition));
        let disk = world.disk_snapshot(host);
        let mut batches = Vec::new();
        for (path, _) in disk.files().filter(|(path, _)| path.starts_with(&folder) && path.ends_with(".log")) {
            let (mut rest, mut position) = (disk.read(path).unwrap_or_default(), 0);
            while let Ok(header) = BatchHeader::parse(&rest)
                && (HEADER_LEN + 1..=rest.len()).contains(&header.size())
            {
                batches.push((path, position, header.base(), rest.split_to(header.size())));
                position += header.size() as u64;
            }
        }
        let Some((path, position, base, bytes)) = pick(batches.len()).map(|at| batches.swap_remove(at)) else { return };
        let bit = HEADER_LEN * 8 + self.chance.next_u32() as usize % ((bytes.len() - HEADER_LEN) * 8);
        let mut bytes = bytes.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let flip = Flip { path: path.to_owned(), position, bit: position * 8 + bit as u64, bytes: bytes.into() };
        world.flip_bit(host, path, flip.bit);
        shared.damaged(node, partition, base);
        self.rotting[index].flips.push(flip);
        self.count(record, "bits flipped");
    }

    /// Restores the damaged batches of a fault, unless the node has removed them. A broker that has given up a log is restarted.
    pub(super) fn repair(&mut self, record: usize) {
        let (world, shared) = (&self.cluster.world, &self.cluster.shared);
        let mut stopping = Vec::new();
        for rot in self.rotting.extract_if(.., |rot| rot.record == record) {
            let host = self.cluster.hosts[&rot.node];
            for Flip { path, position, bit, bytes } in rot.flips.into_iter().rev() {
                // A move to another log directory copies the damage.
                let (disk, name) = (world.disk_snapshot(host), path.rsplit('/').next().unwrap_or_default());
                for (path, _) in disk.files().filter(|(path, _)| path.ends_with(name)) {
                    if disk.read_at(path, position, bytes.len()).as_ref() == Some(&bytes) {
                        world.flip_bit(host, path, bit);
                    }
                }
            }
            if shared.is_offline(rot.node, rot.partition) && shared.ask_to_stop(rot.node) {
                stopping.push(rot.node);
            }
        }
        stopping.into_iter().for_each(|node| self.start(None, node));
    }
}
