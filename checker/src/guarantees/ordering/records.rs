//! Each record that was read, compared with its send.

use crate::evidence::context::Context;
use crate::evidence::history::Outcome;
use crate::index::Index;
use crate::registry::{FAILED_WRITE_READ, FUTURE_READ, GARBAGE_READ, RECORD_INTEGRITY};
use crate::verdict::{CheckResult, KafkaCheckResult};

/// `garbage-read`, `future-read`, `record-integrity` and `failed-write-read`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut garbage = CheckResult::of(GARBAGE_READ);
    let mut future = CheckResult::of(FUTURE_READ);
    let mut integrity = CheckResult::of(RECORD_INTEGRITY);
    let mut failed = CheckResult::of(FAILED_WRITE_READ);
    for (partition, view) in &index.partitions {
        let rejected = view.sends.iter().filter(|at| index.op(**at).outcome == Outcome::Fail).count() as u64;
        if !view.polls.is_empty() {
            failed.opportunity(rejected);
        }
        for at in &view.polls {
            let (op, poll) = index.poll(*at);
            let time = op.returned.unwrap_or(op.invoked);
            garbage.opportunity(poll.records.len() as u64);
            for read in &poll.records {
                let sender = read.value.and_then(|value| index.sender(*partition, value));
                let Some((send_at, sender, send)) = sender else {
                    garbage.find(GARBAGE_READ, ctx, None, Some(time.0), || {
                        let what = read.value.map_or("bytes that no producer sent".to_owned(), |value| {
                            format!("value {}, which was never sent to this partition", ctx.value_name(value))
                        });
                        vec![format!("offset {}: {what}", read.offset), index.describe_poll(ctx, *at)]
                    });
                    continue;
                };
                integrity.opportunity(1);
                future.opportunity(1);
                let evidence =
                    |what: String| vec![what, index.describe_send(ctx, send_at), index.describe_poll(ctx, *at)];
                if read.digest != send.digest {
                    integrity.find(RECORD_INTEGRITY, ctx, None, Some(time.0), || {
                        let (was, is) = (send.digest, read.digest);
                        evidence(format!(
                            "offset {}: sent with digest {was:016x}, read with digest {is:016x}",
                            read.offset
                        ))
                    });
                }
                if index.ended(*at).is_some_and(|returned| returned < sender.invoked) {
                    future.find(FUTURE_READ, ctx, None, Some(time.0), || {
                        let (read_at, sent) = (ctx.time(time), ctx.time(sender.invoked));
                        evidence(format!("offset {}: read by {read_at}, but sent only at {sent}", read.offset))
                    });
                }
                if sender.outcome == Outcome::Fail {
                    failed.find(FAILED_WRITE_READ, ctx, None, Some(time.0), || {
                        evidence(format!(
                            "offset {}: value {} was read, but its send was rejected",
                            read.offset,
                            ctx.value_name(send.value)
                        ))
                    });
                }
            }
        }
    }
    vec![garbage, future, integrity, failed]
}
