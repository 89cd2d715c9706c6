//! Operations as evidence shows them: one line each.

use super::{Index, Seen};
use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::{Acks, Assign, ConfigAsk, Op, OpKind, Outcome, Revoke, TopicAsk};
use broker_types::{Offset, TopicIdPartition};

/// `3.100s..3.200s`
fn span(ctx: &Context, op: &Op) -> String {
    format!("{}..{}", ctx.time(op.invoked), op.returned.map_or("never".to_owned(), |at| ctx.time(at)))
}

fn list<T>(items: &[T], describe: impl Fn(&T) -> String) -> String {
    if items.is_empty() { "none".to_owned() } else { items.iter().map(describe).collect::<Vec<_>>().join(", ") }
}

impl Index<'_> {
    pub(crate) fn describe(&self, ctx: &Context, at: u32) -> String {
        let op = self.op(at);
        let session = ctx.session_name(op.session);
        match &op.kind {
            OpKind::Send(_) => self.describe_send(ctx, at),
            OpKind::Poll(_) => self.describe_poll(ctx, at),
            // The whole answer would fill a page. The check that found something names the partition.
            OpKind::Metadata(read) => {
                format!("{session} asked {} for metadata at {}", ctx.node_name(read.broker), span(ctx, op))
            }
            OpKind::TailRead(read) => {
                let (partition, broker) = (ctx.partition_name(read.partition), ctx.node_name(read.broker));
                let (span, end) = (span(ctx, op), read.end);
                format!("{partition}: {session} asked {broker} for the log end at {span}, which was {end}")
            }
            kind => {
                let (what, error) = describe_request(ctx, kind);
                let error = error.map_or(String::new(), |error| format!(" ({})", cite::error_name(error)));
                let outcome = match op.outcome {
                    Outcome::Ok => "",
                    Outcome::Fail => ", rejected",
                    Outcome::Unknown => ", outcome unknown",
                };
                format!("{session} {what} at {}{outcome}{error}", span(ctx, op))
            }
        }
    }

    /// Describes a send and its outcome.
    pub(crate) fn describe_send(&self, ctx: &Context, at: u32) -> String {
        let (op, send) = self.send(at);
        let acks = match send.acks {
            Acks::None => "0",
            Acks::Leader => "1",
            Acks::All => "all",
        };
        let idempotent = if send.idempotent { ", idempotent" } else { "" };
        let outcome = match (op.outcome, op.returned) {
            (Outcome::Ok, Some(at)) => match send.offset {
                Some(offset) => format!("acknowledged at {} with offset {offset}", ctx.time(at)),
                None => format!("done at {} without an offset", ctx.time(at)),
            },
            (Outcome::Ok, None) => "acknowledged".to_owned(),
            (outcome, returned) => {
                let word = if outcome == Outcome::Fail { "rejected" } else { "outcome unknown" };
                let error =
                    send.error.as_deref().map_or(String::new(), |error| format!(" ({})", cite::error_name(error)));
                let when = returned.map_or(", never returned".to_owned(), |at| format!(" at {}", ctx.time(at)));
                format!("{word}{error}{when}")
            }
        };
        let (partition, session, value) =
            (ctx.partition_name(send.partition), ctx.session_name(op.session), ctx.value_name(send.value));
        let sent = ctx.time(op.invoked);
        format!("{partition}: {session} sent value {value} at {sent} with acks={acks}{idempotent}, {outcome}")
    }

    /// Describes a poll and the offsets that it covered.
    pub(crate) fn describe_poll(&self, ctx: &Context, at: u32) -> String {
        let (op, poll) = self.poll(at);
        let polled = if poll.is_final { "made a final read from" } else { "polled" };
        let bound = |name: &str, offset: Option<Offset>| offset.map_or(String::new(), |at| format!(", {name} {at}"));
        format!(
            "{}: {} {polled} {} at {}, offset {} to {}: {}{}{}",
            ctx.partition_name(poll.partition),
            ctx.session_name(op.session),
            ctx.node_name(poll.broker),
            span(ctx, op),
            poll.position,
            poll.next_position,
            match poll.records.len() {
                1 => "1 record".to_owned(),
                count => format!("{count} records"),
            },
            bound("high watermark", poll.high_watermark),
            bound("last stable offset", poll.last_stable),
        )
    }

    /// Describes one value at one offset, with its send and a read of it.
    pub(crate) fn describe_seen(&self, ctx: &Context, partition: TopicIdPartition, seen: &Seen) -> Vec<String> {
        let value = ctx.value_name(seen.value);
        let mut lines = vec![format!("{}: value {value} at offset {}", ctx.partition_name(partition), seen.offset)];
        match self.sender(partition, seen.value) {
            Some((at, ..)) => lines.push(self.describe_send(ctx, at)),
            None => lines.push(format!("value {value} was never sent to this partition")),
        }
        let reader = seen.read_finally.or(seen.read);
        lines.extend(reader.map(|at| self.describe_poll(ctx, at)));
        lines
    }
}

