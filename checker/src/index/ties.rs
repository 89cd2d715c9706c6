//! The order of a session's operations that meet in one instant.
//!
//! A client that waits for a response often invokes its next operation without any time passing. By their times alone, the
//! two would be concurrent, and a commit could explain the result of the lookup before it.

use crate::evidence::history::{Op, SimTime};

/// For each operation, whether it returned before all that were invoked in the instant of its return.
///
/// That is known if they all follow it in its own session. An operation without a duration never qualifies, because it
/// is one of them itself.
pub(super) fn returned_first(ops: &[Op]) -> Vec<bool> {
    let mut invoked: Vec<(SimTime, usize)> = ops.iter().map(|op| op.invoked).zip(0..).collect();
    invoked.sort();
    // The first invocation of each instant in which only one session invoked anything.
    let firsts: Vec<(SimTime, usize)> = invoked
        .chunk_by(|a, b| a.0 == b.0)
        .filter(|instant| instant.iter().all(|(_, at)| ops[*at].session == ops[instant[0].1].session))
        .map(|instant| instant[0])
        .collect();
    let is_first = |(at, op): (usize, &Op)| {
        let found = firsts.binary_search_by_key(&op.returned, |(time, _)| Some(*time));
        found.map(|found| firsts[found].1).is_ok_and(|next| at < next && ops[next].session == op.session)
    };
    ops.iter().enumerate().map(is_first).collect()
}
