//! An ordered map in sorted chunks.

use super::iter::{Cursor, IntoKeys, IntoValues, Iter, IterMut, Keys, Range, Values, ValuesMut};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds};

/// No chunk is split before it has this many entries.
const CHUNK: usize = 32;

/// A map with the methods of `BTreeMap`. It iterates, prints, compares, hashes, serializes and drops in the same way.
///
/// A lookup takes logarithmic time. A change moves the entries of one chunk, and sometimes the list of chunks. Chunks grow with
/// that list, so that the average cost grows with the cube root of the size.
#[derive(Clone)]
pub struct LeanMap<K, V> {
    /// None is empty.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

/// Where an entry is or would be. `index` can be the length of the chunk.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    chunk: usize,
    index: usize,
}

fn is_full(entries: usize, chunks: usize) -> bool {
    entries >= CHUNK && entries * entries > chunks
}

impl<K, V> LeanMap<K, V> {
    #[must_use]
    pub const fn new() -> Self {
        LeanMap { chunks: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { cursor: Cursor { front: &[], middle: &self.chunks, back: &[] }, len: self.len }
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys { cursor: Cursor { front: &[], middle: &self.chunks, back: &[] }, len: self.len }
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values { cursor: Cursor { front: &[], middle: &self.chunks, back: &[] }, len: self.len }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut { front: [].iter_mut(), rest: self.chunks.iter_mut() }
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut())
    }

    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.into_iter())
    }

    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.into_iter())
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        let [chunk, ..] = &*self.chunks else { return None };
        let [(key, value), ..] = &**chunk else { return None };
        Some((key, value))
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        let [.., chunk] = &*self.chunks else { return None };
        let [.., (key, value)] = &**chunk else { return None };
        Some((key, value))
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.len == 0 { None } else { Some(OccupiedEntry { map: self, at: Position::default() }) }
    }

    pub fn last_value_mut(&mut self) -> Option<&mut V> {
        Some(&mut self.chunks.last_mut()?.last_mut()?.1)
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.len == 0 { None } else { Some(self.remove_at(Position::default())) }
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let end = self.end();
        Some(self.remove_at(Position { index: end.index.checked_sub(1)?, ..end }))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let mut at = Position::default();
        while self.remove_next(&mut at, &mut |key, value| !keep(key, value)).is_some() {}
    }

    /// Removes the entries that are taken, as the iterator reaches them.
    pub fn extract_if(&mut self, mut take: impl FnMut(&K, &mut V) -> bool) -> impl Iterator<Item = (K, V)> {
        let mut at = Position::default();
        std::iter::from_fn(move || self.remove_next(&mut at, &mut take))
    }

    /// Removes the first entry from `at` on that is taken, and leaves `at` behind it.
    #[inline(never)]
    fn remove_next(&mut self, at: &mut Position, take: &mut dyn FnMut(&K, &mut V) -> bool) -> Option<(K, V)> {
        while at.chunk < self.chunks.len() {
            let chunk = self.chunks.as_mut_slice()[at.chunk].as_mut_slice();
            while at.index < chunk.len() {
                let (key, value) = &mut chunk[at.index];
                if take(key, value) {
                    return Some(self.remove_at(*at));
                }
                at.index += 1;
            }
            *at = Position { chunk: at.chunk + 1, index: 0 };
        }
        None
    }

    fn end(&self) -> Position {
        match &*self.chunks {
            [earlier @ .., last] => Position { chunk: earlier.len(), index: last.len() },
            [] => Position::default(),
        }
    }

    // The compiler indexes a slice itself. For a `Vec`, it generates several functions for each type.
    fn at(&self, at: Position) -> &(K, V) {
        &self.chunks.as_slice()[at.chunk].as_slice()[at.index]
    }

    fn value_at(&mut self, at: Position) -> &mut V {
        &mut self.chunks.as_mut_slice()[at.chunk].as_mut_slice()[at.index].1
    }

    #[inline(never)]
    fn insert_at(&mut self, mut at: Position, key: K, value: V) -> &mut V {
        let count = self.chunks.len();
        if count == 0 {
            self.chunks.insert(0, Vec::new());
        } else if let chunk = &mut self.chunks.as_mut_slice()[at.chunk]
            && is_full(chunk.len(), count)
        {
            // Keys often ascend, and then they leave full chunks behind.
            let next = at.chunk + 1;
            let kept = if next == count && at.index == chunk.len() { at.index } else { chunk.len() / 2 };
            let rest = chunk.split_off(kept);
            self.chunks.insert(next, rest);
            if at.index >= kept {
                at = Position { chunk: next, index: at.index - kept };
            }
        }

        self.len += 1;
        &mut self.chunks.as_mut_slice()[at.chunk].insert_mut(at.index, (key, value)).1
    }

    #[inline(never)]
    fn remove_at(&mut self, at: Position) -> (K, V) {
        self.len -= 1;
        let chunk = &mut self.chunks.as_mut_slice()[at.chunk];
        // Chunks are never merged, so a few survivors must not hold the memory of a full one.
        if chunk.len() < chunk.capacity() / 8 {
            chunk.shrink_to_fit();
        }

        let entry = chunk.remove(at.index);
        if chunk.is_empty() {
            self.chunks.remove(at.chunk);
        }
        entry
    }

    /// The position of `key`, or where it would be inserted.
    #[inline(never)]
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let chunks = self.chunks.as_slice();
        if self.len == 0 {
            return Err(Position::default());
        }

        // The last chunk that does not begin after the key, or else the first.
        let (mut chunk, mut end) = (0, chunks.len());
        while end - chunk > 1 {
            let middle = chunk.midpoint(end);
            match key.cmp(chunks[middle].as_slice()[0].0.borrow()) {
                Ordering::Less => end = middle,
                Ordering::Equal | Ordering::Greater => chunk = middle,
            }
        }

        let entries = chunks[chunk].as_slice();
        let (mut start, mut end) = (0, entries.len());
        while start < end {
            let index = start.midpoint(end);
            match key.cmp(entries[index].0.borrow()) {
                Ordering::Less => end = index,
                Ordering::Equal => return Ok(Position { chunk, index }),
                Ordering::Greater => start = index + 1,
            }
        }
        Err(Position { chunk, index: start })
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    #[inline(never)]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(&self.at(at).1)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        let (key, value) = self.at(at);
        Some((key, value))
    }

    #[inline(never)]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(self.value_at(at))
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(self.remove_at(at).1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(self.remove_at(at))
    }

    /// # Panics
    /// If the range has entries between its end and a later start.
    pub fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        Range(self.between(range.start_bound(), range.end_bound()))
    }

    #[inline(never)]
    fn between<Q: Ord + ?Sized>(&self, start: Bound<&Q>, end: Bound<&Q>) -> Cursor<'_, (K, V)>
    where
        K: Borrow<Q>,
    {
        let start = match start {
            Bound::Included(key) => before(self.find(key)),
            Bound::Excluded(key) => after(self.find(key)),
            Bound::Unbounded => Position::default(),
        };
        let end = match end {
            Bound::Included(key) => after(self.find(key)),
            Bound::Excluded(key) => before(self.find(key)),
            Bound::Unbounded => self.end(),
        };

        let chunks = if self.len == 0 { &[] } else { &self.chunks[start.chunk..=end.chunk] };
        match chunks {
            [] => Cursor { front: &[], middle: &[], back: &[] },
            [only] => Cursor { front: &only[start.index..end.index], middle: &[], back: &[] },
            [first, middle @ .., last] => Cursor { front: &first[start.index..], middle, back: &last[..end.index] },
        }
    }
}

