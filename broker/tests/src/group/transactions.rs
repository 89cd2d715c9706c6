//! Offsets in transactions, with the answers of Apache Kafka 4.3.1.

use super::*;
use broker_types::{ProducerEpoch, ProducerId};
use broker_wire::messages::transactions::*;
use broker_wire::{Listener, decode_request, decode_response, encode_request, encode_response};

fn in_transaction(producer: i64, member: &str, generation: Option<i32>, offset: i64) -> TxnOffsetCommitRequest {
    let one =
        TxnOffsetCommitPartition { partition: 0, offset: Some(Offset(offset)), leader_epoch: None, metadata: None };
    TxnOffsetCommitRequest {
        transactional_id: "tx".into(),
        group: GroupId::from("g"),
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(0),
        generation_or_member_epoch: generation,
        member: member.into(),
        group_instance: None,
        topics: vec![TxnOffsetCommitTopic { topic: "t".into(), partitions: vec![one] }],
    }
}

fn marker(producer: i64, commit: bool) -> Request {
    let marker = TxnMarker {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(1),
        commit,
        topics: vec![TransactionPartitions { topic: "__consumer_offsets".into(), partitions: vec![0] }],
        coordinator_epoch: LeaderEpoch(1),
        transaction_version: 2,
    };
    Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers: vec![marker] })
}

impl World {
    fn send_offset(&mut self, request: TxnOffsetCommitRequest) -> ErrorCode {
        match self.ask(5, Request::TxnOffsetCommit(request)) {
            Response::TxnOffsetCommit(response) => response.topics[0].partitions[0].error,
            other => panic!("{other:?}"),
        }
    }

    fn end(&mut self, producer: i64, commit: bool) {
        match self.ask(2, marker(producer, commit)) {
            Response::WriteTxnMarkers(response) => assert_eq!(response.markers[0].topics[0].partitions[0].error, OK),
            other => panic!("{other:?}"),
        }
    }

