//! A map for threads and objects, which each call looks up many times.

use crate::kernel::prelude::*;
use core::cell::Cell;

const HINTS: usize = 256;

/// Sorted by id.
pub(crate) struct ById<T> {
    entries: Vec<(Id, Box<T>)>,
    /// Where an id with these low bits was found last.
    hints: [Cell<u16>; HINTS],
}

impl<T> Default for ById<T> {
    fn default() -> Self {
        ById { entries: Vec::new(), hints: [const { Cell::new(0) }; HINTS] }
    }
}

impl<T> ById<T> {
    fn find(&self, id: Id) -> Result<usize, usize> {
        let hint = &self.hints[id as usize % HINTS];
        if self.entries.get(usize::from(hint.get())).is_some_and(|(known, _)| *known == id) {
            return Ok(hint.get().into());
        }
        self.entries.binary_search_by_key(&id, |(known, _)| *known).inspect(|at| hint.set(*at as u16))
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn get(&self, id: Id) -> Option<&T> {
        Some(&self.entries[self.find(id).ok()?].1)
    }

    pub(crate) fn get_mut(&mut self, id: Id) -> Option<&mut T> {
        self.find(id).ok().map(|at| &mut *self.entries[at].1)
    }

    pub(crate) fn insert(&mut self, id: Id, value: T) {
        self.entries.insert(self.find(id).expect_err("an id is used twice"), (id, Box::new(value)));
    }

    pub(crate) fn remove(&mut self, id: Id) -> Option<T> {
        Some(*self.entries.remove(self.find(id).ok()?).1)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Id, &T)> {
        self.entries.iter().map(|(id, value)| (id, &**value))
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.entries.iter_mut().map(|(_, value)| &mut **value)
    }
}

impl<T> core::ops::Index<&Id> for ById<T> {
    type Output = T;

    fn index(&self, id: &Id) -> &T {
        self.get(*id).expect("unknown id")
    }
}
