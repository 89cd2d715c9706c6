//! Does many requests of the runner concurrently, so that the simulated time does not grow with their number.

use futures_util::future::join_all;

/// Up to this many items are done one after another.
const ROUNDS: usize = 16;

pub(crate) fn round_size(items: usize) -> usize {
    items.div_ceil(ROUNDS).max(1)
}

/// Does the work for all items in a bounded number of rounds. Returns the results in the order of the items.
pub(crate) async fn in_rounds<'a, T, F: Future>(items: &'a [T], mut work: impl FnMut(&'a T) -> F) -> Vec<F::Output> {
    let mut results = Vec::with_capacity(items.len());
    for round in items.chunks(round_size(items.len())) {
        let futures: Vec<F> = round.iter().map(&mut work).collect();
        results.extend(join_all(futures).await);
    }
    results
}