/// Describes an operation about transactions, groups or the cluster. Also returns its error.
fn describe_request<'a>(ctx: &Context, kind: &'a OpKind) -> (String, Option<&'a str>) {
    match kind {
        OpKind::InitProducer(init) => {
            let producer = init.producer.map(|(id, epoch)| format!(" as producer {id} with epoch {epoch}"));
            let what = format!(
                "initialized transactional id {}{}",
                cite::transactional_id(&init.transactional_id),
                producer.unwrap_or_default()
            );
            (what, init.error.as_deref())
        }
        OpKind::EndTransaction(end) => {
            let what = if end.commit { "committed its transaction" } else { "aborted its transaction" };
            (what.to_owned(), end.error.as_deref())
        }
        OpKind::CommitOffsets(commit) => {
            let offsets = list(&commit.offsets, |(at, to)| format!("{} offset {to}", ctx.partition_name(*at)));
            let generation = commit.generation.map_or(String::new(), |number| format!(" in generation {number}"));
            (
                format!("committed for group {}{generation}: {offsets}", cite::group(&commit.group)),
                commit.error.as_deref(),
            )
        }
        OpKind::FetchOffsets(fetch) => {
            let offsets = list(&fetch.offsets, |(at, offset)| {
                let offset = offset.map_or("no offset".to_owned(), |offset| format!("offset {offset}"));
                format!("{} {offset}", ctx.partition_name(*at))
            });
            (format!("fetched the committed offsets of group {}: {offsets}", cite::group(&fetch.group)), None)
        }
        OpKind::Assign(Assign { group, generation, partitions, instance, .. }) => {
            let group = cite::group(group);
            let partitions = list(partitions, |at| ctx.partition_name(*at));
            let instance = instance.as_ref().map_or(String::new(), |instance| format!(" as instance {instance}"));
            (format!("got its assignment in group {group}, generation {generation}{instance}: {partitions}"), None)
        }
        OpKind::Revoke(Revoke { group, partitions }) => (
            format!("gave up in group {}: {}", cite::group(group), list(partitions, |at| ctx.partition_name(*at))),
            None,
        ),
        OpKind::Stop => ("stopped".to_owned(), None),
        OpKind::Topic(request) => {
            let name = &request.name;
            let what = match request.ask {
                TopicAsk::Create(partitions) => format!("created topic {name} with {partitions} partitions"),
                TopicAsk::Delete => format!("deleted topic {name}"),
                TopicAsk::CreatePartitions(partitions) => format!("extended topic {name} to {partitions} partitions"),
                TopicAsk::Describe => format!("asked for the partitions of topic {name}"),
                TopicAsk::ValidateCreate => format!("asked whether topic {name} can be created"),
                TopicAsk::ValidatePartitions(partitions) => {
                    format!("asked whether topic {name} can be extended to {partitions} partitions")
                }
            };
            let response = request.response.map_or(String::new(), |count| format!(" (response: {count})"));
            (format!("{what}{response}"), request.error.as_deref())
        }
        OpKind::ProducerId(request) => {
            let producer = request.producer.map_or("none".to_owned(), |id| id.to_string());
            (format!("requested a producer id and got {producer}"), request.error.as_deref())
        }
        OpKind::Config(request) => {
            let (key, resource) = (&request.key, &request.resource);
            let what = match &request.ask {
                ConfigAsk::Set(Some(value)) => format!("set {key} of {resource} to {value}"),
                ConfigAsk::Set(None) => format!("reset {key} of {resource} to its default"),
                ConfigAsk::Describe(broker) => {
                    let value = request.response.as_deref().unwrap_or("no value");
                    format!("read {key} of {resource} from {} and got {value}", ctx.node_name(*broker))
                }
            };
            (what, request.error.as_deref())
        }
        OpKind::Begin => ("began a transaction".to_owned(), None),
        OpKind::Send(_) | OpKind::Poll(_) | OpKind::TailRead(_) | OpKind::Metadata(_) => {
            unreachable!("Index::describe handles it")
        }
    }
}
