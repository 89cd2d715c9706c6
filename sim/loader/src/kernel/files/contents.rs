//! The bytes of the guest's own files, in sparse real files in memory.
//!
//! Most share one real file, because real descriptors are few. A file that is mapped gets its own, so that Linux raises SIGBUS
//! beyond its end.

use crate::kernel::access::chunks;
use crate::kernel::prelude::*;

/// The room for each file in the shared one.
const SLOT: u64 = 1 << 30;
const NO_MEMORY: &str = "the machine has no memory or no descriptor for the simulated files";
/// The hash of a page that `write` has changed since it was compared.
const UNKNOWN: u64 = 1;

#[derive(Default)]
struct Content {
    size: u64,
    /// What counts against the limit: the bytes that were written, but at most the size.
    used: u64,
    own_file: Option<u64>,
}

/// A file that the guest can change without a call.
struct Mapped {
    mappings: u32,
    /// The hash of each page as the host's disk has it, by position. Pages of zeros are left out.
    pages: BTreeMap<u64, u64>,
}

#[derive(Default)]
pub(crate) struct Contents {
    store: u64,
    files: BTreeMap<u32, Content>,
    mapped: BTreeMap<u32, Mapped>,
    pub(crate) used_bytes: u64,
    pub(crate) next_write_back: u64,
}

fn hash(page: &[u8]) -> u64 {
    let (words, rest) = page.as_chunks();
    words.iter().map(|word| u64::from_le_bytes(*word)).chain(rest.iter().map(|byte| (*byte).into())).fold(0, mix)
}

impl Contents {
    pub(crate) fn create_store(&mut self) {
        self.store = calls::memory_file(SLOT << 32).expect(NO_MEMORY);
    }

    /// The filled parts of all files, by inode and position.
    pub(crate) fn all_pieces(&self) -> Vec<(u32, u64, Vec<u8>)> {
        let pieces_of = |(&inode, content): (&u32, &Content)| {
            self.pieces(inode, content.size).map(move |(position, data)| (inode, position, data))
        };
        self.files.iter().flat_map(pieces_of).collect()
    }

    /// Creates the real files again in another process. None of them is mapped.
    pub(crate) fn recreate(&mut self, pieces: Vec<(u32, u64, Vec<u8>)>) {
        self.create_store();
        for content in self.files.values_mut() {
            content.own_file = content.own_file.map(|_former| calls::memory_file(content.size).expect(NO_MEMORY));
        }
        for (inode, position, data) in pieces {
            let (file, origin) = self.place_of(inode);
            calls::write_at(file, origin + position, &data).expect(NO_MEMORY);
        }
    }

    pub(crate) fn place_of(&self, inode: u32) -> memory::Backing {
        self.files
            .get(&inode)
            .and_then(|content| content.own_file)
            .map_or((self.store, u64::from(inode) * SLOT), |file| (file, 0))
    }

    /// The parts of a file that are not holes, with their positions. Which zeros are holes depends on the machine.
    pub(crate) fn pieces(&self, inode: u32, size: u64) -> impl Iterator<Item = (u64, Vec<u8>)> + use<> {
        let (file, origin) = self.place_of(inode);
        calls::filled_parts(file, origin..origin + size).flat_map(move |Range { start, end }| {
            chunks(end - start).map(move |(at, count)| {
                (start + at - origin, calls::read_at(file, start + at, count).expect(NO_MEMORY))
            })
        })
    }

    /// Gives a file a real one of its own, and returns that.
    pub(crate) fn separate(&mut self, inode: u32) -> u64 {
        let &mut Content { size, own_file, .. } = self.files.entry(inode).or_default();
        own_file.unwrap_or_else(|| {
            let file = calls::memory_file(size).expect(NO_MEMORY);
            self.pieces(inode, size)
                .for_each(|(position, data)| calls::write_at(file, position, &data).expect(NO_MEMORY));
            calls::punch(self.store, u64::from(inode) * SLOT, SLOT);
            self.files.entry(inode).or_default().own_file = Some(file);
            file
        })
    }

    /// By how much a write raises `used_bytes`.
    pub(crate) fn growth(&self, inode: u32, position: u64, length: u64) -> u64 {
        self.files.get(&inode).map_or(length, |content| length.min(content.size.max(position + length) - content.used))
    }

