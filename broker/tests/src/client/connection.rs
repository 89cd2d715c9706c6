//! Tests the client with a faulty broker over loopback TCP.

use super::scripted::{Script, with_broker, with_config};
use broker_client::{ClientConfig, Outcome};
use broker_types::{ErrorCode, TopicName};
use broker_wire::api_versions::{Listener, response};
use broker_wire::messages::delete_topics_response::DeletableTopicResult;
use broker_wire::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use broker_wire::messages::{
    BrokerId, DeleteTopicsResponse, MetadataResponse, RequestHeader, StrBytes, convert, encode_unsupported_version,
};
use broker_wire::{Request, Response, encode_response};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// A correct response to the two requests of these tests.
fn answer(port: u16, header: &RequestHeader, correlation_id: i32) -> Option<Bytes> {
    let body = match header.api_key {
        broker_wire::ApiKey::ApiVersions => Response::ApiVersions(response(Listener::Broker)),
        broker_wire::ApiKey::Metadata => {
            let broker = MetadataResponseBroker::default()
                .with_node_id(BrokerId(1))
                .with_host(StrBytes::from_static_str("127.0.0.1"))
                .with_port(i32::from(port));
            let topic = MetadataResponseTopic::default().with_name(Some(convert::to_topic_name(&topic())));
            Response::Metadata(MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]))
        }
        _ => return None,
    };
    Some(encode_response(header.api_version, correlation_id, &body).unwrap())
}

/// For tests that wait for a timeout. The handshake before it must succeed on a busy machine too.
fn impatient() -> ClientConfig {
    ClientConfig {
        request_timeout: Duration::from_secs(3),
        default_api_timeout: Duration::from_secs(8),
        ..ClientConfig::default()
    }
}

fn topic() -> TopicName {
    "orders".into()
}

#[test]
fn api_versions_is_repeated_in_the_version_that_the_broker_supports() {
    let script: Script = Arc::new(|port, header, request| match request {
        Request::ApiVersions(_) if header.api_version == 4 => {
            Some(older(encode_unsupported_version(header.correlation_id).unwrap()))
        }
        _ => answer(port, header, header.correlation_id),
    });
    with_broker(script, |client, seen| async move {
        client.admin().describe_topic(&topic()).await.unwrap();
        let requests = seen.requests.lock().unwrap().clone();
        assert_eq!(requests[..2], ["ApiVersions 4", "ApiVersions 3"]);
        assert_eq!(seen.connections.load(Ordering::SeqCst), 1);
    });
}

/// Changes the supported versions of ApiVersions in the response to at most 3.
fn older(answer: Bytes) -> Bytes {
    let mut bytes = answer.to_vec();
    let last = bytes.len();
    bytes[last - 2..].copy_from_slice(&3_i16.to_be_bytes());
    bytes.into()
}

#[test]
fn an_unexpected_correlation_id_ends_the_connection_and_the_request_is_retried() {
    let first = AtomicU32::new(0);
    let script: Script = Arc::new(move |port, header, request| match request {
        Request::Metadata(_) if first.fetch_add(1, Ordering::SeqCst) == 0 => {
            answer(port, header, header.correlation_id + 1)
        }
        _ => answer(port, header, header.correlation_id),
    });
    with_broker(script, |client, seen| async move {
        assert_eq!(client.admin().describe_topic(&topic()).await.unwrap().name, topic());
        assert_eq!(seen.connections.load(Ordering::SeqCst), 2);
    });
}

#[test]
fn a_missing_response_ends_the_connection_and_is_indeterminate() {
    let script: Script = Arc::new(|port, header, request| match request {
        Request::ApiVersions(_) => answer(port, header, header.correlation_id),
        _ => None,
    });
    with_config(impatient(), script, |client, seen| async move {
        let error = client.admin().delete_topic(&topic()).await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::RequestTimedOut, Outcome::Indeterminate));
        assert!(seen.connections.load(Ordering::SeqCst) > 1, "a connection without responses is closed");
    });
}

#[test]
fn without_retries_there_is_one_request() {
    let script: Script = Arc::new(|port, header, request| match request {
        Request::ApiVersions(_) => answer(port, header, header.correlation_id),
        _ => None,
    });
    with_config(ClientConfig { retries: 0, ..impatient() }, script, |client, seen| async move {
        let error = client.admin().delete_topic(&topic()).await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::RequestTimedOut, Outcome::Indeterminate));
        let requests = seen.requests.lock().unwrap().clone();
        assert_eq!(requests.iter().filter(|request| request.starts_with("DeleteTopics")).count(), 1);
    });
}

/// The response does not show whether the request had an effect. A retry could report the effect of the first attempt.
#[test]
fn a_refusal_after_not_controller_is_indeterminate() {
    let asked = AtomicU32::new(0);
    let script: Script = Arc::new(move |port, header, request| match request {
        Request::DeleteTopics(_) => {
            let code = match asked.fetch_add(1, Ordering::SeqCst) {
                0 => ErrorCode::NotController,
                _ => ErrorCode::UnknownTopicOrPartition,
            };
            let result = DeletableTopicResult::default().with_error_code(code.code());
            let body = Response::DeleteTopics(DeleteTopicsResponse::default().with_responses(vec![result]));
            Some(encode_response(header.api_version, header.correlation_id, &body).unwrap())
        }
        _ => answer(port, header, header.correlation_id),
    });
    with_broker(script, |client, _seen| async move {
        let error = client.admin().delete_topic(&topic()).await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::UnknownTopicOrPartition, Outcome::Indeterminate));
    });
}

#[test]
fn a_refused_connection_is_a_definite_failure() {
    let script: Script = Arc::new(|_, _, _| None);
    with_config(impatient(), script, |client, _seen| async move {
        // There is no response to the handshake, so that no request was sent.
        let error = client.admin().delete_topic(&topic()).await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::NetworkException, Outcome::Definite));
    });
}
