//! The first batches of an idempotent producer in a partition.

use super::*;

const UNKNOWN: Result<i64, ErrorCode> = Err(ErrorCode::UnknownTopicOrPartition);

/// Sends one record once, and returns its offset.
fn send(node: &mut Node, topic: &str, producer: i64, sequence: i32) -> Result<i64, ErrorCode> {
    let stamp = ProducerStamp { id: ProducerId(producer), epoch: ProducerEpoch(0), base_sequence: Some(sequence) };
    let mut batch = RecordBatchBuilder::new(Compression::None).producer(stamp);
    batch.push(now(), None, Some(b"value"), &[]).unwrap();
    let result = node.produce_once(topic, &batch.build().unwrap());
    if result.error_code == 0 { Ok(result.base_offset) } else { Err(from_error_code(result.error_code)) }
}

#[test]
fn no_batch_overtakes_a_refused_first_one() {
    let mut node = Node::start("");
    // The log is empty (KAFKA-15591), or has records of another producer (KAFKA-14359).
    for (topic, others) in [("empty", 0), ("shared", 2)] {
        assert_eq!(send(&mut node, topic, 7, 0), UNKNOWN);
        node.create(topic, &[]);
        for sequence in 0..others {
            assert_eq!(send(&mut node, topic, 8, sequence), Ok(sequence.into()));
        }
        for sequence in 1..5 {
            assert_eq!(send(&mut node, topic, 7, sequence), UNKNOWN, "{topic}, sequence {sequence}");
        }
        for sequence in 0..5 {
            assert_eq!(send(&mut node, topic, 7, sequence), Ok((others + sequence).into()));
        }
    }
}

#[test]
fn a_producer_continues_its_sequence_in_a_new_topic() {
    let mut node = Node::start("");
    assert_eq!(send(&mut node, "later", 7, 40), UNKNOWN);
    node.create("orders", &[]);
    assert_eq!(send(&mut node, "orders", 7, 41), Ok(0));
    node.create("later", &[]);
    assert_eq!(send(&mut node, "later", 7, 40), Ok(0));
}

#[test]
fn a_producer_that_gives_up_its_first_batch_needs_one_retry() {
    let mut node = Node::start("");
    assert_eq!(send(&mut node, "orders", 7, 0), UNKNOWN);
    node.create("orders", &[]);
    assert_eq!(send(&mut node, "orders", 7, 1), UNKNOWN);
    assert_eq!(send(&mut node, "orders", 7, 1), Ok(0));
}

#[test]
fn a_refusal_has_no_effect_once_the_log_knows_the_producer() {
    let mut node = Node::start("");
    assert_eq!(send(&mut node, "orders", 7, 0), UNKNOWN);
    node.create("orders", &[]);
    let second = TcpStream::connect(node.connection.peer_addr().unwrap()).unwrap();
    second.set_read_timeout(Some(PATIENCE)).unwrap();
    let first = std::mem::replace(&mut node.connection, second);
    assert_eq!(send(&mut node, "orders", 7, 0), Ok(0));
    node.connection = first;
    assert_eq!(send(&mut node, "orders", 7, 1), Ok(1));
}
