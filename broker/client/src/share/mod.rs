//! A member of a share group (KIP-932). It acknowledges each record explicitly, and fetches from one broker at a time.

mod admin;
mod membership;

use crate::connection::Lane;
use crate::{Client, ClientError};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::Acknowledgement;
use broker_types::{ErrorCode, GroupId, MemberId, NodeId, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::share::*;
use broker_wire::record_batch::split_fetched_batches;
use broker_wire::{Request, Response};
use bytes::Bytes;
use membership::Membership;
use std::time::Duration;

/// The settings of a [`ShareConsumer`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareConfig {
    /// `group.id`
    pub group: GroupId,
    /// The subscription.
    pub topic: TopicName,
    /// Up to 36 characters, and new for each process. `None` for a random one.
    pub member: Option<MemberId>,
    /// `max.poll.records`
    pub max_records: i32,
    /// `share.acquire.mode=record_limit`. Otherwise `max_records` is rounded up to the end of a batch.
    pub is_exact: bool,
    /// `fetch.max.wait.ms`
    pub max_wait: Duration,
    /// `fetch.min.bytes`
    pub min_bytes: i32,
    /// `fetch.max.bytes`
    pub max_bytes: i32,
    /// The size of acquired ranges. `None` for `max_records`.
    pub batch_size: Option<i32>,
}

impl ShareConfig {
    /// With the defaults of Kafka's client.
    #[must_use]
    pub fn new(group: &str, topic: &str) -> Self {
        ShareConfig {
            group: group.into(),
            topic: topic.into(),
            member: None,
            max_records: 500,
            is_exact: false,
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 50 << 20,
            batch_size: None,
        }
    }
}

/// A record that this member holds until it acknowledges it, or until its lock ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedRecord {
    /// Where it was read.
    pub partition: TopicIdPartition,
    /// Its place there.
    pub offset: Offset,
    /// 1 for the first delivery.
    pub delivery_count: i16,
    /// `None` for a null key.
    pub key: Option<Bytes>,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
}

/// A share session has its own connection, because it ends with it.
struct Session {
    lane: Lane,
    epoch: i32,
    partitions: LeanSet<TopicIdPartition>,
}

/// See the module's documentation.
pub struct ShareConsumer {
    client: Client,
    config: ShareConfig,
    membership: Membership,
    sessions: LeanMap<NodeId, Session>,
    /// The broker of the last poll.
    broker: NodeId,
    /// Acknowledgements for that broker.
    unsent: LeanMap<TopicIdPartition, LeanMap<Offset, Acknowledgement>>,
}

impl ShareConsumer {
    /// Joins the group in the background.
    #[must_use]
    pub fn new(client: &Client, config: ShareConfig) -> Self {
        client.core.want(&config.topic);
        let membership = Membership::join(client, &config);
        ShareConsumer {
            client: client.clone(),
            config,
            membership,
            sessions: LeanMap::new(),
            broker: NodeId(-1),
            unsent: LeanMap::new(),
        }
    }

    /// Sends the acknowledgements so far without reporting their results, and fetches from the next broker.
    ///
    /// # Errors
    /// The group has refused this member for good.
    pub async fn poll(&mut self) -> Result<Vec<SharedRecord>, ClientError> {
        let mut leaders = self.leaders(&self.membership.assignment()?);
        let next = leaders.keys().find(|node| **node > self.broker).or(leaders.keys().next()).copied();
        if next != Some(self.broker) || self.renews() {
            let _ = self.commit().await;
        }
        self.broker = next.unwrap_or(self.broker);
        let response = match leaders.remove(&self.broker) {
            Some(partitions) => self.fetch(partitions, self.config.max_records).await,
            None => None,
        };
        let (mut records, mut has_failed) = (Vec::new(), response.is_none());
        for (topic, result) in response.iter().flat_map(|response| OfTopic::entries(&response.topics)) {
            has_failed |= !result.error.is_none();
            records.extend(
                self.unpack(TopicIdPartition { topic, partition: result.partition }, result).unwrap_or_default(),
            );
        }
        if has_failed && next.is_some() {
            self.client.refresh_metadata();
        }
        if has_failed && records.is_empty() {
            self.client.core.env.sleep(self.client.core.config.retry_backoff).await;
        }
        Ok(records)
    }

    /// Notes the result for a record of the last poll. The next poll or commit sends it.
    pub fn acknowledge(&mut self, record: &SharedRecord, kind: Acknowledgement) {
        self.unsent.entry(record.partition).or_default().insert(record.offset, kind);
    }

