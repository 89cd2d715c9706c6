//! Derives the facts of the lineage from what any Kafka shows: its files, the messages that it sends, and the reports of its probes.
//!
//! Disks and the network only put notes into an [`Inbox`]. A task reads them in the same simulated moment, and passes on the facts as
//! if the nodes had reported them.
//!
//! Without probes, each fact rests on this evidence:
//!
//! - Log changes come from the segment files. A share fetch can reveal a compaction earlier.
//! - A node leads once the metadata log has elected it, and its epoch file, a batch or a response shows that epoch.
//! - A node follows once it sends fetch requests, and it proposes an ISR with `AlterPartition`.
//! - High watermarks come from the responses to fetches, share fetches and `acks=all` writes.
//! - A broker has applied a metadata change once it describes a quota that was set after the change.
//! - Topics, ISRs, brokers and settings come from the committed records of the metadata log.
//! - The state of the quorum comes from its messages and its leader's files.
//! - Groups, offsets and transactions come from the committed records of the coordinators' logs.
//! - The reasons of waits and removals come from Kafka's log and from the sources that `reasons` lists.
//!
//! `--derive-facts` checks our own broker in this way, so that tests can compare derived and reported facts.

pub mod bug_symptoms;
mod coordinators;
mod inferred_facts;
mod messages;
mod metadata;
mod probe_reports;
mod reasons;
mod replicas;
pub(super) mod state;
mod supported;
#[cfg(test)]
mod tests;
mod unobservable;

pub use bug_symptoms::Signs;
pub(crate) use messages::is_read;
pub(crate) use probe_reports::{ProbedNode, folder_of_report};
pub use reasons::LogReader;
pub use supported::{is_judged, refusals, unseen_event};
pub(crate) use unobservable::{UNSEEN_RULES, is_seen};

