//! Answers fetches, or lets them wait. Partitions without news rest in their session; see [`broker_core::fetch_sessions`].

use super::Replicas;
use super::remote_reads::RemotePass;
use super::waiting::{Found, WaitingFetch};
use crate::mailbox::replicas::{Fetch, FetchAnswer, FetchPartition};
use crate::storage;
use broker_core::fetch_sessions::{PartitionState, Woken};
use broker_core::partition::{ConsumerFetch, FollowerFetch, Input, Read, ReadLimit};
use broker_core::purgatory::Watch;
use broker_core::throttle::Traffic;
use broker_types::{BrokerId, ErrorCode, Mark, MonoTime, Observation, Offset, TopicIdPartition};
use tokio::sync::oneshot;

/// A waiting fetch watches at most this many of the logs that are being opened. Each one makes it read all its partitions again.
const MAX_WATCHED_OPENING: usize = 16;

impl Replicas {
    pub(super) fn begin_fetch(&mut self, fetch: Fetch, reply: oneshot::Sender<Vec<FetchAnswer>>) {
        let mut waiting = self.waiting.new_fetch(fetch, reply);
        if let Some(session) = waiting.fetch.session {
            let mut sessions = self.node.fetch_sessions.lock().expect("never held across a panic");
            waiting.fetch.partitions.append(&mut sessions.begin_reading(session, waiting.id));
            let woken = sessions.take_woken();
            drop(sessions);
            self.resume(&woken);
        }
        self.fetch(waiting);
    }

    /// Ends the rest of the partitions whose replicas have changed.
    pub(super) fn wake_changed_partitions(&mut self) {
        let changed = self.partitions.take_to_wake();
        if changed.is_empty() {
            return;
        }
        let mut sessions = self.node.fetch_sessions.lock().expect("never held across a panic");
        for partition in changed {
            sessions.wake(&(None, partition));
        }
        let woken = sessions.take_woken();
        drop(sessions);
        self.resume(&woken);
    }

    /// Reports to replicas the fetches that left them out, and adds their partitions to the fetches that still wait.
    fn resume(&mut self, woken: &[Woken<FetchPartition>]) {
        for &Woken { wanted, follower, last_fetch, reading } in woken {
            if let Some(replica) = follower {
                self.drive(wanted.partition, Input::FollowerWasIdle { replica, at: last_fetch });
            }
            if let Some(id) = reading {
                self.waiting.add_partition(id, wanted);
            }
        }
    }

    /// Lets the partitions rest for which the next fetch of the session would find nothing and change nothing.
    fn rest_idle_partitions(&mut self, waiting: &WaitingFetch, answers: &[FetchAnswer]) {
        let Some(session) = waiting.fetch.session else { return };
        for (wanted, answer) in waiting.fetch.partitions.iter().zip(answers) {
            let Ok(Read::Records { from, ends, log_start, .. }) = answer.read else { continue };
            let is_idle = |fetch| self.partitions.is_idle_fetch(wanted.partition, &fetch);
            if from == ends.log_end && follower_fetch(waiting, wanted, from).is_none_or(is_idle) {
                let state = PartitionState {
                    high_watermark: Some(ends.high_watermark),
                    last_stable_offset: Some(ends.last_stable_offset),
                    log_start: Some(log_start),
                };
                let mut sessions = self.node.fetch_sessions.lock().expect("never held across a panic");
                if sessions.rest(session, (None, wanted.partition), state) {
                    self.partitions.rest(wanted.partition);
                }
            }
        }
    }

    pub(super) fn answer_released_fetches(&mut self) {
        // Answering one may release others.
        loop {
            self.wake_changed_partitions();
            let released = self.waiting.take_ready();
            if released.is_empty() {
                return;
            }
            for id in released {
                if let Some(fetch) = self.waiting.take_fetch(id) {
                    self.fetch(fetch);
                }
            }
        }
    }

