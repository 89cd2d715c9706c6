//! The entries about sends that failed, have an unknown outcome, or never left their producer.

use super::spans::{self, of_op};
use super::{Cause, Entry, Fix, Kind};
use crate::model::RunRecord;
use crate::text::counted;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, TopicId};
use checker::{Op, OpKind, Outcome, Send};
use std::cmp::Reverse;

pub(super) type Sent<'a> = (&'a Op, &'a Send);
/// The sends of the user's clients to each topic, in the order of the history.
pub(super) type Sends<'a> = LeanMap<TopicId, Vec<Sent<'a>>>;

pub(super) fn by_topic(run: &RunRecord) -> Sends<'_> {
    by_topic_without(run, &run.runners_sessions())
}

pub(super) fn by_topic_without<'a>(
    run: &'a RunRecord,
    own: &broker_types::lean::LeanSet<checker::SessionId>,
) -> Sends<'a> {
    let mut all = Sends::new();
    for op in &run.history.ops {
        if let OpKind::Send(send) = &op.kind
            && !own.contains(&op.session)
        {
            all.entry(send.partition.topic).or_default().push((op, send));
        }
    }
    all
}

/// Recognizes the sends that found `buffer.memory` used up.
pub(super) fn is_full_buffer(run: &RunRecord) -> impl Fn(&Op) -> bool {
    // The records of a transaction that is given up get the same error. On the wire, each error is a broker's.
    let begins = run.history.ops.iter().filter(|op| matches!(op.kind, OpKind::Begin));
    let transactional: LeanSet<_> = begins.map(|op| op.session).collect();
    move |op| {
        let OpKind::Send(send) = &op.kind else { return false };
        let is_refused = send.error.as_deref() == Some(ErrorCode::OperationNotAttempted.name());
        is_refused && !transactional.contains(&op.session) && !run.context.is_from_wire
    }
}

pub(super) fn entries(run: &RunRecord, sends: &Sends<'_>) -> Vec<Entry> {
    // Requests show neither which batch repeats another, nor what a client gave up without a request.
    if run.context.is_from_wire {
        return Vec::new();
    }

    let mut all = LeanMap::<_, Vec<Sent<'_>>>::new();
    let is_full_buffer = is_full_buffer(run);
    for &(op, send) in sends.values().flatten() {
        let kind = match op.outcome {
            Outcome::Ok => continue,
            _ if is_full_buffer(op) => Kind::NeverSent,
            Outcome::Fail => Kind::FailedSends,
            Outcome::Unknown => Kind::UnknownSends,
        };
        all.entry((kind, run.topic_name(send.partition.topic))).or_default().push((op, send));
    }
    all.iter().map(|((kind, topic), same)| entry(*kind, topic, same)).collect()
}

fn entry(kind: Kind, topic: &str, same: &[Sent<'_>]) -> Entry {
    let made = || same.iter().map(|(op, _)| of_op(op).0);
    let times = spans::text(made().min().zip(made().max()).unwrap_or_default());
    let count = same.len() as u64;
    let (sends, have) = (counted(count, "send"), if count == 1 { "has" } else { "have" });

    let sentence = match kind {
        Kind::NeverSent => format!("Producers never sent {} for {topic} ({times}).", counted(count, "record")),
        Kind::FailedSends => format!("{sends} to {topic} failed ({times})."),
        _ => format!("{sends} to {topic} {have} an unknown outcome ({times})."),
    };
    let partitions: LeanSet<_> = same.iter().map(|(_, send)| send.partition).collect();
    let entry = Entry { partitions: partitions.len() as u64, ..Entry::new(kind, Some(topic), count, sentence) };
    if kind == Kind::NeverSent {
        return entry.caused_by("Unanswered records had filled buffer.memory.", None);
    }

    let mut errors = LeanMap::<_, u64>::new();
    same.iter().for_each(|(_, send)| *errors.entry(send.error.as_deref()).or_default() += 1);
    let mut causes: Vec<_> = errors.into_iter().map(|(error, count)| cause(error, count)).collect();
    causes.sort_by_key(|cause| Reverse(cause.amount));

    // The runner compares this wait with the producer's timeout.
    let span = same.iter().map(|(op, _)| of_op(op)).max_by_key(|span| spans::length(*span));
    Entry { causes, span, ..entry }
}

fn cause(error: Option<&str>, count: u64) -> Cause {
    let Some(error) = error else { return Cause::new(count, "The producer stopped before it had a result.", None) };
    let mut codes = (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::from_code);
    let fix = match codes.find(|code| code.name() == error) {
        Some(ErrorCode::MessageTooLarge) => Some(Fix::MessageBytes),
        code => code.filter(|code| code.is_retriable()).map(|_| Fix::DeliveryTimeout),
    };
    Cause::new(count, &format!("The producer reported {error}."), fix)
}
