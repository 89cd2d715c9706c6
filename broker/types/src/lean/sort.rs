//! The standard library compiles about 10 KB of sorting for each comparison. All uses of this module share one copy. It is
//! slower, so sorts that show in a profile keep their own.

use std::cmp::Ordering;

/// Slices of up to this length are sorted without an allocation.
const SHORT: usize = 16;

/// The stable sorts of slices, with the same results.
pub trait LeanSort<T> {
    fn lean_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn lean_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.lean_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    fn lean_sort(&mut self)
    where
        T: Ord,
    {
        self.lean_sort_by(T::cmp);
    }
}

impl<T> LeanSort<T> for [T] {
    fn lean_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering) {
        sort(self.len(), &mut Slice { items: self, compare });
    }
}

/// A slice without its type.
trait Indexed {
    fn compare(&mut self, a: usize, b: usize) -> Ordering;
    fn swap(&mut self, a: usize, b: usize);
}

struct Slice<'a, T, F> {
    items: &'a mut [T],
    compare: F,
}

impl<T, F: FnMut(&T, &T) -> Ordering> Indexed for Slice<'_, T, F> {
    fn compare(&mut self, a: usize, b: usize) -> Ordering {
        (self.compare)(&self.items[a], &self.items[b])
    }

    fn swap(&mut self, a: usize, b: usize) {
        self.items.swap(a, b);
    }
}

/// Sorts the indexes, and then moves the items along the cycles of that permutation.
fn sort(len: usize, items: &mut dyn Indexed) {
    if (1..len).all(|index| items.compare(index - 1, index).is_le()) {
        return;
    }
    let mut short: [usize; SHORT] = std::array::from_fn(|index| index);
    let sources = if len <= SHORT { &mut short[..len] } else { &mut Vec::from_iter(0..len)[..] };
    sources.sort_by(|a, b| items.compare(*a, *b));
    for start in 0..len {
        let mut target = start;
        loop {
            let source = std::mem::replace(&mut sources[target], target);
            if source == start {
                break;
            }
            items.swap(target, source);
            target = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lean::LeanCollect;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn results_equal_those_of_the_standard_library(pairs in prop::collection::vec((0..9_u8, any::<u8>()), 0..4 * SHORT)) {
            let (mut lean, mut standard) = (pairs.clone(), pairs.clone());
            lean.lean_sort_by_key(|(key, _)| *key);
            standard.sort_by_key(|(key, _)| *key);
            prop_assert_eq!(lean, standard);
            prop_assert_eq!(pairs.iter().copied().lean_collect::<BTreeMap<_, _>>(), BTreeMap::from_iter(pairs));
        }
    }
}