    /// The file must be long enough.
    pub(crate) fn write(&mut self, inode: u32, position: u64, data: &[u8]) {
        let ((file, origin), growth) = (self.place_of(inode), self.growth(inode, position, data.len() as u64));
        calls::write_at(file, origin + position, data).expect(NO_MEMORY);
        self.files.entry(inode).or_default().used += growth;
        self.used_bytes += growth;

        if let Some(mapped) = self.mapped.get_mut(&inode) {
            let pages = (position - position % PAGE..position + data.len() as u64).step_by(PAGE as usize);
            mapped.pages.extend(pages.map(|page| (page, UNKNOWN)));
        }
    }

    pub(crate) fn resize(&mut self, inode: u32, size: u64) {
        if size > SLOT {
            self.separate(inode);
        }
        let content = self.files.entry(inode).or_default();
        let (old, freed) = (core::mem::replace(&mut content.size, size), content.used.saturating_sub(size));
        content.used -= freed;
        self.used_bytes -= freed;

        match content.own_file {
            Some(file) if size != old => calls::resize(file, size).expect(NO_MEMORY),
            None if size < old => calls::punch(self.store, u64::from(inode) * SLOT + size, page_up(old) - size),
            _ => {}
        }
        if let Some(mapped) = self.mapped.get_mut(&inode).filter(|_| size < old) {
            mapped.pages.split_off(&size);
            mapped.pages.entry(size - size % PAGE).and_modify(|hash| *hash = UNKNOWN);
        }
    }

    pub(crate) fn remove(&mut self, inode: u32) {
        let Some(content) = self.files.remove(&inode) else { return };
        self.used_bytes -= content.used;
        match content.own_file {
            Some(file) => calls::close(file),
            None => calls::punch(self.store, u64::from(inode) * SLOT, SLOT),
        }
    }

    /// The real memory of all files.
    pub(crate) fn measured_bytes(&self) -> u64 {
        self.files.values().map(|content| content.own_file.map_or(content.used, calls::used_bytes)).sum()
    }

    pub(crate) fn mapped_files(&self) -> impl Iterator<Item = u32> {
        self.mapped.keys().copied()
    }

    /// Counts a mapping through which a file on the disk can change.
    pub(crate) fn add_mapping(&mut self, inode: u32) {
        let mapped = self.mapped.entry(inode).or_insert(Mapped { mappings: 0, pages: BTreeMap::new() });
        mapped.mappings += 1;
        if mapped.mappings == 1 {
            self.take_changes(inode, &mut |_, _| {});
        }
    }

    pub(crate) fn has_one_mapping(&self, inode: u32) -> bool {
        self.mapped.get(&inode).is_some_and(|mapped| mapped.mappings == 1)
    }

    pub(crate) fn remove_mapping(&mut self, inode: u32) {
        if self.has_one_mapping(inode) {
            self.mapped.remove(&inode);
        }
        self.mapped.entry(inode).and_modify(|mapped| mapped.mappings -= 1);
    }

    /// Reports each page of a mapped file that has changed since the last call.
    pub(crate) fn take_changes(&mut self, inode: u32, report: &mut dyn FnMut(u64, &[u8])) {
        let pieces = self.pieces(inode, self.files.get(&inode).map_or(0, |content| content.size));
        let Some(Mapped { pages, .. }) = self.mapped.get_mut(&inode) else { return };
        for (start, data) in pieces {
            for (position, page) in (start..).step_by(PAGE as usize).zip(data.chunks(PAGE as usize)) {
                let new = hash(page);
                let old = if new == 0 { pages.remove(&position) } else { pages.insert(position, new) };
                if old.unwrap_or(0) != new {
                    report(position, page);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(contents: &mut Contents) -> Vec<u64> {
        let mut pages = Vec::new();
        contents.take_changes(1, &mut |position, _| pages.push(position / PAGE));
        pages
    }

    #[test]
    fn only_changed_pages_of_a_mapped_file_are_written_back_and_its_end_frees_it() {
        let mut contents = Contents::default();
        contents.create_store();
        contents.resize(1, 9 * PAGE);
        contents.write(1, PAGE, b"old");
        let file = contents.separate(1);
        contents.add_mapping(1);
        let store = |position, data: &[u8]| calls::write_at(file, position, data).unwrap();

        store(5 * PAGE, b"new");
        assert_eq!([changes(&mut contents), changes(&mut contents)], [vec![5], vec![]]);

        // The disk has got the bytes of the `write`, so the former ones are a change again.
        contents.write(1, PAGE, b"two");
        store(PAGE, b"old");
        store(5 * PAGE, &[0; 3]);
        assert_eq!(changes(&mut contents), [1, 5]);

        assert!(contents.measured_bytes() >= 2 * PAGE);
        contents.remove(1);
        assert_eq!([contents.used_bytes, contents.measured_bytes()], [0, 0]);
    }
}
