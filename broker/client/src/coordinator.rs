//! Requests to the coordinator of a group or of a transactional id.

use crate::backoff::Backoff;
use crate::client::Client;
use crate::connection::{CallError, api_versions_request};
use crate::error::{ClientError, Outcome};
use crate::metadata_cache::NodeAddress;
use broker_types::{ErrorCode, GroupId, MonoTime, NodeId};
use broker_wire::messages::convert::{from_broker_id, from_error_code, text};
use broker_wire::messages::transactions::TransactionTopicResult;
use broker_wire::messages::{ApiKey, FindCoordinatorRequest, FindCoordinatorResponse, Request, Response};
use std::time::Duration;

/// `key_type` of FindCoordinator.
pub(crate) const GROUP: i8 = 0;
pub(crate) const TRANSACTION: i8 = 1;

/// The longest pause before a partition is added again while the markers of the last transaction are being written. Kafka's
/// client uses the same.
const PAUSE_AFTER_TRANSACTION: Duration = Duration::from_millis(20);

/// The coordinator in a FindCoordinator response.
pub(crate) fn coordinator_in(response: &FindCoordinatorResponse) -> Result<(NodeId, NodeAddress), ErrorCode> {
    let (code, node, host, port) = match response.coordinators.first() {
        Some(found) => (found.error_code, found.node_id, &found.host, found.port),
        None => (response.error_code, response.node_id, &response.host, response.port),
    };
    match (from_error_code(code), from_broker_id(node), u16::try_from(port)) {
        (ErrorCode::None, Some(node), Ok(port)) => Ok((node, NodeAddress { host: host.to_string(), port, rack: None })),
        (ErrorCode::None, ..) => Err(ErrorCode::CoordinatorNotAvailable),
        (code, ..) => Err(code),
    }
}

/// Finds a coordinator and repeats requests to it.
pub(crate) struct Coordinator {
    key_type: i8,
    key: String,
    known: Option<(NodeId, NodeAddress)>,
    backoff: Backoff,
}

impl Coordinator {
    pub(crate) fn new(client: &Client, key_type: i8, key: &str) -> Self {
        let core = &client.core;
        let rng = core.env.entropy(&format!("client/coordinator/{key_type}/{key}"));
        let backoff = Backoff::new(core.config.retry_backoff, core.config.retry_backoff_max, rng);
        Coordinator { key_type, key: key.to_owned(), known: None, backoff }
    }

    pub(crate) fn set_key(&mut self, group: &GroupId) {
        if self.key != group.as_str() {
            (self.key, self.known) = (group.as_str().to_owned(), None);
        }
    }

    /// Sends a request until it succeeds, fails for good, or `default.api.timeout.ms` has passed.
    pub(crate) async fn ask(
        &mut self,
        client: &Client,
        max_version: i16,
        request: &Request,
    ) -> Result<Response, ClientError> {
        let env = client.core.env.clone();
        let deadline = env.mono() + client.core.config.default_api_timeout;
        let (mut failures, mut outcome) = (0, Outcome::Definite);
        loop {
            let code = match self.attempt(client, max_version, request, deadline, failures).await {
                Ok(response) => match error_in(&response) {
                    ErrorCode::None => return Ok(response),
                    code => code,
                },
                Err(error) => {
                    self.known = None;
                    if !error.is_definite() {
                        outcome = Outcome::Indeterminate;
                    }
                    error.code()
                }
            };
            let moved = matches!(code, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable);
            if moved {
                self.known = None;
                // The former coordinator may have written its decision before it noticed, and the next one finds it in the log.
                outcome = Outcome::Indeterminate;
            }
            let goes_on = code.is_retriable() || moved || code == ErrorCode::NetworkException;
            if !goes_on {
                // An earlier attempt may have had an effect, and another producer may have come after it.
                return Err(ClientError { code, outcome, detail: format!("{} was refused", request.api_key()) });
            }
            let mut pause = self.backoff.delay(failures);
            if code == ErrorCode::ConcurrentTransactions
                && matches!(request, Request::AddPartitionsToTxn(_) | Request::AddOffsetsToTxn(_))
            {
                pause = pause.min(PAUSE_AFTER_TRANSACTION);
            }
            if env.mono() + pause >= deadline {
                return Err(ClientError { code, outcome, detail: format!("{} had no success", request.api_key()) });
            }
            failures += 1;
            env.sleep(pause).await;
        }
    }

