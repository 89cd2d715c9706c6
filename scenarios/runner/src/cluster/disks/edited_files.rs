//! Changes one file or folder of a stopped node, and keeps a copy for the operator.

use crate::cluster::config::node_settings::NodeSettings;
use crate::cluster::{Cluster, Inner};
use crate::history::moment;
use crate::node_names::DATA;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use bytes::Bytes;
use scenarios_file::{DamageFile, FileDamage};
use sim::ProcessState;
use std::collections::BTreeSet;

const METADATA_FOLDER: &str = "__cluster_metadata-0";
/// The most bytes that become zeros.
const SECTOR_BYTES: usize = 512;
/// Names that a broker could take for its own.
const FOREIGN: [&str; 7] = [
    "do-not-delete/notes",
    "plans-for-the-future/notes",
    "orders-0.old-delete/notes",
    "lost+found/1",
    "notes.tmp",
    "__cluster_metadata-0/notes.deleted",
    "__cluster_metadata-0/copy.log",
];
/// The ends of the files that a broker does not need, or can rebuild. The operator never restores them.
const DERIVED: [&str; 9] = [
    "index",
    ".snapshot",
    "-checkpoint",
    "segment-checksums",
    "idle-producers",
    "uptime",
    "flushed-end",
    "known-directories",
    ".kafka_cleanshutdown",
];

#[derive(Default)]
pub(crate) struct EditedFiles {
    /// At most one for each node, until it has read the file.
    open: LeanMap<NodeId, Edit>,
    foreign: LeanSet<(NodeId, String)>,
    /// Those that are not to blame for all that their files say.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// What the operator has left in each file.
    written: LeanMap<(NodeId, String), Bytes>,
}

struct Edit {
    /// `None` for a file of the whole directory.
    log: Option<TopicIdPartition>,
    originals: Vec<(String, Bytes)>,
    /// Nothing on the disk proves that the log was longer than this. A loss beyond it is that of a power loss.
    proven_end: Option<Offset>,
}

impl EditedFiles {
    pub(crate) fn wiped(&mut self, node: NodeId, directory: &str) {
        self.open.retain(|other, edit| {
            *other != node || edit.originals.iter().any(|(path, _)| !path.starts_with(directory))
        });
        self.foreign.retain(|(other, path)| *other != node || !path.starts_with(directory));
    }
}

impl Inner {
    /// A node that has gone on from its files must not get the former ones back.
    pub(crate) fn follow_edit(&mut self, node: NodeId, fact: &Observation) {
        let Some(edit) = self.edited.open.get(&node) else { return };
        if let Observation::LogLoaded(log) = fact
            && edit.log == Some(log.partition)
            && edit.proven_end.is_some_and(|end| end <= log.log_end)
            && let Some(judge) = &mut self.judge
        {
            judge.damaged_batch_removed(node, log.partition, log.log_end);
        }
        // The checker must know of the damaged file at once, because clients can now get storage errors.
        if matches!(fact, Observation::DirectoryOffline(_))
            && edit.log.is_none()
            && let Some(judge) = &mut self.judge
        {
            judge.disk_disturbed(node);
        }
        let is_of_partition =
            fact.partition().is_some_and(|id| id != TopicIdPartition::METADATA && edit.log == Some(id));
        if is_of_partition && matches!(fact, Observation::LogLoaded(_) | Observation::ReplicaRemoved(_)) {
            self.edited.open.remove(&node);
        }
    }

    /// The same for the files that a start reads.
    pub(crate) fn started_with_edit(&mut self, node: NodeId) {
        let is_read =
            |edit: &Edit| edit.log.map_or(!self.view.degraded.contains(&node), |log| log == TopicIdPartition::METADATA);
        self.edited.open.retain(|other, edit| *other != node || !is_read(edit));
    }
}

fn matches(pattern: &str, path: &str) -> bool {
    let (start, end) = pattern.split_once('*').unwrap_or(("", pattern));
    path.strip_suffix(end).is_some_and(|rest| rest.contains(start))
}