    /// Reads what a fetch asks for. Answers it, or lets it wait if there is too little.
    fn fetch(&mut self, mut waiting: Box<WaitingFetch>) {
        let now = self.node.env.mono();
        let fetch = &waiting.fetch;
        let mut answers = Vec::with_capacity(fetch.partitions.len());
        let mut bytes = 0_usize;
        let (mut answer_now, mut store) = (false, RemotePass::default());
        for (index, wanted) in fetch.partitions.iter().enumerate() {
            let is_current = |found: &Found| Some(found.last_move) == self.partitions.last_move(wanted.partition);
            let known = waiting.found.get(index).copied().flatten().filter(is_current);
            let mut read = match known {
                Some(found) => Ok(found.read),
                None => self.read(&waiting, wanted),
            };
            let mut data = storage::Read::Ready(Vec::new());
            let (mut aborted, mut remote) = (None, None);
            let left = fetch.max_bytes.saturating_sub(bytes);
            let has_records = matches!(read, Ok(Read::Records { from, up_to, .. }) if from < up_to);
            let follower = fetch.replica.filter(|_| has_records);
            let traffic = follower.and_then(|(follower, _)| self.leader_traffic(wanted.partition, follower));
            match read {
                // It is read again when the fetch has waited long enough.
                Ok(_) if traffic == Some(Traffic::CatchingUp) && self.is_over_leader_rate(now) => {
                    self.node.observe(Observation::Mark(Mark::ReplicationThrottled));
                }
                Ok(Read::Records { from, up_to, .. })
                    if from < up_to && fetch.replica.is_none() && self.is_remote(wanted.partition, from) =>
                {
                    match self.read_remotely(fetch, wanted, from..up_to, bytes, &mut store) {
                        None => {}
                        Some(Ok(records)) => {
                            bytes += records.bytes.len();
                            (remote, answer_now) = (Some(Box::new(records)), true);
                        }
                        Some(Err(error)) => (read, answer_now) = (Err(error), true),
                    }
                }
                Ok(Read::Records { from, up_to, .. }) if from < up_to && (left > 0 || bytes == 0) => {
                    let max_bytes = wanted.max_bytes.min(left);
                    match self.partitions.read(wanted.partition, from, max_bytes, up_to, bytes == 0) {
                        Ok(found) => {
                            // If the size is unknown until the disk is read, the data is old, and therefore plentiful.
                            bytes += found.size().unwrap_or(fetch.min_bytes.max(1));
                            data = found;
                            if fetch.read_committed {
                                aborted = self.partitions.aborted_from(wanted.partition, from);
                            }
                        }
                        Err(error) => read = Err(error),
                    }
                }
                Ok(Read::Records { .. }) => {}
                // Its log will be open soon. Followers of a new topic would otherwise pause after the error.
                Err(_) if self.partitions.is_away(wanted.partition) => {}
                Ok(Read::Diverging { .. } | Read::Nearby { .. }) | Err(_) => answer_now = true,
            }
            answers.push(FetchAnswer { partition: wanted.partition, read, data, aborted, remote, traffic });
        }

        if store.is_incomplete && !waiting.has_waited {
            // As in Kafka, this limit replaces that of the request.
            waiting.fetch.deadline = now + self.store_wait();
            waiting.fetch.min_bytes = waiting.fetch.min_bytes.max(1);
        }
        let fetch = &waiting.fetch;
        // Without the wait for its reads, a consumer would get only the partitions that are on the disk.
        let is_ready = (answer_now || bytes >= fetch.min_bytes) && store.awaited_bytes == 0;
        if is_ready || now >= fetch.deadline || !self.waiting.has_room(fetch.partitions.len()) {
            self.remote_reads.delivered(&store);
            self.rest_idle_partitions(&waiting, &answers);
            let _ = waiting.reply.send(answers);
            return;
        }
        let limit = match (fetch.replica, fetch.read_committed) {
            (Some(_), _) => ReadLimit::LogEnd,
            (None, true) => ReadLimit::LastStableOffset,
            (None, false) => ReadLimit::HighWatermark,
        };
        // Logs open in order, so those of the last partitions are ready last.
        let mut opening = (0..answers.len()).rev().filter(|index| answers[*index].read.is_err());
        let unwatched = opening.nth(MAX_WATCHED_OPENING);
        let watched =
            answers.iter().enumerate().filter(|(index, answer)| answer.read.is_ok() || Some(*index) > unwatched);
        let watches = watched.map(|(_, answer)| {
            let beyond = match &answer.read {
                Ok(Read::Records { ends, .. } | Read::Diverging { ends, .. } | Read::Nearby { ends, .. }) => {
                    ends.at(limit)
                }
                // Until the log is open.
                Err(_) => Offset(i64::MAX),
            };
            Watch { partition: answer.partition, limit, beyond }
        });
        let found = answers.iter().map(|answer| match answer.read {
            Ok(read @ Read::Records { from, up_to, .. }) if from == up_to => {
                self.partitions.last_move(answer.partition).map(|last_move| Found { read, last_move })
            }
            _ => None,
        });
        waiting.found = found.collect();
        waiting.has_waited = true;
        self.waiting.park(waiting, watches);
    }