    /// Sends the acknowledgements so far, once.
    ///
    /// # Errors
    /// The first error of any partition. Its records may be delivered again.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        if self.unsent.is_empty() { Ok(()) } else { self.send_acknowledgements(false).await }
    }

    /// Moves the session of the last poll to a new connection, and then closes the old one. The member keeps its records.
    pub async fn reconnect(&mut self) {
        let (Some(former), unsent) = (self.sessions.remove(&self.broker), std::mem::take(&mut self.unsent)) else {
            return;
        };
        self.fetch(former.partitions.clone(), 0).await;
        self.unsent = unsent;
    }

    /// Sends the last acknowledgements, releases all other records, and leaves the group.
    pub async fn close(mut self) {
        let _ = self.send_acknowledgements(true).await;
        self.sessions.clear();
        self.membership.leave().await;
    }

    fn leaders(&self, assigned: &[TopicIdPartition]) -> LeanMap<NodeId, LeanSet<TopicIdPartition>> {
        let (topic, mut leaders) = (self.client.cached_topic(&self.config.topic), LeanMap::<_, LeanSet<_>>::new());
        for id in assigned {
            match topic
                .as_ref()
                .filter(|topic| topic.id == Some(id.topic))
                .and_then(|topic| topic.partitions.get(&id.partition)?.leader)
            {
                Some(leader) => _ = leaders.entry(leader).or_default().insert(*id),
                None => self.client.refresh_metadata(),
            }
        }
        leaders
    }

    fn renews(&self) -> bool {
        self.unsent.values().flat_map(LeanMap::values).any(|kind| *kind == Acknowledgement::Renew)
    }

    fn take_unsent(&mut self) -> Vec<OfTopic<AcknowledgedPartition>> {
        OfTopic::list(std::mem::take(&mut self.unsent).into_iter().map(|(id, results)| {
            let results = Vec::from_iter(results);
            let batches = results.chunk_by(|a, b| a.0 + 1 == b.0).map(|adjacent| {
                let kinds =
                    if adjacent.iter().all(|(_, kind)| *kind == adjacent[0].1) { &adjacent[..1] } else { adjacent };
                AcknowledgementBatch {
                    first: adjacent[0].0,
                    last: adjacent[adjacent.len() - 1].0,
                    kinds: kinds.iter().map(|(_, kind)| *kind as i8).collect(),
                }
            });
            (id.topic, AcknowledgedPartition { partition: id.partition, batches: batches.collect() })
        }))
    }

    async fn fetch(&mut self, partitions: LeanSet<TopicIdPartition>, max_records: i32) -> Option<ShareFetchResponse> {
        let core = &self.client.core;
        let session = self.sessions.entry(self.broker).or_insert_with(|| {
            self.unsent.clear();
            Session { lane: core.new_lane(core.config.request_timeout), epoch: 0, partitions: LeanSet::new() }
        });
        let forgotten = OfTopic::list(session.partitions.difference(&partitions).map(|id| (id.topic, id.partition)));
        partitions.iter().for_each(|id| _ = self.unsent.entry(*id).or_default());
        session.partitions = partitions;
        let body = ShareFetchRequest {
            group: Some(self.config.group.clone()),
            member: Some(self.membership.id.clone()),
            session_epoch: session.epoch,
            max_wait: self.config.max_wait,
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            max_records,
            batch_size: self.config.batch_size.unwrap_or(self.config.max_records),
            acquire_mode: self.config.is_exact.into(),
            renews: false,
            topics: self.take_unsent(),
            forgotten,
        };
        let Ok(Response::ShareFetch(response)) = self.call(Request::ShareFetch(body)).await else { return None };
        Some(response)
    }

    async fn send_acknowledgements(&mut self, closes: bool) -> Result<(), ClientError> {
        let session_epoch = self.sessions.get(&self.broker).filter(|_| !closes).map_or(-1, |session| session.epoch);
        let (group, member) = (Some(self.config.group.clone()), Some(self.membership.id.clone()));
        let body =
            ShareAcknowledgeRequest { group, member, session_epoch, renews: self.renews(), topics: self.take_unsent() };
        let error = match self.call(Request::ShareAcknowledge(body)).await {
            Ok(Response::ShareAcknowledge(body)) => {
                OfTopic::entries(&body.topics).map(|(_, result)| result.error).find(|error| !error.is_none())
            }
            other => other.err(),
        };
        error.map_or(Ok(()), |code| Err(ClientError::indeterminate(code, "ShareAcknowledge")))
    }

    /// Sends a request of a session. After an error, the session and its connection end.
    async fn call(&mut self, request: Request) -> Result<Response, ErrorCode> {
        let (core, mut session) =
            (&self.client.core, self.sessions.remove(&self.broker).ok_or(ErrorCode::ShareSessionNotFound)?);
        let address = self.client.nodes().remove(&self.broker).ok_or(ErrorCode::BrokerNotAvailable)?;
        let deadline = core.env.mono() + core.config.request_timeout;
        match session
            .lane
            .call(self.broker, &address, request.api_key(), deadline, |_| request)
            .await
            .map_err(|error| error.code())?
        {
            Response::ShareFetch(ShareFetchResponse { error, .. })
            | Response::ShareAcknowledge(ShareAcknowledgeResponse { error, .. })
                if !error.is_none() =>
            {
                Err(error)
            }
            response => {
                session.epoch = session.epoch.checked_add(1).unwrap_or(1);
                self.sessions.insert(self.broker, session);
                Ok(response)
            }
        }
    }

    /// Returns the acquired records, and notes the other acquired offsets as gaps. `None` for damaged batches, whose locks then end.
    fn unpack(&mut self, partition: TopicIdPartition, result: &SharedPartition) -> Option<Vec<SharedRecord>> {
        let offsets = result
            .acquired
            .iter()
            .flat_map(|range| (range.first.0..=range.last.0).map(|offset| (Offset(offset), range.count)));
        let (mut counts, mut records): (LeanMap<_, _>, _) = (offsets.collect(), Vec::new());
        for batch in
            split_fetched_batches(result.records.clone()).ok()?.iter().filter(|batch| !batch.header().is_control())
        {
            for record in batch.records(self.client.core.config.max_response_bytes).ok()? {
                let record = record.ok()?;
                let (offset, key, value) = (record.offset, record.key, record.value);
                records.extend(counts.remove(&offset).map(|delivery_count| SharedRecord {
                    partition,
                    offset,
                    delivery_count,
                    key,
                    value,
                }));
            }
        }
        for offset in counts.into_keys() {
            self.unsent.entry(partition).or_default().insert(offset, Acknowledgement::Gap);
        }
        Some(records)
    }
}