impl Cluster {
    /// Returns what it did. `below(n)` draws a number from 0 to n, exclusive.
    pub(crate) fn damage_file(
        &self,
        node: NodeId,
        step: &DamageFile,
        below: &mut dyn FnMut(usize) -> usize,
    ) -> Option<String> {
        let host = self.hosts[&node];
        if step.how == FileDamage::Add {
            let path = format!("{DATA}/{}", FOREIGN[below(FOREIGN.len())]);
            self.world.edit_file(host, &path, Some("not of the broker".into()));
            self.shared.with(|inner| inner.edited.foreign.insert((node, path.clone())));
            return Some(format!("{path} is added"));
        }
        let (disk, path) = (self.world.disk_snapshot(host), self.choose_file(node, step, below)?);
        let hit = disk
            .files()
            .filter(|(file, _)| file.strip_prefix(&path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')));
        let originals = hit.filter_map(|(file, _)| Some((file.to_owned(), disk.read(file)?))).collect();
        self.note_edit(node, &path, originals);
        let mut bytes = disk.read(&path).unwrap_or_default().to_vec();
        let what = match step.how {
            FileDamage::Zero => {
                let count = 1 + below(bytes.len().min(SECTOR_BYTES));
                let from = below(2) * (bytes.len() - count);
                bytes[from..from + count].fill(0);
                format!("has zeros from byte {from} to {}", from + count - 1)
            }
            FileDamage::Cut => {
                bytes.truncate(below(bytes.len()) * below(4).min(1));
                format!("is cut at byte {}", bytes.len())
            }
            _ => "is removed".to_owned(),
        };
        let left = (step.how != FileDamage::Remove).then(|| Bytes::from(bytes));
        self.shared.with(|inner| inner.edited.written.extend(left.clone().map(|left| ((node, path.clone()), left))));
        self.world.edit_file(host, &path, left);
        Some(format!("{path} {what}"))
    }

    /// Draws a kind of file first, because a log has many segments and few other files.
    fn choose_file(&self, node: NodeId, step: &DamageFile, below: &mut dyn FnMut(usize) -> usize) -> Option<String> {
        let (disk, removes) = (self.world.disk_snapshot(self.hosts[&node]), step.how == FileDamage::Remove);
        let files = disk.files().filter(|(path, len)| {
            (*len > 0 || removes) && path.starts_with(DATA) && !FOREIGN.iter().any(|name| path.ends_with(name))
        });
        let files: Vec<_> = files.map(|(path, _)| path).collect();
        let folders = files.iter().filter(|_| removes).filter_map(|path| path.strip_suffix("/partition.metadata"));
        // After a power loss, `flushed-end` may be behind. The broker's manual names that limit.
        let is_spared = |path: &str| {
            self.world.state(self.hosts[&node]) == ProcessState::PowerLost
                && path.contains(METADATA_FOLDER)
                && path.ends_with(".log")
        };
        let metadata = format!("{DATA}/{METADATA_FOLDER}");
        let mut all: Vec<_> =
            files.iter().copied().chain(folders).chain((removes && !files.is_empty()).then_some(&*metadata)).collect();
        all.retain(|path| !is_spared(path) && step.file.as_ref().is_none_or(|pattern| matches(pattern, path)));
        if all.is_empty() || self.shared.with(|inner| inner.edited.open.contains_key(&node)) {
            return None;
        }
        let kind = |path: &str| path.rsplit(['/', '.']).next().unwrap_or_default().replace(char::is_numeric, "");
        let mut kinds: Vec<_> = all.iter().map(|path| kind(path)).collect::<LeanSet<_>>().into_iter().collect();
        kinds.extend(all.iter().filter(|path| path.ends_with(".log")).take(6).map(|path| kind(path)));
        let chosen = kinds.swap_remove(below(kinds.len()));
        all.retain(|path| kind(path) == chosen);
        Some(all[below(all.len())].to_owned())
    }

    fn note_edit(&self, node: NodeId, path: &str, mut originals: Vec<(String, Bytes)>) {
        if path.ends_with(METADATA_FOLDER) && self.voters != [node] {
            self.shared.with(|inner| inner.disks.forget(node));
            self.shared.node_settings(node, NodeSettings::reinstall);
            self.shared.with(|inner| inner.edited.wiped(node, path));
            let is_hit = |log| log == TopicIdPartition::METADATA;
            self.shared.judge(|judge| {
                judge.replicas_lost(node, moment(self.world.now()), checker::LossKind::DiskWipe, &is_hit);
            });
            return;
        }
        if path.ends_with("/quorum-state") {
            self.shared.judge(|judge| judge.quorum_state_damaged(node));
        }
        if DERIVED.iter().any(|end| path.ends_with(end)) {
            originals.clear();
        }
        let is_unclean = self.shared.processes(|processes| processes.unclean.contains(&node));
        self.shared.with(|inner| {
            let (folder, is_needed) = (path.split('/').nth(2).unwrap_or_default(), !originals.is_empty());
            let named: Vec<_> =
                inner.view.partitions.keys().copied().filter(|id| inner.view.partition_name(*id) == folder).collect();
            let log = (folder == METADATA_FOLDER).then_some(TopicIdPartition::METADATA);
            let states = || named.iter().map(|id| (*id, &inner.view.partitions[id]));
            let assigned = states().find(|(_, state)| state.replicas.contains(&node));
            // A replica that has moved away keeps its log until the node removes it, and can move back before that.
            let former = states().find(|(_, state)| !state.replicas.is_empty() && state.logs.contains_key(&node));
            let log = log.or(assigned.or(former).map(|(id, _)| id));
            let proven_end = match log {
                Some(TopicIdPartition::METADATA) if self.voters.contains(&node) => {
                    Some(inner.disks.safe_end(&self.world, node, self.hosts[&node]))
                }
                Some(log) if log == TopicIdPartition::METADATA || is_unclean => Some(Offset::ZERO),
                _ => None,
            };
            if ["meta.properties", ".kafka_cleanshutdown"].contains(&folder) {
                self.shared.mark_unclean(node);
            }
            if let Some(judge) = inner.judge.as_mut().filter(|_| is_needed) {
                named.into_iter().for_each(|log| judge.files_damaged(node, log));
                if originals.iter().any(|(file, _)| file.ends_with("/partition.metadata")) {
                    judge.folder_lost(node, folder);
                }
            }
            inner.edited.nodes.insert(node);
            inner.edited.open.insert(node, Edit { log, originals, proven_end: proven_end.filter(|_| is_needed) });
        });
    }

    /// Whether a file is still as the operator has left it. A broker need not read, and so not notice, each of its files.
    pub(crate) fn is_of_operator(&self, node: NodeId, disk: &sim::DiskSnapshot, path: String) -> bool {
        let now = disk.read(&path);
        self.shared.with(|inner| inner.edited.written.get(&(node, path)).is_some_and(|left| Some(left) == now.as_ref()))
    }

    /// Whether the node has not gone on without a file that it needs.
    pub(crate) fn needs_restoring(&self, node: NodeId) -> bool {
        self.shared.with(|inner| {
            let is_hosted = |log| {
                log == TopicIdPartition::METADATA
                    || inner.view.partitions.get(&log).is_some_and(|one| one.replicas.contains(&node))
            };
            inner
                .edited
                .open
                .get(&node)
                .is_some_and(|edit| !edit.originals.is_empty() && edit.log.is_none_or(is_hosted))
        })
    }

    /// Follows the advice of the node, which must be down.
    pub(crate) fn restore_file(&self, node: NodeId) {
        for (path, bytes) in
            self.shared.with(|inner| inner.edited.open.remove(&node)).into_iter().flat_map(|edit| edit.originals)
        {
            self.world.edit_file(self.hosts[&node], &path, Some(bytes));
        }
    }

    pub(crate) fn check_foreign_files(&self) {
        for (node, path) in self.shared.with(|inner| inner.edited.foreign.clone()) {
            let is_kept = self.world.disk_snapshot(self.hosts[&node]).read(&path).is_some();
            self.shared.judge(|judge| judge.foreign_file_checked(node, &path, is_kept));
        }
    }

    /// The last log directory leaves `log.dirs`, or returns to it.
    pub(crate) fn directories_changed(&self, node: NodeId) {
        self.shared.mark_unclean(node);
        self.shared.with(|inner| {
            inner.judge.iter_mut().for_each(|judge| judge.directory_dropped(node));
            let hidden = inner.view.directories.extract_if(|(other, _), directory| *other == node && *directory > 1);
            for ((_, log), _) in hidden.collect::<Vec<_>>() {
                if let Some(judge) = &mut inner.judge {
                    judge.files_damaged(node, log);
                    judge.folder_lost(node, &inner.view.partition_name(log));
                }
            }
        });
    }
}