use super::grants::Grants;
use super::{Cluster, Shared, WorldObserver};
use crate::observers::frames::Message;
use crate::observers::probes::Probe;
use broker_core::metadata::MetadataImage;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, Observation, Observer, Offset, TopicIdPartition};
use broker_wire::ApiKey;
use reasons::Reasons;
use replicas::Replica;
use replicas::log_files::Log;
use sim::{ConnectionId, DiskSnapshot, HostId, Incarnation, SimTime, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

enum Note {
    /// A file or a folder may have changed.
    Path(NodeId, String),
    Message(Message),
    /// When the JoinGroup requests of the last write arrive. `None` if they are lost, or wait behind a cut link.
    Arrival(Option<SimTime>),
    /// A report, with the segment files of its log in each log directory at that moment, if it needs them.
    Probe(NodeId, String, Vec<DiskSnapshot>),
    Closed(ConnectionId),
}

/// The notes that have not been read, and their reader.
#[derive(Clone, Default)]
pub(crate) struct Inbox {
    notes: Arc<Mutex<(Vec<Note>, Option<Waker>)>>,
    pub(crate) reasons: Reasons,
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, (Vec<Note>, Option<Waker>)> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn post(&self, note: Note) {
        let (notes, reader) = &mut *self.lock();
        notes.push(note);
        reader.take().into_iter().for_each(Waker::wake);
    }

    pub(crate) fn message_sent(&self, message: Message) {
        self.post(Note::Message(message));
    }

    /// Reports when the write with the last messages arrives.
    pub(crate) fn write_arrives(&self, arrival: Option<SimTime>) {
        let (notes, _) = &mut *self.lock();
        let mut last_messages = notes.iter().rev().map_while(|note| match note {
            Note::Message(message) => Some(message),
            _ => None,
        });
        if last_messages.any(|message| message.call.api == ApiKey::JoinGroup && message.response.is_none()) {
            notes.push(Note::Arrival(arrival));
        }
    }

    pub(crate) fn connection_closed(&self, connection: ConnectionId) {
        self.post(Note::Closed(connection));
    }

    pub(crate) fn probe_reported(&self, node: NodeId, line: String, segments: Vec<DiskSnapshot>) {
        self.post(Note::Probe(node, line, segments));
    }

    async fn take(&self) -> Vec<Note> {
        std::future::poll_fn(|cx| {
            let (notes, reader) = &mut *self.lock();
            *reader = Some(cx.waker().clone());
            if notes.is_empty() { Poll::Pending } else { Poll::Ready(std::mem::take(notes)) }
        })
        .await
    }
}

/// One process of a node.
struct Process {
    incarnation: Incarnation,
    /// The logs that it has not used yet, by the name of their folder, with the size of their files at its start.
    unopened: LeanMap<String, (Log, u64)>,
    /// The newest quorum epoch in its messages.
    quorum_epoch: Option<LeaderEpoch>,
    /// The highest end from which it has truncated its metadata log.
    truncated_metadata: Option<broker_types::Offset>,
    /// When it wrote its own removal, if that is the last change of the voters in its log.
    removed_itself: Option<SimTime>,
    /// Before that, Apache Kafka takes the roles of its former process, but accepts no connection.
    is_registered: bool,
    /// By the name of their folder.
    probed: LeanMap<String, probe_reports::ProbedLog>,
    failed_directories: LeanSet<u32>,
    /// The log directory in which it last wrote to each folder. A failed directory can still have an older copy.
    written_in: LeanMap<String, u32>,
    /// The end of its applied metadata when each cleaner thread last began to select a log.
    cleaner_rounds: LeanMap<String, Offset>,
    senders: coordinators::commits::Senders,
}

/// One leader epoch of a partition, as the metadata log has committed it.
struct Election {
    /// The first offset of the batch that began the epoch.
    metadata_offset: Offset,
    /// The last ISR of the epoch.
    isr: Box<[NodeId]>,
}

struct Deriver {
    world: World,
    shared: Arc<Shared>,
    hosts: BTreeMap<NodeId, HostId>,
    voters: Arc<[(NodeId, HostId)]>,
    log_dirs: u32,
    processes: LeanMap<NodeId, Process>,
    /// By the name of their folder.
    replicas: LeanMap<(NodeId, String), Replica>,
    /// The logs of deleted topics, by the name of their folder.
    deleted: LeanMap<(NodeId, String), Vec<replicas::deleted_topics::DeletedLog>>,
    /// The committed metadata, and where it ends in the log.
    image: MetadataImage,
    replayed: Offset,
    snapshots: metadata::snapshots::Snapshots,
    /// The names of deleted topics that had their own retention.
    had_retention: LeanSet<broker_types::TopicName>,
    /// Where the metadata log last raised the `min.insync.replicas` of each topic.
    raised_minimums: LeanMap<broker_types::TopicId, Offset>,
    quorum_leaders: LeanSet<(LeaderEpoch, NodeId)>,
    /// The highest high watermark that each partition has shown.
    committed: BTreeMap<TopicIdPartition, Offset>,
    elections: LeanMap<(TopicIdPartition, LeaderEpoch), Election>,
    /// The registered leader of each epoch, until it has begun to lead.
    elected: LeanMap<(TopicIdPartition, LeaderEpoch), NodeId>,
    /// The high watermarks in the last response to a follower. Its next request shows that it has taken them over.
    sent_watermarks: LeanMap<ConnectionId, Vec<(TopicIdPartition, Offset)>>,
    coordinators: coordinators::Coordinators,
    reasons: Reasons,
    /// The JoinGroup requests of the last write, until their arrival is known.
    sent_joins: Vec<Message>,
}

/// Returns the task that derives the facts. Call it before a node runs.
pub(crate) fn watch(
    cluster: &Cluster,
    inbox: Inbox,
    file: &scenarios_file::Cluster,
) -> impl Future<Output = ()> + Send + use<> {
    for (&node, &host) in &cluster.hosts {
        let inbox = inbox.clone();
        cluster.world.on_disk_change(host, move |path| inbox.post(Note::Path(node, path.to_string_lossy().into())));
    }
    let mut deriver = Deriver::new(cluster, file.log_dirs);
    let grants = Grants::of(cluster);
    async move {
        loop {
            for note in inbox.take().await {
                deriver.read_note(note, &grants);
            }
        }
    }
}

impl Deriver {
    fn new(cluster: &Cluster, log_dirs: u32) -> Self {
        cluster.shared.judge(checker::WhiteBox::facts_are_derived);
        Deriver {
            world: cluster.world.clone(),
            shared: cluster.shared.clone(),
            hosts: cluster.hosts.clone(),
            voters: cluster.voters.iter().map(|node| (*node, cluster.hosts[node])).collect(),
            log_dirs,
            processes: LeanMap::new(),
            replicas: LeanMap::new(),
            deleted: LeanMap::new(),
            image: MetadataImage::new(),
            replayed: Offset::ZERO,
            snapshots: metadata::snapshots::Snapshots::default(),
            had_retention: LeanSet::new(),
            raised_minimums: LeanMap::new(),
            quorum_leaders: LeanSet::new(),
            committed: BTreeMap::new(),
            elections: LeanMap::new(),
            elected: LeanMap::new(),
            sent_watermarks: LeanMap::new(),
            coordinators: coordinators::Coordinators::default(),
            reasons: cluster.inbox.as_ref().map(|inbox| inbox.reasons.clone()).unwrap_or_default(),
            sent_joins: Vec::new(),
        }
    }

    fn read_note(&mut self, note: Note, grants: &Grants) {
        match note {
            Note::Path(node, path) => _ = self.path_changed(node, &path),
            Note::Message(message) => {
                self.message_sent(&message);
                grants.check(&message);
                if message.call.api == ApiKey::JoinGroup {
                    self.join_sent(message);
                }
            }
            Note::Arrival(arrival) => self.joins_arrive(arrival),
            Note::Probe(node, line, segments) => self.probe_reported(node, &line, &segments),
            Note::Closed(connection) => {
                self.sent_watermarks.remove(&connection);
                self.reasons.connection_closed(self.world.now(), connection);
            }
        }
        self.receive_joins();
    }

    fn has(&self, probe: Probe) -> bool {
        self.shared.behavior().has(probe)
    }

    fn node_on(&self, host: HostId) -> Option<NodeId> {
        self.hosts.iter().find(|(_, other)| **other == host).map(|(node, _)| *node)
    }

    /// `None` if the node is down. A new process has not opened any log.
    fn process(&mut self, node: NodeId) -> Option<&mut Process> {
        let host = *self.hosts.get(&node)?;
        let incarnation = self.world.incarnation(host).filter(|_| self.world.is_up(host))?;
        if self.processes.get(&node).is_none_or(|known| known.incarnation != incarnation) {
            let (disk, mut unopened) = (self.world.disk_snapshot(host), LeanMap::<_, (Log, u64)>::new());
            for (path, bytes) in disk.files().filter(|(path, _)| path.strip_suffix(".log").is_some()) {
                let folder = path.rsplit_once('/').unwrap_or_default().0;
                let (log, size) = unopened.entry(folder.rsplit('/').next().unwrap_or_default().to_owned()).or_default();
                if log.segments.is_empty() {
                    let _ = log.update(&disk, &format!("{folder}/"));
                }
                *size += bytes;
            }
            self.coordinators.restarted(node);
            self.processes.insert(
                node,
                Process {
                    incarnation,
                    unopened,
                    quorum_epoch: None,
                    truncated_metadata: None,
                    removed_itself: None,
                    is_registered: false,
                    probed: LeanMap::new(),
                    failed_directories: LeanSet::new(),
                    written_in: LeanMap::new(),
                    cleaner_rounds: LeanMap::new(),
                    senders: coordinators::commits::Senders::new(),
                },
            );
            self.replicas.iter_mut().filter(|((of, _), _)| *of == node).for_each(|(_, replica)| replica.close());
        }
        self.processes.get_mut(&node)
    }

    fn observer(&self, node: NodeId) -> WorldObserver {
        WorldObserver {
            world: self.world.clone(),
            shared: self.shared.clone(),
            node,
            host: self.hosts[&node],
            incarnation: self.processes.get(&node).map_or(Incarnation(1), |process| process.incarnation),
            voters: self.voters.clone(),
            is_derived: true,
        }
    }

    /// Records the first time at which a replica shows this sign of a known bug.
    fn note_sign(&self, sign: &'static str, node: NodeId, partition: TopicIdPartition) {
        self.note_sign_in(sign, node, self.key(node, partition).1);
    }

    /// The same for the name of a partition or a group.
    fn note_sign_in(&self, sign: &'static str, node: NodeId, name: String) {
        let at = self.world.now().since(crate::history::START);
        self.shared.derived(|derived| _ = derived.signs.entry((sign, node, name)).or_insert(at));
    }

    /// Counts a case of a check that the files and reports do not decide.
    fn skip_case(&self, check: &str) {
        self.shared.judge(|judge| judge.case_skipped(check));
    }

    fn report(&self, node: NodeId, fact: impl Into<Observation>) {
        self.observer(node).observe(fact.into());
    }
}
