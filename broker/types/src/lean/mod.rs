//! Maps, sets and sorting that compile to little code. For the crates of this workspace; not a stable interface.
//!
//! Generic code is compiled again for each type that uses it, and we have hundreds of types of maps and comparisons.

mod iter;
mod map;
mod set;
mod sort;

pub use iter::Iter;
pub use map::{Entry, LeanMap};
pub use set::LeanSet;
pub use sort::LeanSort;

use std::collections::{BTreeMap, BTreeSet};

/// The collections whose `collect` compiles a whole sort. Released signatures have them.
pub trait Tree: Default {}

impl<K, V> Tree for BTreeMap<K, V> {}
impl<T> Tree for BTreeSet<T> {}

pub trait LeanCollect: Iterator + Sized {
    /// Collects into a B-tree by inserting each item. Of equal keys, the last value stays.
    fn lean_collect<C: Tree + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> LeanCollect for I {}
