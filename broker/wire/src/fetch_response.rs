//! Encodes the Fetch response without copying its records.
//!
//! A broker answers a fetch from its segment files. The codec crate would first copy every record into one buffer.
//! Here, the caller passes only the size of the records, and gets the frame in parts: our bytes, a slot for records,
//! our bytes again. A slot can be a range of a file for sendfile, or a slice of the page cache.
//!
//! The layout is that of Kafka's FetchResponse, versions 4 to 18: flexible from 12 (KIP-482), topic ids from 13
//! (KIP-516), endpoints of current leaders from 16 (KIP-951). The bytes are the same as those of the codec crate.

use crate::messages::WireError;
use crate::messages::codec::{check_version, frame_length};
use crate::messages::convert;
use crate::messages::{ApiKey, StrBytes};
use crate::spliced::{PutKafka, Segment, Spliced, uvarint_size};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, Offset, OffsetAndEpoch, ProducerId, TopicId, TopicName};
use bytes::BufMut;

/// A Fetch response whose records are slots of type `S`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchResponse<S> {
    pub throttle_time_ms: i32,
    /// The error of the whole fetch. Versions before 7 leave it out.
    pub error: ErrorCode,
    /// The fetch session, 0 for none (KIP-227). Must be 0 before version 7.
    pub session_id: i32,
    pub topics: Vec<FetchedTopic<S>>,
    /// The endpoints of the current leaders in the partitions. Versions before 16 leave them out.
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// One topic of a Fetch response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedTopic<S> {
    /// Used up to version 12.
    pub name: TopicName,
    /// Used from version 13.
    pub id: TopicId,
    pub partitions: Vec<FetchedPartition<S>>,
}

/// One partition of a Fetch response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedPartition<S> {
    pub index: i32,
    pub error: ErrorCode,
    /// Exclusive.
    pub high_watermark: Option<Offset>,
    /// Exclusive (KIP-98).
    pub last_stable_offset: Option<Offset>,
    /// The first offset in the log, from version 5.
    pub log_start: Option<Offset>,
    /// The point from which the fetcher's log differs from the leader's (KIP-595). Must be `None` before version 12.
    pub diverging: Option<DivergingEpoch>,
    /// Versions before 12 leave it out.
    pub current_leader: CurrentLeader,
    /// The snapshot to fetch instead (KIP-630). Must be `None` before version 12.
    pub snapshot: Option<OffsetAndEpoch>,
    /// The aborted transactions in the fetched range. `None` at isolation level `read_uncommitted`.
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    /// The replica to fetch from instead (KIP-392). Must be `None` before version 11.
    pub preferred_read_replica: Option<BrokerId>,
    /// `None` is encoded as empty records and not as null, as in Kafka.
    pub records: Option<Records<S>>,
}

impl<S> FetchedPartition<S> {
    /// A partition with an error and no data.
    #[must_use]
    pub fn failed(index: i32, error: ErrorCode) -> Self {
        FetchedPartition {
            index,
            error,
            high_watermark: None,
            last_stable_offset: None,
            log_start: None,
            diverging: None,
            current_leader: CurrentLeader::default(),
            snapshot: None,
            aborted_transactions: None,
            preferred_read_replica: None,
            records: None,
        }
    }
}

/// The largest epoch that both logs share, and its end in the leader's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DivergingEpoch {
    pub epoch: LeaderEpoch,
    /// Exclusive.
    pub end_offset: Offset,
}

/// The partition's leader, according to the broker that responds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CurrentLeader {
    pub id: Option<BrokerId>,
    pub epoch: Option<LeaderEpoch>,
}

/// An aborted transaction (KIP-98).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AbortedTransaction {
    pub producer_id: ProducerId,
    /// The transaction's first offset in the partition.
    pub first_offset: Offset,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeEndpoint {
    pub id: BrokerId,
    pub host: StrBytes,
    pub port: i32,
    pub rack: Option<StrBytes>,
}

/// The records of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Records<S> {
    /// The exact size of the records in bytes.
    pub size: usize,
    /// The caller's reference to the records.
    pub slot: S,
}

