//! Replaces the disk of one log directory by an empty one.

use crate::cluster::Cluster;
use crate::history::moment;
use crate::node_names::log_dir;
use broker_types::{NodeId, TopicIdPartition};
use checker::LossKind;
use scenarios_file::NodeChange;
use std::collections::BTreeSet;

impl Cluster {
    /// Ends the process. The judge allows only the loss of the logs that the node has nowhere else.
    pub(crate) fn wipe_directory(&self, node: NodeId, directory: u32) {
        let (host, now) = (self.hosts[&node], self.world.now());
        let (before, in_first) = (self.folders(node, ""), self.folders(node, &format!("{}/", log_dir(1))));
        self.world.wipe_directory(host, &log_dir(directory));
        let gone = &before - &self.folders(node, "");
        // An older copy in a directory that has left `log.dirs` saves nothing.
        let has_dropped = self.shared.node_settings(node, |own| own.changes.contains(&NodeChange::DropDirectory));
        let mut hit: BTreeSet<TopicIdPartition> = self.shared.view(|view| {
            let known = view.partitions.keys().chain(view.placed_on(node));
            let is_hit =
                |name: String| gone.contains(&name) || has_dropped && directory == 1 && in_first.contains(&name);
            known.copied().filter(|id| is_hit(view.partition_name(*id))).collect()
        });
        self.shared.mark_unclean(node);
        self.shared.with(|inner| inner.edited.wiped(node, &format!("{}/", log_dir(directory))));
        if directory == 1 {
            hit.insert(TopicIdPartition::METADATA);
            self.shared.with(|inner| inner.disks.forget(node));
            self.shared.reinstall(node);
        }
        self.shared.judge(|judge| judge.replicas_lost(node, moment(now), LossKind::DiskWipe, &|id| hit.contains(&id)));
    }

    /// The folders whose paths have this start. While a log moves, it is briefly in two directories.
    fn folders(&self, node: NodeId, start: &str) -> BTreeSet<String> {
        let disk = self.world.disk_snapshot(self.hosts[&node]);
        disk.files()
            .filter(|(path, _)| path.starts_with(start))
            .filter_map(|(path, _)| Some(path.rsplit('/').nth(1)?.to_owned()))
            .collect()
    }
}
