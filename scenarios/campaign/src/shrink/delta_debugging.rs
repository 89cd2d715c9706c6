//! Delta debugging: the search behind each reduction, whether of a scenario, of a hunt's faults or of the sites of delays.
//!
//! The caller decides how many runs answer a question. One is enough where a seed repeats its run.

/// The most chunks that are offered at once, so that spare jobs can work ahead.
const BATCH: usize = 16;

/// Makes as many of `count` edits as possible: all at once, then halves, quarters and so on.
///
/// `adopt` gets candidates, each as the indexes of its edits, and returns the position of the first that still fails.
pub(crate) fn make_edits(count: usize, adopt: &mut dyn FnMut(&[Vec<usize>]) -> Option<usize>) {
    // The last ones come first: a run stays the same up to the first step that is removed.
    let mut open: Vec<usize> = (0..count).rev().collect();
    let mut made = Vec::new();
    let mut size = count;

    while size > 0 {
        let mut next = 0;
        while next * size < open.len() {
            let chunks = open.chunks(size).skip(next).take(BATCH);
            let mut candidates: Vec<_> = chunks.map(|chunk| [&made[..], chunk].concat()).collect();
            match adopt(&candidates) {
                Some(found) => {
                    made = candidates.swap_remove(found);
                    next += found + 1;
                }
                None => next += BATCH,
            }
        }

        open.retain(|index| !made.contains(index));
        size = if size == 1 { 0 } else { size.min(open.len()).div_ceil(2) };
    }
}

/// Offers ever fewer of `items` to `still_fails`, but never none.
pub(crate) fn remove_items<T: Clone>(items: &[T], still_fails: &mut dyn FnMut(Vec<T>) -> bool) {
    make_edits(items.len(), &mut |candidates| {
        candidates.iter().position(|removed| {
            let kept = (0..items.len()).filter(|index| !removed.contains(index));
            removed.len() < items.len() && still_fails(kept.map(|index| items[index].clone()).collect())
        })
    });
}
