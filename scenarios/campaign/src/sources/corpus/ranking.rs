//! The order in which a corpus runs on Apache Kafka, where there is only time for its beginning.

use super::guide::importance;
use super::pool::{Entry, Pool};
use std::sync::Arc;

/// Returns the `candidates`, each time the one whose signals are the rarest per event. A signal counts only for its first entry.
pub(super) fn rarest_first(pool: &Pool, candidates: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
    let mut unseen = pool.counts();
    // A gain can only fall, so it is computed again only when its entry is on top.
    let mut queue = std::collections::BinaryHeap::from_iter((0..candidates.len()).map(|index| (u64::MAX, index)));
    let mut order = Vec::new();
    while let Some((former, index)) = queue.pop() {
        let entry = &candidates[index];
        let rarities =
            entry.signals.iter().filter_map(|signal| Some((importance(signal) << 32) / unseen.get(&signal)?));
        let gain = rarities.sum::<u64>() / entry.events.max(1);
        if gain < former {
            queue.push((gain, index));
            continue;
        }
        entry.signals.iter().for_each(|signal| _ = unseen.remove(&signal));
        order.push(entry.clone());
    }
    order
}
