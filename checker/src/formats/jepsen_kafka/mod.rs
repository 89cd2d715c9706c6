//! Judges histories of Jepsen's Kafka workload.
//!
//! A history is [converted](convert) to a [`History`](crate::History) and then goes through the same checks as our own runs.
//! Jepsen's files say nothing about brokers or the configuration. These assumptions replace that information:
//!
//! - Producers are idempotent and use acks=all, and no node lost data. So there is no excuse for a lost or duplicate record.
//! - Consumers use read_committed, and start at the beginning of a partition (`auto.offset.reset=earliest`). So some consumer
//!   must receive each record.

mod convert;

use crate::evidence::context::Context;
use crate::evidence::history::History;
use crate::registry::{RECORD_INTEGRITY, UNRESOLVED_OP};
use crate::verdict::CheckResult;
use checker_histories::readers::Operations;

/// Judges a history of `:send`, `:poll`, `:txn`, `:assign` and `:subscribe` with `judge`.
///
/// # Errors
/// Reports the line of the first other operation, or of the first value that is sent to the same key again.
pub(crate) fn judge(
    operations: &Operations<'_>,
    judge: impl FnOnce(&History, &Context) -> Vec<CheckResult>,
) -> Result<Vec<CheckResult>, String> {
    let (history, ctx) = convert::convert(operations)?;
    let mut results = judge(&history, &ctx);
    // Jepsen records no headers or timestamps. Its clients give up on operations, and their processes never return from them.
    results.retain(|result| ![RECORD_INTEGRITY.id, UNRESOLVED_OP.id].contains(&result.id.as_str()));
    // Times in the converted history are only an order.
    results.iter_mut().flat_map(|result| &mut result.violations).for_each(|violation| violation.at_ns = None);
    Ok(results)
}
