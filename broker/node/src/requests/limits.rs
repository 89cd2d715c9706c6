//! The limits on size, time and memory that several APIs share. They apply before a request reaches its handler.

use super::Context;
use crate::node::Node;
use broker_core::quota::{Kind, WINDOW};
use broker_types::ErrorCode;
use broker_types::lean::LeanSet;
use broker_wire::Request;
use broker_wire::messages::Route;
use broker_wire::messages::transactions::TransactionPartitions;
use std::time::Duration;

/// A JoinGroup offers several protocols, and only one is stored.
const PROTOCOLS: usize = 4;

/// Cuts a request down to what it may ask for, or refuses it.
pub(super) fn apply(cx: &Context<'_>, request: &mut Request) -> Result<(), ErrorCode> {
    if let Request::ShareFetch(body) = request {
        body.max_bytes = fetch_bytes(cx, body.max_bytes, true);
        body.max_wait = body.max_wait.min(max_wait(cx.node, i32::MAX));
    }
    drop_repetitions(request);
    check_stored_size(cx, request)
}

/// How many bytes of records a fetch of any kind may get. After more than the window of its quota, a consumer would have to pause
/// for longer than its locks and timeouts last.
pub(super) fn fetch_bytes(cx: &Context<'_>, wanted: i32, is_consumer: bool) -> i32 {
    let quota = cx.quota(Kind::FetchedBytes).filter(|_| is_consumer);
    let window = quota.map_or(i32::MAX, |quota| (quota.rate * WINDOW.as_secs_f64()) as i32);
    wanted.min(window).min(cx.node.config.settings.fetch_max_bytes.try_into().unwrap_or(i32::MAX))
}

/// How long a request may wait: as long as the client wants, but not longer than an idle connection stays open.
pub(super) fn max_wait(node: &Node, wire_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(wire_ms).unwrap_or(0)).min(node.config.settings.connections_max_idle)
}

/// Refuses what a group could not store, before its coordinator copies it. The error is Kafka's.
fn check_stored_size(cx: &Context<'_>, request: &Request) -> Result<(), ErrorCode> {
    if request.route() != Route::Group {
        return Ok(());
    }
    let stored = match request {
        Request::JoinGroup(_) => cx.usage.bytes / PROTOCOLS,
        Request::OffsetFetch(_) | Request::OffsetDelete(_) | Request::LeaveGroup(_) => 0,
        _ if request.group().is_some() => cx.usage.bytes,
        _ => 0,
    };
    cx.node.check_group_record(stored).map_err(|_| ErrorCode::UnknownServerError)
}

/// Leaves each subject of a description once. A few bytes in a request can cost megabytes in its response.
fn drop_repetitions(request: &mut Request) {
    match request {
        Request::DescribeGroups(body) => keep_first(&mut body.groups, Clone::clone),
        Request::ConsumerGroupDescribe(body) => keep_first(&mut body.groups, Clone::clone),
        Request::ShareGroupDescribe(body) => keep_first(&mut body.groups, Clone::clone),
        Request::StreamsGroupDescribe(body) => keep_first(&mut body.groups, Clone::clone),
        Request::DescribeTransactions(body) => keep_first(&mut body.transactional_ids, Clone::clone),
        Request::DescribeConfigs(body) => {
            keep_first(&mut body.resources, |one| (one.resource_type, one.resource_name.clone()));
        }
        Request::Metadata(body) => {
            body.topics.iter_mut().for_each(|topics| keep_first(topics, |one| (one.topic_id, one.name.clone())));
        }
        Request::ListPartitionReassignments(body) => {
            body.topics.iter_mut().for_each(|topics| keep_first(topics, |one| one.name.clone()));
        }
        Request::DescribeProducers(body) => keep_first_partitions(&mut body.topics),
        Request::DescribeShareGroupOffsets(body) => {
            keep_first(&mut body.groups, |one| one.group.clone());
            body.groups.iter_mut().filter_map(|one| one.topics.as_deref_mut()).for_each(keep_first_partitions);
        }
        Request::OffsetFetch(body) => {
            // A group can appear again with other partitions.
            let (mut whole, mut seen) = (LeanSet::new(), LeanSet::new());
            body.groups.0.retain(|one| one.topics.is_some() || whole.insert(one.group.clone()));
            for one in &mut body.groups.0 {
                for of in one.topics.iter_mut().flatten() {
                    of.partitions.retain(|index| seen.insert((*index, of.topic.clone(), one.group.clone())));
                }
            }
        }
        _ => {}
    }
}

fn keep_first<T, K: Ord>(list: &mut Vec<T>, key: impl Fn(&T) -> K) {
    let mut seen = LeanSet::new();
    list.retain(|one| seen.insert(key(one)));
}

fn keep_first_partitions(topics: &mut [TransactionPartitions]) {
    let mut seen = LeanSet::new();
    for of in topics {
        of.partitions.retain(|index| seen.insert((*index, of.topic.clone())));
    }
}
