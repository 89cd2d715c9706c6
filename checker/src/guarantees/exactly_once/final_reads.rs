//! The committed records of a partition at the end of a run.

use crate::evidence::context::Context;
use crate::evidence::history::{Isolation, ValueId};
use crate::index::Index;
use broker_types::{Offset, TopicIdPartition};

/// Returns them by offset; `None` if no final read with read_committed reached the end. Without transactions in the
/// partition, any isolation level will do.
pub(crate) fn committed(
    index: &Index<'_>,
    ctx: &Context,
    partition: TopicIdPartition,
) -> Option<Vec<(Offset, ValueId)>> {
    let view = index.partitions.get(&partition).filter(|_| ctx.final_reads_reached_end.contains(&partition))?;
    let all_count = !view.has_transactions;
    let polls = view.polls.iter().map(|at| index.poll(*at).1);
    let mut polls =
        polls.filter(|poll| poll.is_final && (all_count || poll.isolation == Isolation::ReadCommitted)).peekable();
    polls.peek()?;
    let mut found: Vec<(Offset, ValueId)> =
        polls.flat_map(|poll| &poll.records).filter_map(|read| Some((read.offset, read.value?))).collect();
    found.sort();
    found.dedup();
    Some(found)
}
