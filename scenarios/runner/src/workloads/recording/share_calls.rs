//! Converts the requests and responses of share groups for the judge.

use broker_types::observation::{Acknowledgement, ShareKey};
use broker_types::{Offset, TopicIdPartition};
use broker_wire::messages::share::{AcknowledgementBatch, OfTopic};
use broker_wire::{Request, Response};
use checker::{BatchEnd, Received, Sent, ShareCall, SharedPart};
use std::ops::Range;

pub(crate) fn asked(request: &Request) -> Option<ShareCall> {
    let (member, session_epoch, topics, fetch) = match request {
        Request::ShareFetch(body) => {
            (&body.member, body.session_epoch, &body.topics, Some(body).filter(|body| body.max_records > 0))
        }
        Request::ShareAcknowledge(body) => (&body.member, body.session_epoch, &body.topics, None),
        _ => return None,
    };
    let is_awaited = fetch.is_some_and(|body| body.min_bytes <= 1 && body.forgotten.is_empty() && session_epoch >= 0);
    let partitions = OfTopic::entries(topics).map(|(topic, entry)| {
        let acknowledged = entry.batches.iter().flat_map(results).collect();
        (
            TopicIdPartition { topic, partition: entry.partition },
            SharedPart { acknowledged, is_awaited, ..SharedPart::default() },
        )
    });
    Some(ShareCall {
        group: request.group()?.clone(),
        member: member.clone()?,
        session_epoch,
        max_wait: fetch.map(|body| body.max_wait),
        error: None,
        partitions: partitions.collect(),
    })
}

fn range(first: Offset, last: Offset) -> Option<Range<Offset>> {
    (first <= last).then_some(first..Offset(last.0.checked_add(1)?))
}

fn results(batch: &AcknowledgementBatch) -> impl Iterator<Item = (Range<Offset>, Acknowledgement)> {
    (batch.first.0..=batch.last.0).map(Offset).zip(&batch.kinds).filter_map(|(offset, kind)| {
        range(offset, if batch.kinds.len() == 1 { batch.last } else { offset }).zip(Acknowledgement::from_code(*kind))
    })
}

pub(crate) fn resets(request: &Request) -> impl Iterator<Item = Sent> {
    let groups = match request {
        Request::AlterShareGroupOffsets(body) => std::slice::from_ref(&body.group),
        Request::DeleteShareGroupOffsets(body) => std::slice::from_ref(&body.group),
        Request::DeleteGroups(body) => &body.groups,
        _ => &[],
    };
    groups.iter().cloned().map(Sent::ShareReset)
}

pub(crate) fn answered(
    mut call: ShareCall,
    response: Option<&Response>,
    headers: fn(&[u8]) -> Vec<BatchEnd>,
) -> Received {
    match response {
        Some(Response::ShareFetch(body)) => {
            call.error = Some(body.error);
            call.partitions.values_mut().for_each(|part| part.is_awaited &= body.error.is_none());
            for (topic, result) in OfTopic::entries(&body.topics) {
                let part = call.partitions.entry(TopicIdPartition { topic, partition: result.partition }).or_default();
                part.is_awaited &= result.error.is_none();
                (part.is_confirmed, part.batches) = (result.acknowledge_error.is_none(), headers(&result.records));
                part.acquired =
                    result.acquired.iter().filter_map(|got| Some((range(got.first, got.last)?, got.count))).collect();
            }
        }
        Some(Response::ShareAcknowledge(body)) => {
            call.error = Some(body.error);
            for (topic, result) in OfTopic::entries(&body.topics) {
                call.partitions
                    .entry(TopicIdPartition { topic, partition: result.partition })
                    .or_default()
                    .is_confirmed = result.error.is_none();
            }
        }
        _ => {}
    }
    Received::Share(call)
}

pub(crate) fn lags(response: &Response) -> Vec<Received> {
    let Response::DescribeShareGroupOffsets(body) = response else { return Vec::new() };
    let topics = body.groups.iter().flat_map(|of| of.topics.iter().map(move |topic| (&of.group, topic)));
    let lags = topics.flat_map(|(group, of)| {
        of.partitions.iter().filter_map(|result| {
            let key = ShareKey {
                group: group.clone(),
                partition: TopicIdPartition { topic: of.topic, partition: result.partition },
            };
            Some(Received::ShareLag { key, start: result.start?, lag: result.lag? })
        })
    });
    lags.collect()
}