fn before(found: Result<Position, Position>) -> Position {
    let (Ok(at) | Err(at)) = found;
    at
}

fn after(found: Result<Position, Position>) -> Position {
    found.map_or_else(|vacant| vacant, |at| Position { index: at.index + 1, ..at })
}

impl<K: Ord, V> LeanMap<K, V> {
    #[inline(never)]
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => Some(std::mem::replace(self.value_at(at), value)),
            Err(at) => {
                self.insert_at(at, key, value);
                None
            }
        }
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.find(&key) {
            Ok(at) => Entry::Occupied(OccupiedEntry { map: self, at }),
            Err(at) => Entry::Vacant(VacantEntry { map: self, at, key }),
        }
    }

    /// Removes the entries of a range, as the iterator reaches them.
    pub fn drain(&mut self, range: impl RangeBounds<K>) -> impl Iterator<Item = (K, V)> {
        std::iter::from_fn(move || {
            let (key, _) = self.range((range.start_bound(), range.end_bound())).next()?;
            Some(self.remove_at(before(self.find(key))))
        })
    }

    pub fn append(&mut self, other: &mut Self) {
        self.extend(std::mem::take(other));
    }
}

pub enum Entry<'a, K, V> {
    Occupied(OccupiedEntry<'a, K, V>),
    Vacant(VacantEntry<'a, K, V>),
}

pub struct OccupiedEntry<'a, K, V> {
    map: &'a mut LeanMap<K, V>,
    at: Position,
}

