//! The rule that a response has results for what its request names. Without it, a workload would give up as it
//! does after a fault.

use broker_types::ErrorCode;
use broker_wire::{Request, Response};

/// Declares the list of each request, and that of its response. None of these responses has an error for the whole request.
macro_rules! lists {
    ($($api:ident: $asked:ident => $answered:ident,)*) => {
        pub(super) fn are_due(request: &Request, version: i16) -> bool {
            match request {
                $(Request::$api(body) => !body.$asked.is_empty(),)*
                Request::LeaveGroup(body) => version >= 3 && !body.members.0.is_empty(),
                _ => false,
            }
        }

        pub(super) fn are_missing(response: &Response) -> bool {
            match response {
                $(Response::$api(body) => body.$answered.is_empty(),)*
                Response::LeaveGroup(body) => body.error == ErrorCode::None && body.members.is_empty(),
                _ => false,
            }
        }
    };
}

lists! {
    AlterClientQuotas: entries => entries,
    AlterConfigs: resources => responses,
    AlterReplicaLogDirs: dirs => results,
    AlterUserScramCredentials: upsertions => results,
    CreatePartitions: topics => results,
    CreateTopics: topics => topics,
    DeleteAcls: filters => filter_results,
    DeleteGroups: groups => results,
    DeleteRecords: topics => topics,
    DeleteTopics: topics => responses,
    DescribeConfigs: resources => results,
    DescribeGroups: groups => groups,
    DescribeTransactions: transactional_ids => transactions,
    IncrementalAlterConfigs: resources => responses,
    ListOffsets: topics => topics,
    OffsetCommit: topics => topics,
    Produce: topic_data => responses,
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_wire::messages::groups::{
        DeleteGroupsRequest, DeleteGroupsResponse, DeleteGroupsResult, LeaveGroupResponse,
    };

    #[test]
    fn a_named_group_needs_a_result() {
        let request = |groups| Request::DeleteGroups(DeleteGroupsRequest { groups });
        let response = |results| Response::DeleteGroups(DeleteGroupsResponse { throttle_time_ms: 0, results });
        assert!(are_due(&request(vec!["g".into()]), 2) && !are_due(&request(Vec::new()), 2));
        assert!(are_missing(&response(Vec::new())));
        assert!(!are_missing(&response(vec![DeleteGroupsResult { group: "g".into(), error: ErrorCode::None }])));
    }

    #[test]
    fn an_error_of_the_whole_request_takes_the_place_of_the_results() {
        let response =
            |error| Response::LeaveGroup(LeaveGroupResponse { throttle_time_ms: 0, error, members: Vec::new() });
        assert!(are_missing(&response(ErrorCode::None)) && !are_missing(&response(ErrorCode::NotCoordinator)));
    }
}
