//! Responses to requests, or parts of them, that are refused before they reach their handler.

use crate::protocol::controller_api;
use broker_types::ErrorCode;
use broker_wire::{Request, Response};

/// Takes the items that fail a check out of one list of a request. Returns a response for each.
pub(super) fn split<B: Clone, T>(
    body: &mut B,
    request: fn(B) -> Request,
    list: fn(&mut B) -> &mut Vec<T>,
    mut check: impl FnMut(&T) -> Result<(), ErrorCode>,
) -> Vec<Response> {
    let (mut kept, mut responses) = (Vec::new(), Vec::new());
    for item in std::mem::take(list(body)) {
        let Err(error) = check(&item) else {
            kept.push(item);
            continue;
        };
        let mut one = body.clone();
        list(&mut one).push(item);
        responses.push(refused(&request(one), error));
    }
    *list(body) = kept;
    responses
}

/// Whether it would change topics or settings, but has none.
pub(super) fn changes_nothing(request: &Request) -> bool {
    match request {
        Request::CreateTopics(body) => body.topics.is_empty(),
        Request::CreatePartitions(body) => body.topics.is_empty(),
        Request::DeleteTopics(body) => body.topics.is_empty() && body.topic_names.is_empty(),
        Request::AlterConfigs(body) => body.resources.is_empty(),
        Request::IncrementalAlterConfigs(body) => body.resources.is_empty(),
        _ => false,
    }
}

/// Adds one of the responses of [`split`] to that of the rest.
pub(super) fn merge(response: &mut Response, part: Response) {
    macro_rules! lists {
        ($($api:ident: $($field:tt).+,)*) => {
            match (response, part) {
                $((Response::$api(body), Response::$api(part)) => body.$($field).+.extend(part.$($field).+),)*
                (response, part) => tracing::error!(api = %response.api_key(), part = %part.api_key(), "cannot merge responses"),
            }
        };
    }
    lists! {
        ListOffsets: topics, OffsetForLeaderEpoch: topics, DeleteRecords: topics, DescribeProducers: topics,
        CreateTopics: topics, CreatePartitions: results, DeleteTopics: responses, DescribeConfigs: results,
        AlterConfigs: responses, IncrementalAlterConfigs: responses, OffsetCommit: topics, TxnOffsetCommit: topics,
        OffsetDelete: topics, OffsetFetch: groups.0, DescribeGroups: groups, ConsumerGroupDescribe: groups,
        DeleteGroups: results, DescribeTransactions: transactions, ShareGroupDescribe: groups,
        StreamsGroupDescribe: groups, DescribeShareGroupOffsets: groups, AlterShareGroupOffsets: topics,
        DeleteShareGroupOffsets: topics, InitializeShareGroupState: topics, ReadShareGroupState: topics,
        WriteShareGroupState: topics, DeleteShareGroupState: topics, ReadShareGroupStateSummary: topics,
    }
}

/// A response that has nothing but `error`, in each place where the API has one.
pub(super) fn refused(request: &Request, error: ErrorCode) -> Response {
    request.refused(error).unwrap_or_else(|| controller_api::refused(request, &error.into()))
}
