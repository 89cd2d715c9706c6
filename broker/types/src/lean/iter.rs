//! The iterators of [`LeanMap`](super::LeanMap). `Flatten` would do the same with several times as much code for each use.

use std::{slice, vec};

/// The entries of `front`, of each chunk of `middle`, and of `back`. No chunk of `middle` is empty.
pub(super) struct Cursor<'a, T> {
    pub(super) front: &'a [T],
    pub(super) middle: &'a [Vec<T>],
    pub(super) back: &'a [T],
}

impl<T> Clone for Cursor<'_, T> {
    fn clone(&self) -> Self {
        Cursor { ..*self }
    }
}

impl<'a, T> Cursor<'a, T> {
    #[inline(never)]
    fn next(&mut self) -> Option<&'a T> {
        match (self.front, self.middle) {
            ([], [chunk, later @ ..]) => (self.front, self.middle) = (chunk, later),
            ([], []) => (self.front, self.back) = (self.back, &[]),
            _ => {}
        }
        let [first, rest @ ..] = self.front else { return None };
        self.front = rest;
        Some(first)
    }

    #[inline(never)]
    fn next_back(&mut self) -> Option<&'a T> {
        match (self.back, self.middle) {
            ([], [earlier @ .., chunk]) => (self.back, self.middle) = (chunk, earlier),
            ([], []) => (self.back, self.front) = (self.front, &[]),
            _ => {}
        }
        let [rest @ .., last] = self.back else { return None };
        self.back = rest;
        Some(last)
    }
}

/// Defines iterators over all entries of a map, each with its view of an entry.
macro_rules! borrowing {
    ($($name:ident: $item:ty, $entry:pat => $view:expr;)*) => {$(
        pub struct $name<'a, K, V> {
            pub(super) cursor: Cursor<'a, (K, V)>,
            pub(super) len: usize,
        }

        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                $name { cursor: self.cursor.clone(), len: self.len }
            }
        }

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.len = self.len.checked_sub(1)?;
                match self.cursor.next() {
                    Some($entry) => Some($view),
                    None => None,
                }
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                (self.len, Some(self.len))
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<'a, K, V> DoubleEndedIterator for $name<'a, K, V> {
            fn next_back(&mut self) -> Option<$item> {
                self.len = self.len.checked_sub(1)?;
                self.cursor.next_back().map(|$entry| $view)
            }
        }

        impl<K, V> ExactSizeIterator for $name<'_, K, V> {}
    )*};
}

borrowing! {
    Iter: (&'a K, &'a V), (key, value) => (key, value);
    Keys: &'a K, (key, _) => key;
    Values: &'a V, (_, value) => value;
}

/// Defines iterators over a part of a map, whose length is unknown.
macro_rules! ranges {
    ($($name:ident: $item:ty, $entry:pat => $view:expr;)*) => {$(
        pub struct $name<'a, K, V>(pub(super) Cursor<'a, (K, V)>);

        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                $name(self.0.clone())
            }
        }

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $entry = self.0.next()?;
                Some($view)
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<'a, K, V> DoubleEndedIterator for $name<'a, K, V> {
            fn next_back(&mut self) -> Option<$item> {
                let $entry = self.0.next_back()?;
                Some($view)
            }
        }
    )*};
}

ranges! {
    Range: (&'a K, &'a V), (key, value) => (key, value);
    KeyRange: &'a K, (key, _) => key;
}

pub struct IterMut<'a, K, V> {
    pub(super) front: slice::IterMut<'a, (K, V)>,
    pub(super) rest: slice::IterMut<'a, Vec<(K, V)>>,
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.front.next() {
                return Some((key, value));
            }
            self.front = self.rest.next()?.iter_mut();
        }
    }
}

pub struct ValuesMut<'a, K, V>(pub(super) IterMut<'a, K, V>);

impl<'a, K, V> Iterator for ValuesMut<'a, K, V> {
    type Item = &'a mut V;

    fn next(&mut self) -> Option<&'a mut V> {
        Some(self.0.next()?.1)
    }
}

/// Defines iterators that own the entries, and return one half of each.
macro_rules! owning {
    ($($name:ident: $item:ty, $half:tt;)*) => {$(
        pub struct $name<K, V>(pub(super) vec::IntoIter<(K, V)>);

        impl<K, V> Iterator for $name<K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                Some(self.0.next()?.$half)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }
        }

        impl<K, V> DoubleEndedIterator for $name<K, V> {
            fn next_back(&mut self) -> Option<$item> {
                Some(self.0.next_back()?.$half)
            }
        }

        impl<K, V> ExactSizeIterator for $name<K, V> {}
    )*};
}

owning! {
    IntoKeys: K, 0;
    IntoValues: V, 1;
}
