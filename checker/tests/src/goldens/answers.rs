//! Small histories about metadata and configurations from brokers.

use super::super::{evidence, fired, reference::partition};
use super::Story;
use super::groups::{OK, ctx};
use broker_types::{LeaderEpoch, NodeId, TopicIdPartition};
use checker::*;
use std::fmt::Write;

/// `partition`, `leader epoch`, `leader`.
fn metadata(broker: i32, reported: &[(i32, i32, Option<i32>)]) -> OpKind {
    let partitions = reported.iter().map(|(index, epoch, leader)| PartitionRead {
        partition: partition(*index),
        leader_epoch: LeaderEpoch(*epoch),
        leader: leader.map(NodeId),
    });
    OpKind::Metadata(MetadataRead::new(NodeId(broker), partitions.collect()))
}

fn config(ask: ConfigAsk, response: Option<&str>) -> OpKind {
    let response = response.map(str::to_owned);
    let (resource, key) = ("topic orders".to_owned(), "retention.ms".to_owned());
    OpKind::Config(ConfigRequest { resource, key, ask, response, error: None })
}

fn set(value: &str) -> OpKind {
    config(ConfigAsk::Set(Some(value.to_owned())), None)
}

fn reset() -> OpKind {
    config(ConfigAsk::Set(None), None)
}

fn described(broker: i32, value: &str) -> OpKind {
    config(ConfigAsk::Describe(NodeId(broker)), Some(value))
}

fn story(ops: Vec<OpKind>) -> Story {
    ops.into_iter().fold(Story::new(), |story, kind| story.op(1, OK, kind))
}

/// The first is requested before the second is answered.
fn at_once(mut story: Story) -> Story {
    story.history.ops[0].returned = story.history.ops[1].returned;
    story.history.ops[1].session = SessionId(2);
    story
}

#[test]
fn illegal_responses_are_found() {
    let older = vec![metadata(1, &[(0, 5, Some(1))]), metadata(1, &[(0, 4, Some(2))])];
    let mut text = String::new();
    for (what, check, ops) in [
        ("an older leader epoch", "metadata-answers", older),
        (
            "two leaders of one epoch, by two brokers",
            "metadata-answers",
            vec![metadata(1, &[(0, 5, Some(1))]), metadata(2, &[(0, 5, Some(2))])],
        ),
        (
            "fewer partitions",
            "metadata-answers",
            vec![metadata(1, &[(0, 5, None), (1, 5, None)]), metadata(1, &[(0, 5, None)])],
        ),
        (
            "a configuration that was replaced",
            "config-answers",
            vec![described(1, "7"), set("8"), set("9"), described(1, "9"), described(1, "8")],
        ),
        (
            "the default that was replaced",
            "config-answers",
            vec![described(1, "7"), set("8"), described(1, "8"), described(1, "7")],
        ),
        (
            "a value after its default was set again",
            "config-answers",
            vec![
                described(1, "7"),
                set("8"),
                reset(),
                described(1, "7"),
                set("9"),
                described(1, "9"),
                described(1, "8"),
            ],
        ),
        ("two defaults of one broker", "config-answers", vec![described(1, "7"), described(1, "8")]),
    ] {
        let results = check_history(&story(ops).history, &ctx());
        assert_eq!(fired(&results), [check], "{what}");
        writeln!(text, "{what}\n{}", evidence(&results)).expect("a string");
    }
    insta::assert_snapshot!("answers_refused", text);
}

#[test]
fn brokers_may_have_older_metadata_than_others() {
    let refused_set = Story::new().op(1, OK, described(1, "7")).op(1, Outcome::Fail, set("8")).op(1, OK, set("9")).op(
        1,
        OK,
        described(1, "9"),
    );
    let unknown = Story::new()
        .op(1, OK, described(1, "7"))
        .op(1, Outcome::Unknown, set("8"))
        .op(1, OK, set("9"))
        .op(1, OK, described(1, "9"))
        .op(1, OK, described(1, "8"));
    for (what, reported_story) in [
        (
            "another broker knows the older epoch",
            story(vec![
                metadata(1, &[(0, 5, Some(1))]),
                metadata(2, &[(0, 4, Some(2))]),
                metadata(1, &[(0, 5, Some(1))]),
            ]),
        ),
        (
            "the answers were under way at once",
            at_once(story(vec![metadata(1, &[(0, 5, Some(1))]), metadata(1, &[(0, 4, Some(2))])])),
        ),
        ("nobody leads, or is known to", story(vec![metadata(1, &[(0, 5, Some(1))]), metadata(2, &[(0, 5, None)])])),
        ("a partition more", story(vec![metadata(1, &[(0, 5, None)]), metadata(1, &[(0, 5, None), (1, 0, None)])])),
        (
            "another broker has not received of the configuration",
            story(vec![described(1, "7"), set("8"), described(1, "8"), described(2, "7")]),
        ),
        (
            "the default is set again",
            story(vec![described(1, "7"), set("8"), described(1, "8"), reset(), described(1, "7")]),
        ),
        (
            "a value comes back",
            story(vec![
                described(1, "7"),
                set("8"),
                described(1, "8"),
                set("9"),
                described(1, "9"),
                set("8"),
                described(1, "8"),
            ]),
        ),
        ("brokers have defaults of their own", story(vec![described(1, "7"), described(2, "8")])),
        ("nobody knows the default", story(vec![set("8"), described(1, "8"), set("9"), described(1, "9")])),
        ("what was refused counts for nothing", refused_set),
        ("what nobody knows of may come late", unknown),
    ] {
        let results = check_history(&reported_story.history, &ctx());
        assert_eq!(fired(&results), Vec::<&str>::new(), "{what}: {}", evidence(&results));
    }
}

#[test]
fn a_rejected_value_must_not_be_returned() {
    let refused = Story::new().op(1, OK, described(1, "7")).op(1, Outcome::Fail, set("8")).op(1, OK, described(1, "8"));
    assert_eq!(fired(&check_history(&refused.history, &ctx())), ["config-answers"]);
}

#[test]
fn a_lost_metadata_log_excuses_old_responses() {
    let loss = Excuse { kind: ExcuseKind::LossBeyondBudget, at: SimTime(0), until: None };
    let forgot = Context { excuses: Some([(TopicIdPartition::METADATA, vec![loss])].into()), ..ctx() };
    let older = story(vec![metadata(1, &[(0, 5, Some(1))]), metadata(1, &[(0, 4, Some(2))])]);
    let results = check_history(&older.history, &forgot);
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
    assert_eq!(results.iter().map(|result| result.allowed.get("loss-beyond-budget").unwrap_or(&0)).sum::<u64>(), 1);
}

#[test]
fn failed_requests_have_no_response() {
    let reported_in_vain = |came: Outcome| Story::new().op(1, OK, described(1, "7")).op(1, came, described(1, "8"));
    for (came, refused) in [(OK, &["config-answers"][..]), (Outcome::Unknown, &[]), (Outcome::Fail, &[])] {
        assert_eq!(fired(&check_history(&reported_in_vain(came).history, &ctx())), refused, "{came:?}");
    }
}

#[test]
fn each_response_after_the_first_is_an_opportunity() {
    let results = check_history(&story(vec![described(1, "7"), described(1, "7"), described(1, "7")]).history, &ctx());
    let configs = results.iter().find(|result| result.id == "config-answers").expect("every check tells");
    assert_eq!(configs.opportunities, 4, "as a default, and in the order of time");
}
