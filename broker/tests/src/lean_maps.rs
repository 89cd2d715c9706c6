//! `LeanMap` and `LeanSet` behave as the B-trees of the standard library do.

use broker_types::lean::{LeanMap, LeanSet};
use proptest::collection::vec;
use proptest::prelude::*;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound::{Excluded, Included, Unbounded};

/// Evaluates an expression with both collections, and compares the results.
macro_rules! same {
    ($lean:ident, $tree:ident, |$it:ident| $result:expr) => {
        assert_eq!(same!(&mut $lean, $it, $result), same!(&mut $tree, $it, $result))
    };
    ($collection:expr, $it:ident, $result:expr) => {{
        let $it = $collection;
        $result
    }};
}

/// Takes items from either end, as the bits of `ends` say.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>, ends: u8) -> Vec<T> {
    (0..).map_while(|turn| if ends.rotate_left(turn) & 1 == 0 { items.next() } else { items.next_back() }).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_map_gives_the_results_of_a_tree(first in vec(any::<(u8, u8)>(), 0..300), steps in vec((0..14, any::<(u8, u8)>()), 0..60)) {
        let (mut lean, mut tree) = (LeanMap::from_iter(first.clone()), BTreeMap::from_iter(first));
        for (kind, (key, value)) in steps {
            let (low, high) = (key.min(value), key.max(value));
            match kind {
                0 => same!(lean, tree, |map| map.insert(key, value)),
                1 => same!(lean, tree, |map| (map.remove(&key), map.remove_entry(&value))),
                2 => same!(lean, tree, |map| (map.pop_first(), map.pop_last())),
                3 => same!(lean, tree, |map| *map.entry(key).and_modify(|old| *old ^= 1).or_insert(value)),
                4 => same!(lean, tree, |map| (*map.entry(key).or_default(), *map.entry(value).or_insert_with_key(|key| *key))),
                5 => same!(lean, tree, |map| map.first_entry().map(|entry| (*entry.key(), entry.remove()))),
                6 => same!(lean, tree, |map| map.values_mut().map(|old| std::mem::replace(old, *old ^ key)).last()),
                7 => same!(lean, tree, |map| { map.retain(|key, old| *key < low || *old > high); map.len() }),
                8 => assert!(lean.drain(low..high).eq(tree.extract_if(low..high, |_, _| true))),
                9 => assert!(lean.extract_if(|_, old| *old > key).take(40).eq(tree.extract_if(.., |_, old| *old > key).take(40))),
                10 => same!(lean, tree, |map| { map.extend((low..high).map(|key| (key, value))); map.len() }),
                11 => same!(lean, tree, |map| { map.extend((low..high).rev().map(|key| (key, value))); map.len() }),
                12 => assert_eq!(lean.last_value_mut(), tree.values_mut().next_back()),
                _ => {
                    for start in [Included(low), Excluded(low), Unbounded] {
                        for end in [Included(high), Excluded(high), Unbounded].into_iter().filter(|_| low < high) {
                            same!(lean, tree, |map| from_both_ends(map.range((start, end)), key));
                        }
                    }
                }
            }
            same!(lean, tree, |map| (map.len(), map.get(&key), map.first_key_value(), map.last_key_value()));
            same!(lean, tree, |map| (from_both_ends(map.iter(), value), map.range(key..key).count()));
        }

        same!(lean, tree, |map| (format!("{map:?}"), BuildHasherDefault::<DefaultHasher>::new().hash_one(&map)));
        let json = serde_json::to_string(&tree).unwrap();
        assert_eq!(serde_json::to_string(&lean).unwrap(), json);
        assert_eq!(serde_json::from_str::<LeanMap<u8, u8>>(&json).unwrap(), lean);
        assert!(lean.into_iter().eq(tree));
    }

    #[test]
    fn two_sets_give_the_results_of_two_trees(items in [vec(0..6_u8, 0..9), vec(0..6_u8, 0..9)]) {
        let (mut lean, mut tree) = (items.clone().map(LeanSet::from_iter), items.map(BTreeSet::from_iter));
        same!(lean, tree, |two| (two[0].cmp(&two[1]), two[0] == two[1], format!("{two:?}")));
        same!(lean, tree, |two| (two[0].is_subset(&two[1]), two[0].is_superset(&two[1]), two[0].is_disjoint(&two[1])));
        same!(lean, tree, |two| (Vec::from_iter(two[0].difference(&two[1])), Vec::from_iter(two[0].intersection(&two[1]))));
        same!(lean, tree, |two| (two[0].insert(1), two[0].replace(2), two[0].take(&3), two[0].remove(&4)));
        same!(lean, tree, |two| serde_json::to_string(two).unwrap());
    }
}

/// Dropping a channel wakes a task, so this order is part of a run.
#[test]
fn entries_are_dropped_in_the_order_of_their_keys() {
    struct Noted<'a>(u8, &'a RefCell<Vec<u8>>);
    impl Drop for Noted<'_> {
        fn drop(&mut self) {
            self.1.borrow_mut().push(self.0);
        }
    }

    let dropped = RefCell::default();
    drop(LeanMap::from_iter((0..200).rev().map(|key| (key, Noted(key, &dropped)))));
    assert_eq!(dropped.into_inner(), Vec::from_iter(0..200));
}