    fn is_remote(&self, partition: TopicIdPartition, offset: Offset) -> bool {
        self.partitions.get(partition).is_some_and(|hosted| offset < hosted.replica.log().local_start())
    }

    fn leader_traffic(&self, partition: TopicIdPartition, follower: BrokerId) -> Option<Traffic> {
        self.node.leader_throttle.lock().expect("never held across a panic").traffic(&self.image, partition, follower)
    }

    fn is_over_leader_rate(&self, now: MonoTime) -> bool {
        self.node.leader_throttle.lock().expect("never held across a panic").held_until(now).is_some()
    }

    /// Asks a replica what one partition of a fetch may read.
    fn read(&mut self, waiting: &WaitingFetch, wanted: &FetchPartition) -> Result<Read, ErrorCode> {
        let partition = wanted.partition;
        if !self.partitions.contains(partition) {
            return Err(self.partitions.absent(partition));
        }
        let offset = wanted.offset.ok_or(ErrorCode::OffsetOutOfRange)?;
        let (current_leader_epoch, last_fetched_epoch) = (wanted.current_leader_epoch, wanted.last_fetched_epoch);
        let input = match follower_fetch(waiting, wanted, offset) {
            Some(fetch) => Input::FollowerFetch(fetch),
            None => Input::ConsumerFetch(ConsumerFetch {
                offset,
                read_committed: waiting.fetch.read_committed,
                current_leader_epoch,
                last_fetched_epoch,
                from_follower: waiting.fetch.from_follower,
                nearby: waiting.fetch.rack.as_deref().map(|rack| self.replicas_in(rack, partition)).unwrap_or_default(),
            }),
        };
        let Some(super::Answer::Read(read)) = self.drive(partition, input) else {
            unreachable!("a fetch is answered in its step")
        };
        read
    }

    /// The replicas of a partition on unfenced brokers of this rack.
    fn replicas_in(&self, rack: &str, partition: TopicIdPartition) -> Box<[BrokerId]> {
        let image = &self.image;
        let is_near = |id: &BrokerId| {
            image.broker(*id).is_some_and(|broker| !broker.fenced && broker.rack.as_deref() == Some(rack))
        };
        let replicas = image.partition(partition).into_iter().flat_map(|partition| partition.replicas.iter().copied());
        replicas.filter(is_near).collect()
    }
}

/// One partition of a fetch, for its leader; `None` if a consumer fetches.
fn follower_fetch(waiting: &WaitingFetch, wanted: &FetchPartition, offset: Offset) -> Option<FollowerFetch> {
    waiting.fetch.replica.map(|(replica, broker_epoch)| FollowerFetch {
        replica,
        broker_epoch,
        offset,
        last_fetched_epoch: wanted.last_fetched_epoch,
        current_leader_epoch: wanted.current_leader_epoch,
        log_start: wanted.log_start.unwrap_or(Offset::ZERO),
        waited: waiting.has_waited,
    })
}