    /// Asks the coordinator for the cluster's features, which can change while a connection is open. Without a response, the known
    /// ones remain.
    pub(crate) async fn refresh_features(&mut self, client: &Client) {
        let answer = self.attempt(client, i16::MAX, &api_versions_request(), MonoTime::NEVER, 0).await;
        if let Ok(Response::ApiVersions(response)) = answer {
            client.core.features.update(&response);
        }
    }

    async fn attempt(
        &mut self,
        client: &Client,
        max_version: i16,
        request: &Request,
        deadline: MonoTime,
        failures: u32,
    ) -> Result<Response, CallError> {
        let core = &client.core;
        let until = deadline.min(core.env.mono() + core.config.request_timeout);
        let (node, address) = match &self.known {
            Some(known) => known.clone(),
            None => {
                let (node, address) = core.any_node(failures).ok_or(CallError::NotSent)?;
                let (key, key_type) = (text(&self.key), self.key_type);
                let make = |version| {
                    let ask = FindCoordinatorRequest::default().with_key_type(key_type);
                    Request::FindCoordinator(match version {
                        4.. => ask.with_coordinator_keys(vec![key]),
                        _ => ask.with_key(key),
                    })
                };
                let found = core.lane.call(node, &address, ApiKey::FindCoordinator, until, make).await;
                let Ok(Response::FindCoordinator(found)) = found else { return Err(CallError::NotSent) };
                let found = coordinator_in(&found).map_err(|_| CallError::NotSent)?;
                self.known.insert(found).clone()
            }
        };
        let make = |_| request.clone();
        core.lane.call_up_to(max_version, node, &address, request.api_key(), until, make).await
    }
}

/// The error in a response. Of several, the first that is a reason: the other partitions of a refused request get
/// OPERATION_NOT_ATTEMPTED.
fn error_in(response: &Response) -> ErrorCode {
    let first = |topics: &[TransactionTopicResult]| {
        let errors = topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error);
        let errors: Vec<ErrorCode> = errors.filter(|error| !error.is_none()).collect();
        let reason = errors.iter().find(|error| **error != ErrorCode::OperationNotAttempted);
        reason.or(errors.first()).copied().unwrap_or(ErrorCode::None)
    };
    match response {
        Response::InitProducerId(response) => from_error_code(response.error_code),
        Response::AddPartitionsToTxn(response) => {
            response.results.0.first().map_or(response.error, |result| first(&result.topics))
        }
        Response::AddOffsetsToTxn(response) => response.error,
        Response::ShareGroupHeartbeat(response) => response.error,
        Response::EndTxn(response) => response.error,
        Response::TxnOffsetCommit(response) => first(&response.topics),
        _ => ErrorCode::UnknownServerError,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_wire::messages::TxnOffsetCommitResponse;
    use broker_wire::messages::groups::PartitionResult;

    #[test]
    fn the_error_of_several_partitions_is_the_reason_of_the_refusal() {
        let response = |errors: &[ErrorCode]| {
            let partitions =
                (0..).zip(errors).map(|(partition, error)| PartitionResult { partition, error: *error }).collect();
            let topics = vec![TransactionTopicResult { topic: "orders".into(), partitions }];
            Response::TxnOffsetCommit(TxnOffsetCommitResponse { throttle_time_ms: 0, topics })
        };
        let (fine, skipped, bad) =
            (ErrorCode::None, ErrorCode::OperationNotAttempted, ErrorCode::UnknownTopicOrPartition);
        assert_eq!(error_in(&response(&[skipped, bad])), bad);
        assert_eq!(error_in(&response(&[fine, skipped])), skipped);
        assert_eq!(error_in(&response(&[fine, fine])), fine);
    }
}