/// Encodes `response` as a whole frame, length prefix included. The segments are sent in this order. Empty slots are
/// left out. One allocation holds everything except the records.
///
/// # Errors
/// [`WireError::UnsupportedVersion`]; [`WireError::Unencodable`] for a field that the version lacks, a name above
/// 32,767 bytes, or a frame above 2 GiB.
pub fn encode<S>(
    api_version: i16,
    correlation_id: i32,
    response: FetchResponse<S>,
) -> Result<Vec<Segment<S>>, WireError> {
    check_version(ApiKey::Fetch, api_version)?;
    let flexible = api_version >= 12;
    check_fields(&response, api_version)?;
    let mut frame = Spliced::frame(estimate(&response));
    let out = frame.out();
    out.put_i32(correlation_id);
    if ApiKey::Fetch.response_header_version(api_version) >= 1 {
        out.put_uvarint(0);
    }
    out.put_i32(response.throttle_time_ms);
    if api_version >= 7 {
        out.put_i16(response.error.code());
        out.put_i32(response.session_id);
    }
    out.put_array_len(response.topics.len(), flexible);
    for topic in response.topics {
        let out = frame.out();
        if api_version >= 13 {
            out.put_u128(topic.id.0);
        } else {
            out.put_string(Some(topic.name.as_str()), flexible);
        }
        out.put_array_len(topic.partitions.len(), flexible);
        for partition in topic.partitions {
            put_partition(&mut frame, partition, api_version);
        }
        if flexible {
            frame.out().put_uvarint(0);
        }
    }
    if flexible {
        let endpoints = if api_version >= 16 { &response.node_endpoints[..] } else { &[] };
        put_endpoints(frame.out(), endpoints);
    }
    let prefix = frame_length(ApiKey::Fetch, api_version, frame.frame_size())?;
    Ok(frame.finish(prefix))
}

fn put_partition<S>(frame: &mut Spliced<S>, partition: FetchedPartition<S>, api_version: i16) {
    let flexible = api_version >= 12;
    let out = frame.out();
    out.put_i32(partition.index);
    out.put_i16(partition.error.code());
    out.put_i64(convert::to_offset(partition.high_watermark));
    out.put_i64(convert::to_offset(partition.last_stable_offset));
    if api_version >= 5 {
        out.put_i64(convert::to_offset(partition.log_start));
    }
    match &partition.aborted_transactions {
        None if flexible => out.put_uvarint(0),
        None => out.put_i32(-1),
        Some(aborted) => {
            out.put_array_len(aborted.len(), flexible);
            for transaction in aborted {
                out.put_i64(transaction.producer_id.0);
                out.put_i64(transaction.first_offset.0);
                if flexible {
                    out.put_uvarint(0);
                }
            }
        }
    }
    if api_version >= 11 {
        out.put_i32(partition.preferred_read_replica.map_or(-1, |id| id.0));
    }
    let tags = Tags {
        diverging: partition.diverging,
        current_leader: Some(partition.current_leader).filter(|leader| *leader != CurrentLeader::default()),
        snapshot: partition.snapshot,
    };
    out.put_records_len(Some(partition.records.as_ref().map_or(0, |records| records.size)), flexible);
    if let Some(records) = partition.records {
        frame.records(records.size, records.slot);
    }
    if flexible {
        tags.put(frame.out());
    }
}

/// The tagged fields of a partition. Each is a struct of fixed size with its own empty section of tags.
struct Tags {
    diverging: Option<DivergingEpoch>,
    current_leader: Option<CurrentLeader>,
    snapshot: Option<OffsetAndEpoch>,
}