    /// The committed offset for a consumer that waits until no transaction can change it.
    fn stable(&mut self) -> Result<Option<Offset>, ErrorCode> {
        let topics = Some(vec![OffsetFetchTopic { topic: TopicRef::Name("t".into()), partitions: vec![0] }]);
        let group = OffsetFetchGroup { group: GroupId::from("g"), member: None, member_epoch: None, topics };
        let request = OffsetFetchRequest { groups: OffsetFetchGroups(vec![group]), require_stable: true };
        match self.ask(9, Request::OffsetFetch(request)) {
            Response::OffsetFetch(response) => {
                let one = &response.groups.0[0].topics[0].partitions[0];
                if one.error.is_none() { Ok(one.offset) } else { Err(one.error) }
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn an_offset_counts_when_its_transaction_is_committed() {
    let (mut world, a) = World::with_one_member();
    assert_eq!(world.commit(&a, 1, 3), OK);
    assert_eq!(world.send_offset(in_transaction(7, &a, Some(1), 7)), OK);
    assert_eq!((world.committed(), world.stable()), (Some(Offset(3)), Err(ErrorCode::UnstableOffsetCommit)));
    world.end(7, false);
    assert_eq!(world.stable(), Ok(Some(Offset(3))));
    assert_eq!(world.send_offset(in_transaction(7, &a, Some(1), 7)), OK);
    world.end(7, true);
    assert_eq!((world.committed(), world.stable()), (Some(Offset(7)), Ok(Some(Offset(7)))));
}

#[test]
fn a_later_commit_without_a_transaction_wins() {
    let (mut world, a) = World::with_one_member();
    assert_eq!(world.send_offset(in_transaction(7, &a, Some(1), 7)), OK);
    assert_eq!(world.commit(&a, 1, 9), OK);
    assert_eq!(world.stable(), Err(ErrorCode::UnstableOffsetCommit));
    world.end(7, true);
    assert_eq!(world.stable(), Ok(Some(Offset(9))));
}

#[test]
fn two_transactions_do_not_mix() {
    let mut world = World::new(config());
    for producer in [7, 8] {
        assert_eq!(world.send_offset(in_transaction(producer, "", None, producer)), OK);
    }
    world.end(8, true);
    assert_eq!((world.committed(), world.stable()), (Some(Offset(8)), Err(ErrorCode::UnstableOffsetCommit)));
    world.end(7, false);
    assert_eq!(world.stable(), Ok(Some(Offset(8))));
}

#[test]
fn only_a_current_member_may_commit_unless_the_request_names_none() {
    let mut world = World::new(config());
    assert_eq!(world.send_offset(in_transaction(7, "a", Some(3), 7)), IllegalGeneration, "the group does not exist");
    let (mut world, a) = World::with_one_member();
    assert_eq!(world.send_offset(in_transaction(7, &a, Some(0), 7)), IllegalGeneration);
    assert_eq!(world.send_offset(in_transaction(7, "b", Some(1), 7)), UnknownMemberId);
    assert_eq!(world.send_offset(in_transaction(7, "", None, 7)), OK);
}

#[test]
fn the_last_committed_record_wins_in_any_order_of_the_markers() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        for commits in 0..8 {
            let mut world = World::new(config());
            // The second record of producer 2 replaces its first one.
            for producer in [2, 0, 1, 2] {
                assert_eq!(world.send_offset(in_transaction(producer, "", None, 30 - producer)), OK);
            }
            let mut last = None;
            for producer in order {
                let commit = (commits >> producer) & 1 == 1;
                world.end(producer, commit);
                last = last.max(commit.then_some(producer));
                assert_eq!(world.committed(), last.map(|last| Offset(30 - last)), "{order:?}, {commits:03b}");
            }
        }
    }
}

#[test]
fn a_deleted_offset_does_not_return_when_its_transaction_is_committed() {
    let deletions: [fn(&mut World); 4] = [
        |world| assert_eq!(world.delete(), OK),
        |world| assert_eq!(world.delete_offset(0), OK),
        |world| world.step(Input::Metadata(MetadataImage::new())),
        |world| world.step(Input::Metadata(image_with(Uuid(8)))),
    ];
    for delete in deletions {
        let mut world = World::new(config());
        assert_eq!(world.send_offset(in_transaction(7, "", None, 500)), OK);
        delete(&mut world);
        assert_eq!(world.stable(), Ok(None));
        world.end(7, true);
        assert_eq!(world.stable(), Ok(None));
    }
}

#[test]
fn a_negative_offset_keeps_its_value_and_metadata_in_requests_records_and_responses() {
    for offset in [-1, -2, i64::MIN] {
        let (mut plain, mut transactional) = (commit("", -1, offset), in_transaction(7, "", None, offset));
        plain.topics[0].partitions[0].metadata = Some("reset".into());
        transactional.topics[0].partitions[0].metadata = Some("reset".into());
        for request in [Request::OffsetCommit(plain), Request::TxnOffsetCommit(transactional)] {
            let mut world = World::new(config());
            let frame = encode_request(5, 1, None, &request).unwrap().slice(4..);
            world.ask(5, decode_request(Listener::Broker, frame).unwrap().1);
            world.end(7, true);
            let (key, value) = world.log[0].encode().unwrap();
            assert_eq!(GroupRecord::decode(key, value).unwrap(), world.log[0]);

            let group = OffsetFetchGroup { group: GroupId::from("g"), member: None, member_epoch: None, topics: None };
            let fetch = OffsetFetchRequest { groups: OffsetFetchGroups(vec![group]), require_stable: true };
            let sent = world.ask(9, Request::OffsetFetch(fetch));
            let frame = encode_response(9, 1, &sent).unwrap().slice(4..);
            let Ok((_, Response::OffsetFetch(received))) = decode_response(sent.api_key(), 9, frame) else { panic!() };
            let one = &received.groups.0[0].topics[0].partitions[0];
            assert_eq!((one.offset.unwrap_or(Offset(-1)), one.metadata.as_deref()), (Offset(offset), Some("reset")));
        }
    }
}

#[test]
fn only_the_request_with_an_old_epoch_is_fenced() {
    for error in [ErrorCode::InvalidProducerEpoch, ErrorCode::TransactionCoordinatorFenced] {
        for old in [marker(7, true), Request::TxnOffsetCommit(in_transaction(7, "", None, 5))] {
            let mut world = World::new(config());
            world.is_stuck = true;
            let (first, second) = (world.send(2, old.clone()), world.send(2, marker(8, true)));
            world.step(Input::AppendFailed { base: Offset(0), error });
            assert_eq!(world.answers[&first], refused(&old, error));
            assert_eq!(world.answers[&second], refused(&marker(8, true), NotCoordinator));
        }
    }
}
