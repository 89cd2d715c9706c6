//! Each request of a client and its response: a broker answers in time, and with no more than was asked for.

use crate::evidence::calls::Call;
use crate::evidence::conditions::Surroundings;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::reply::Reply;
use crate::findings::Findings;
use crate::registry::{ANSWER_IN_TIME, FETCH_SIZE};
use broker_types::NodeId;
use std::time::Duration;

/// A request with a timeout of its own, and its response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Exchange {
    pub broker: NodeId,
    /// Kafka's name of the API.
    pub api: &'static str,
    /// When the broker could begin: the request was sent, and all earlier ones of the connection were answered.
    pub began: SimTime,
    /// When the response arrived, or the client gave up.
    pub ended: SimTime,
    /// How long the request lets the broker wait.
    pub timeout: Duration,
    /// Whether there was a response.
    pub is_answered: bool,
    /// The size of a fetch response.
    pub fetched: Option<Fetched>,
}

/// The size of a fetch response, next to what the request allows. All numbers are bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fetched {
    /// Of all records.
    pub bytes: u64,
    /// The limit for `bytes`.
    pub max_bytes: u64,
    /// The records of the partition with the most.
    pub largest_partition: u64,
    /// The limit for one partition.
    pub max_partition_bytes: u64,
    /// The first batch of the response. It is returned even if it exceeds both limits, so that a consumer can continue.
    pub first_batch: u64,
}

pub(crate) fn check(ctx: &Context, around: &Surroundings, out: &mut Findings, exchange: &Exchange) {
    if let Some(fetched) = &exchange.fetched {
        check_size(ctx, out, exchange, fetched);
    }
    let Some(patience) = ctx.patience else { return };
    // A new process never got the request. After a power loss, nothing closes the client's connection.
    if !exchange.is_answered && around.has_restarted_since(exchange.broker, exchange.began) {
        return;
    }
    let Some(took) = around.undisturbed(exchange.broker, exchange.began, exchange.ended) else { return };
    out.opportunity(ANSWER_IN_TIME, 1);
    let mebibytes = exchange.fetched.map_or(0.0, |fetched| fetched.bytes as f64 / f64::from(1 << 20));
    if took > exchange.timeout + patience.high_watermark + patience.per_mebibyte.mul_f64(mebibytes) {
        out.find(ANSWER_IN_TIME, ctx, None, Some(exchange.ended), || {
            let (broker, api, ended) = (ctx.node_name(exchange.broker), exchange.api, seconds(exchange.ended));
            let answered = if exchange.is_answered { "answered" } else { "had not answered" };
            vec![
                format!("{broker} {answered} a {api} request after {:.3} s, at {ended}", seconds_of(exchange)),
                format!(
                    "the request let it wait for {:.3} s, and nothing disturbed the broker for {:.3} s",
                    exchange.timeout.as_secs_f64(),
                    took.as_secs_f64()
                ),
            ]
        });
    }
}

/// An OffsetCommit has its timeout in the settings of the broker.
pub(crate) fn check_commit(ctx: &Context, around: &Surroundings, out: &mut Findings, call: Call, reply: &Reply) {
    let &Reply { api, began, is_answered, .. } = reply;
    if let Some(timeout) = ctx.commit_timeout_ms.filter(|_| api == "OffsetCommit").map(Duration::from_millis) {
        check(
            ctx,
            around,
            out,
            &Exchange { broker: call.broker, api, began, ended: call.ended, timeout, is_answered, fetched: None },
        );
    }
}

fn check_size(ctx: &Context, out: &mut Findings, exchange: &Exchange, fetched: &Fetched) {
    let &Fetched { bytes, max_bytes, largest_partition, max_partition_bytes, first_batch } = fetched;
    out.opportunity(FETCH_SIZE, 1);
    let wrong = match () {
        () if bytes > max_bytes.max(first_batch) => format!("{bytes} bytes, more than the {max_bytes}"),
        () if largest_partition > max_partition_bytes.max(first_batch) => {
            format!("{largest_partition} bytes of one partition, more than the {max_partition_bytes}")
        }
        () => return,
    };
    out.find(FETCH_SIZE, ctx, None, Some(exchange.ended), || {
        let (broker, ended) = (ctx.node_name(exchange.broker), seconds(exchange.ended));
        vec![
            format!("{broker} returned {wrong} that the request allows, at {ended}"),
            format!("the first batch has {first_batch} bytes"),
        ]
    });
}

fn seconds_of(exchange: &Exchange) -> f64 {
    Duration::from_nanos(exchange.ended.0.saturating_sub(exchange.began.0)).as_secs_f64()
}