pub struct VacantEntry<'a, K, V> {
    map: &'a mut LeanMap<K, V>,
    at: Position,
    key: K,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert(self, value: V) -> &'a mut V {
        match self {
            Entry::Occupied(OccupiedEntry { map, at }) => map.value_at(at),
            Entry::Vacant(VacantEntry { map, at, key }) => map.insert_at(at, key, value),
        }
    }

    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Entry::Occupied(OccupiedEntry { map, at }) => map.value_at(at),
            Entry::Vacant(VacantEntry { map, at, key }) => map.insert_at(at, key, value()),
        }
    }

    pub fn or_insert_with_key(self, value: impl FnOnce(&K) -> V) -> &'a mut V {
        match self {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let value = value(&entry.key);
                entry.insert(value)
            }
        }
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        match self {
            Entry::Occupied(OccupiedEntry { map, at }) => map.value_at(at),
            Entry::Vacant(VacantEntry { map, at, key }) => map.insert_at(at, key, V::default()),
        }
    }

    pub fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Entry::Occupied(entry) = &mut self {
            modify(entry.get_mut());
        }
        self
    }
}

impl<'a, K, V> OccupiedEntry<'a, K, V> {
    pub fn key(&self) -> &K {
        &self.map.at(self.at).0
    }

    pub fn get(&self) -> &V {
        &self.map.at(self.at).1
    }

    pub fn get_mut(&mut self) -> &mut V {
        self.map.value_at(self.at)
    }

    pub fn into_mut(self) -> &'a mut V {
        self.map.value_at(self.at)
    }

    pub fn remove(self) -> V {
        self.map.remove_at(self.at).1
    }
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    pub fn insert(self, value: V) -> &'a mut V {
        self.map.insert_at(self.at, self.key, value)
    }
}

impl<K, V> IntoIterator for LeanMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    #[inline(never)]
    fn into_iter(mut self) -> Self::IntoIter {
        let mut all = Vec::with_capacity(self.len);
        for chunk in &mut self.chunks {
            all.append(chunk);
        }
        all.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a LeanMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut LeanMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K, V> Default for LeanMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Ord, V> Extend<(K, V)> for LeanMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<'a, K: Ord + Copy, V: Copy> Extend<(&'a K, &'a V)> for LeanMap<K, V> {
    fn extend<I: IntoIterator<Item = (&'a K, &'a V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(*key, *value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for LeanMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for LeanMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for LeanMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

// Equal maps can have different chunks, so comparisons cannot be derived.
impl<K: PartialEq, V: PartialEq> PartialEq for LeanMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let mut others = other.iter();
        self.len == other.len && self.iter().all(|entry| others.next() == Some(entry))
    }
}

impl<K: Eq, V: Eq> Eq for LeanMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for LeanMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for LeanMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for LeanMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len);
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for LeanMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Serialize, V: Serialize> Serialize for LeanMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for LeanMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Filling(Self::new()))
    }
}

struct Filling<K, V>(LeanMap<K, V>);

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for Filling<K, V> {
    type Value = LeanMap<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self::Value, A::Error> {
        while let Some((key, value)) = entries.next_entry()? {
            self.0.insert(key, value);
        }
        Ok(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insertion_among_a_million_entries_moves_a_few_hundred_on_average() {
        const COUNT: u32 = 1_000_000;
        for key_of in [|index| index, |index| COUNT - index, u32::reverse_bits] {
            let (mut map, mut moved) = (LeanMap::new(), 0);
            for key in (0..COUNT).map(key_of) {
                let (at, chunks) = (before(map.find(&key)), map.chunks.len());
                moved += map.chunks.get(at.chunk).map_or(0, Vec::len);
                map.insert(key, ());
                moved += (map.chunks.len() - chunks) * chunks;
            }
            assert!(moved / map.len() < 500, "{moved} in {} chunks", map.chunks.len());
        }
    }

    #[test]
    fn survivors_do_not_keep_the_memory_of_removed_entries() {
        let mut map = LeanMap::from_iter((0..10_000).map(|key| (key, ())));
        map.retain(|key, ()| key % CHUNK == 0);
        assert!(map.chunks.iter().map(Vec::capacity).sum::<usize>() <= 8 * map.len());
    }
}
