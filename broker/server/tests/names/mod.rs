//! Requests with a line break and an escape code in each name that a client chooses. The tests of `trial serve` use them too.

use broker_wire::messages::convert::text;
use broker_wire::messages::*;
use broker_wire::{Request, Response, decode_response, encode_request};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

const NAME: &str = "a\nFORGED\rFORGED\u{1b}[2J";

pub fn assert_not_forged(source: &str, text: &str) {
    let forged =
        text.split(['\n', '\r']).find(|line| line.trim_start().starts_with("FORGED") || line.contains('\u{1b}'));
    assert_eq!(forged, None, "{source}");
}

fn ask(address: &str, version: i16, request: Request) -> Response {
    let (mut stream, mut length) = (std::net::TcpStream::connect(address).unwrap(), [0; 4]);
    stream.write_all(&encode_request(version, 1, Some(&text(NAME)), &request).unwrap()).unwrap();
    stream.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).unwrap();
    decode_response(request.api_key(), version, frame.into()).unwrap().1
}

/// The broker at `address` must be the only one.
pub fn send_all(address: &str) {
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group: NAME.into(),
        member: NAME.into(),
        member_epoch: 0,
        instance: Some(NAME.into()),
        rack: Some(NAME.into()),
        rebalance_timeout: Some(Duration::from_secs(5)),
        subscribed_topics: Some(vec![NAME.into(), "t".into()]),
        subscribed_regex: Some(format!("{NAME}]").into()),
        server_assignor: None,
        owned: Some(Vec::new()),
    };
    let init = InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId(text(NAME))));
    let init = Request::InitProducerId(init.with_transaction_timeout_ms(5000));
    let began = Instant::now();
    for (kind, request) in [(0, Request::ConsumerGroupHeartbeat(heartbeat)), (1, init)] {
        loop {
            ask(
                address,
                1,
                Request::FindCoordinator(FindCoordinatorRequest::default().with_key(text(NAME)).with_key_type(kind)),
            );
            match ask(address, 1, request.clone()) {
                Response::ConsumerGroupHeartbeat(body) if body.error.is_none() => break,
                Response::InitProducerId(body) if body.error_code == 0 => break,
                other => assert!(began.elapsed() < Duration::from_secs(120), "{other:?}"),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    let join = JoinGroupRequest {
        group: format!("classic{NAME}").as_str().into(),
        session_timeout: Duration::from_secs(10),
        rebalance_timeout: Some(Duration::from_millis(100)),
        member: "".into(),
        group_instance: Some(NAME.into()),
        protocol_type: NAME.into(),
        protocols: vec![groups::JoinGroupProtocol { name: NAME.into(), metadata: Default::default() }],
        reason: Some(NAME.into()),
    };
    ask(address, 8, Request::JoinGroup(join));
    let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(TopicName(text(NAME))));
    ask(address, 9, Request::Metadata(MetadataRequest::default().with_topics(Some(vec![topic]))));
    let topic = create_topics_request::CreatableTopic::default().with_name(TopicName(text(NAME)));
    ask(address, 5, Request::CreateTopics(CreateTopicsRequest::default().with_topics(vec![topic])));
    let software = ApiVersionsRequest::default().with_client_software_name(text(NAME));
    ask(address, 3, Request::ApiVersions(software.with_client_software_version(text(NAME))));
}
