//! Small histories about topics, producer ids and committed offsets.

use super::super::{evidence, fired};
use super::Story;
use super::groups::{OK, assign, commit, ctx, reported_offset};
use broker_types::{ProducerEpoch, ProducerId, TopicIdPartition};
use checker::*;
use std::fmt::Write;

fn topic(ask: TopicAsk, response: Option<i32>, error: Option<&str>) -> OpKind {
    let error = error.map(str::to_owned);
    OpKind::Topic(TopicRequest { name: "orders".to_owned(), ask, response, error })
}

fn producer(id: i64) -> OpKind {
    OpKind::ProducerId(ProducerIdRequest { producer: Some(ProducerId(id)), error: None })
}

fn transactional(name: &str, id: i64) -> OpKind {
    let producer = Some((ProducerId(id), ProducerEpoch(0)));
    OpKind::InitProducer(InitProducer { transactional_id: name.to_owned(), producer, error: None })
}

/// The outcome of the second commit is unknown. Then two fetches return offsets.
fn back_and_forth(second: i64, third: i64) -> Story {
    Story::new()
        .op(5, OK, assign(GroupProtocol::Classic, 1, &[0]))
        .op(5, OK, commit(1, 1))
        .op(5, Outcome::Unknown, commit(1, 2))
        .op(6, OK, reported_offset(true, Some(second)))
        .op(6, OK, reported_offset(true, Some(third)))
}

fn created_twice(outcome: Outcome, error: Option<&str>) -> Story {
    Story::new()
        .op(1, OK, topic(TopicAsk::Create(3), None, None))
        .op(2, outcome, topic(TopicAsk::Create(3), None, error))
        .op(2, OK, topic(TopicAsk::Describe, Some(3), None))
}

/// A topic with three partitions is extended.
fn extended(to: i32, outcome: Outcome, error: Option<&str>) -> Story {
    Story::new().op(1, OK, topic(TopicAsk::Create(3), None, None)).op(
        2,
        outcome,
        topic(TopicAsk::CreatePartitions(to), None, error),
    )
}

/// A topic with three partitions is validated.
fn validated(ask: TopicAsk, outcome: Outcome, error: Option<&str>) -> Story {
    Story::new().op(1, OK, topic(TopicAsk::Create(3), None, None)).op(2, outcome, topic(ask, None, error))
}

#[test]
fn illegal_histories_are_found_and_shown_with_few_operations() {
    let mut text = String::new();
    for (story, check, reported_story) in [
        ("an offset that comes and goes", "linearizable-offset", back_and_forth(2, 1)),
        ("a topic created twice", "linearizable-topic", created_twice(OK, None)),
        (
            "a topic that is gone and is not",
            "linearizable-topic",
            created_twice(Outcome::Fail, Some("UNKNOWN_TOPIC_OR_PARTITION")),
        ),
        ("a topic with fewer partitions than before", "linearizable-topic", extended(2, OK, None)),
        (
            "a topic that has what it is refused",
            "linearizable-topic",
            extended(4, Outcome::Fail, Some("INVALID_PARTITIONS")),
        ),
        (
            "a topic that could be created and is there",
            "linearizable-topic",
            validated(TopicAsk::ValidateCreate, OK, None),
        ),
        (
            "a topic that could be given what it has",
            "linearizable-topic",
            validated(TopicAsk::ValidatePartitions(3), OK, None),
        ),
        (
            "a topic that could not be given more",
            "linearizable-topic",
            validated(TopicAsk::ValidatePartitions(4), Outcome::Fail, Some("INVALID_PARTITIONS")),
        ),
        ("one id for two producers", "producer-id-once", Story::new().op(1, OK, producer(7)).op(2, OK, producer(7))),
        (
            "the id of a transactional producer",
            "producer-id-once",
            Story::new().op(1, OK, transactional("billing", 7)).op(2, OK, producer(7)),
        ),
    ] {
        let results = check_history(&reported_story.history, &ctx());
        assert_eq!(fired(&results), [check], "{story}");
        writeln!(text, "{story}\n{}", evidence(&results)).expect("a string");
    }
    insta::assert_snapshot!("cluster_refused", text);
}

#[test]
fn similar_legal_histories_pass() {
    let again = Story::new().op(1, OK, transactional("billing", 7)).op(2, OK, transactional("billing", 7)).history;
    for (story, history) in [
        ("an offset that comes late", back_and_forth(1, 2).history),
        ("an offset that never comes", back_and_forth(1, 1).history),
        ("a topic that is there already", created_twice(Outcome::Fail, Some("TOPIC_ALREADY_EXISTS")).history),
        ("a topic of which nobody knows", created_twice(Outcome::Unknown, Some("REQUEST_TIMED_OUT")).history),
        ("a topic with more partitions", extended(4, OK, None).history),
        (
            "a topic that could not be created again",
            validated(TopicAsk::ValidateCreate, Outcome::Fail, Some("TOPIC_ALREADY_EXISTS")).history,
        ),
        ("a topic that could be given more", validated(TopicAsk::ValidatePartitions(4), OK, None).history),
        (
            "a question without an answer",
            validated(TopicAsk::ValidateCreate, Outcome::Unknown, Some("REQUEST_TIMED_OUT")).history,
        ),
        ("a topic that is refused fewer", extended(2, Outcome::Fail, Some("INVALID_PARTITIONS")).history),
    ] {
        let results = check_history(&history, &ctx());
        assert_eq!(fired(&results), Vec::<&str>::new(), "{story}: {}", evidence(&results));
    }
    let results = check_history(&again, &ctx());
    assert!(!fired(&results).contains(&"producer-id-once"), "a transactional id keeps its producer id");
}

#[test]
fn a_lost_metadata_log_is_an_excuse() {
    let loss = Excuse { kind: ExcuseKind::LossBeyondBudget, at: SimTime(0), until: None };
    let forgot = Context { excuses: Some([(TopicIdPartition::METADATA, vec![loss])].into()), ..ctx() };
    let results = check_history(&created_twice(OK, None).history, &forgot);
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
    assert_eq!(results.iter().map(|result| result.allowed.get("loss-beyond-budget").unwrap_or(&0)).sum::<u64>(), 1);
}