impl Tags {
    fn put(&self, out: &mut Vec<u8>) {
        let count = [self.diverging.is_some(), self.current_leader.is_some(), self.snapshot.is_some()];
        out.put_uvarint(count.into_iter().map(u32::from).sum());
        if let Some(diverging) = self.diverging {
            out.put_slice(&[0, 13]);
            out.put_i32(diverging.epoch.0);
            out.put_i64(diverging.end_offset.0);
            out.put_uvarint(0);
        }
        if let Some(leader) = self.current_leader {
            out.put_slice(&[1, 9]);
            out.put_i32(leader.id.map_or(-1, |id| id.0));
            out.put_i32(convert::to_leader_epoch(leader.epoch));
            out.put_uvarint(0);
        }
        if let Some(snapshot) = self.snapshot {
            out.put_slice(&[2, 13]);
            out.put_i64(snapshot.offset.0);
            out.put_i32(snapshot.epoch.0);
            out.put_uvarint(0);
        }
    }
}

/// The tagged fields of the response.
fn put_endpoints(out: &mut Vec<u8>, endpoints: &[NodeEndpoint]) {
    if endpoints.is_empty() {
        out.put_uvarint(0);
        return;
    }
    let text_size = |text: &str| uvarint_size(text.len() as u32 + 1) + text.len();
    let size: usize = endpoints
        .iter()
        .map(|endpoint| 4 + text_size(&endpoint.host) + 4 + endpoint.rack.as_deref().map_or(1, text_size) + 1)
        .sum();
    let count = endpoints.len() as u32 + 1;
    out.put_uvarint(1);
    out.put_uvarint(0);
    out.put_uvarint((uvarint_size(count) + size) as u32);
    out.put_uvarint(count);
    for endpoint in endpoints {
        out.put_i32(endpoint.id.0);
        out.put_string(Some(&endpoint.host), true);
        out.put_i32(endpoint.port);
        out.put_string(endpoint.rack.as_deref(), true);
        out.put_uvarint(0);
    }
}

/// Refuses strings that are too long, and fields that must not be left out although the version lacks them.
fn check_fields<S>(response: &FetchResponse<S>, api_version: i16) -> Result<(), WireError> {
    let refuse = |detail: String| Err(WireError::Unencodable { api_key: ApiKey::Fetch, api_version, detail });
    if api_version < 7 && response.session_id != 0 {
        return refuse("session id".to_owned());
    }
    let too_long = |text: &str| text.len() > i16::MAX as usize;
    for endpoint in response.node_endpoints.iter().filter(|_| api_version >= 16) {
        if too_long(&endpoint.host) || endpoint.rack.as_deref().is_some_and(too_long) {
            return refuse(format!("the endpoint of node {}", endpoint.id));
        }
    }
    for topic in &response.topics {
        if api_version < 13 && too_long(topic.name.as_str()) {
            return refuse(format!("a topic name of {} bytes", topic.name.as_str().len()));
        }
        for partition in &topic.partitions {
            // Without them, the response would mean "no new records": the fetcher would never truncate its log or load
            // the snapshot.
            if api_version < 12 && (partition.diverging.is_some() || partition.snapshot.is_some()) {
                return refuse(format!("the diverging epoch or snapshot of {}-{}", topic.name, partition.index));
            }
            if api_version < 11 && partition.preferred_read_replica.is_some() {
                return refuse(format!("the preferred read replica of {}-{}", topic.name, partition.index));
            }
        }
    }
    Ok(())
}

/// An upper limit for the bytes that are not records, so that the buffer is allocated once.
fn estimate<S>(response: &FetchResponse<S>) -> usize {
    let partition = |partition: &FetchedPartition<S>| {
        64 + 15 + 11 + 15 + 17 * partition.aborted_transactions.as_ref().map_or(0, Vec::len)
    };
    let topic = |topic: &FetchedTopic<S>| {
        16 + 8 + topic.name.as_str().len() + topic.partitions.iter().map(partition).sum::<usize>()
    };
    let endpoint =
        |endpoint: &NodeEndpoint| 19 + endpoint.host.len() + endpoint.rack.as_ref().map_or(0, |rack| rack.len());
    48 + response.topics.iter().map(topic).sum::<usize>() + response.node_endpoints.iter().map(endpoint).sum::<usize>()
}

#[cfg(test)]
mod tests;
