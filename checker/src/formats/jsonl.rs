//! Reads and writes histories as JSON lines, one operation per line. The first line may be `{"context": {...}}`.

use super::repeated_metadata::EarlierResponses;
use crate::evidence::context::Context;
use crate::evidence::history::{History, Op, OpId, OpKind, SessionId, SimTime};
use broker_types::lean::{LeanMap, LeanSet};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ContextLine {
    context: Context,
}

/// Reads a history and, if the first line has it, the context in which to judge the history. Skips empty lines.
///
/// # Errors
/// Reports the first line that is not an operation, returned before it was invoked, is out of order, or repeats an id or a value.
pub fn read_recording(text: &str) -> Result<(Option<Context>, History), String> {
    let mut context = None;
    let mut history = History::default();
    let mut earlier = EarlierResponses::default();
    let (mut ids, mut values) = (LeanSet::new(), LeanSet::new());
    // For each session, the latest invocation so far.
    let mut latest: LeanMap<SessionId, (SimTime, OpId)> = LeanMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let wrong = |what: String| format!("line {number}: {what}");
        let line = line.trim();
        if line.is_empty() {
            continue;
        }
        let is_context = line.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with("\"context\""));
        if is_context && history.ops.is_empty() && context.is_none() {
            let read: ContextLine = serde_json::from_str(line).map_err(|error| wrong(error.to_string()))?;
            context = Some(read.context);
            continue;
        }
        let mut op: Op = serde_json::from_str(line).map_err(|error| wrong(error.to_string()))?;
        earlier.complete(&mut op).map_err(wrong)?;
        if op.returned.is_some_and(|returned| returned < op.invoked) {
            return Err(wrong(format!("operation {} returned before it was invoked", op.id.0)));
        }
        if !ids.insert(op.id) {
            return Err(wrong(format!("operation {} occurs twice", op.id.0)));
        }
        if let OpKind::Send(send) = &op.kind
            && !values.insert(send.value)
        {
            return Err(wrong(format!("value {} was already sent; values must be unique", send.value.0)));
        }
        check_offsets(&op).map_err(wrong)?;
        let latest = latest.entry(op.session).or_insert((op.invoked, op.id));
        if op.returned.is_some_and(|returned| returned < latest.0) {
            let (session, before) = (op.session.0, latest.1.0);
            return Err(wrong(format!(
                "operation {} of session {session} is out of order: it returned before operation {before} was invoked",
                op.id.0
            )));
        }
        *latest = (*latest).max((op.invoked, op.id));
        history.ops.push(op);
    }
    Ok((context, history))
}

fn check_offsets(op: &Op) -> Result<(), String> {
    let negative = |what: &str, offset: i64| match offset {
        // The upper limit keeps all calculations with offsets in range.
        0..=0x3fff_ffff_ffff_ffff => Ok(()),
        _ => Err(format!("operation {}: {what} {offset} is not an offset", op.id.0)),
    };
    match &op.kind {
        OpKind::Send(send) => {
            let source = send.source.as_ref().map(|source| source.1);
            send.offset.into_iter().chain(source).try_for_each(|offset| negative("offset", offset.0))
        }
        OpKind::TailRead(read) => negative("end", read.end.0),
        OpKind::InitProducer(_)
        | OpKind::Begin
        | OpKind::EndTransaction(_)
        | OpKind::Assign(_)
        | OpKind::Revoke(_)
        | OpKind::Stop
        | OpKind::Topic(_)
        | OpKind::ProducerId(_)
        | OpKind::Metadata(_)
        | OpKind::Config(_) => Ok(()),
        OpKind::CommitOffsets(commit) => commit.offsets.iter().try_for_each(|(_, at)| negative("offset", at.0)),
        OpKind::FetchOffsets(fetch) => {
            fetch.offsets.iter().filter_map(|(_, at)| *at).try_for_each(|at| negative("offset", at.0))
        }
        OpKind::Poll(poll) => {
            negative("position", poll.position.0)?;
            negative("next_position", poll.next_position.0)?;
            let bounds = [poll.high_watermark, poll.last_stable, poll.log_start];
            let mut offsets = bounds.into_iter().flatten().chain(poll.records.iter().map(|read| read.offset));
            offsets.try_for_each(|offset| negative("offset", offset.0))
        }
    }
}

/// Writes a history, and before it the context in which to judge it.
#[must_use]
pub fn write_recording(context: &Context, history: &History) -> String {
    let mut text = Vec::new();
    write_recording_to(context, history, &mut text).expect("plain data becomes JSON");
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// The same, without holding the whole text in memory.
///
/// # Errors
/// Those of `file`.
pub fn write_recording_to(context: &Context, history: &History, file: &mut dyn std::io::Write) -> std::io::Result<()> {
    let mut text = Vec::new();
    write_line(&ContextLine { context: context.clone() }, &mut text);
    for op in history.stored_ops() {
        write_line(&*op, &mut text);
        if text.len() >= 1 << 16 {
            file.write_all(&text)?;
            text.clear();
        }
    }
    file.write_all(&text)
}

fn write_line(value: &impl Serialize, text: &mut Vec<u8>) {
    serde_json::to_writer(&mut *text, value).expect("plain data becomes JSON");
    text.push(b'\n');
}
