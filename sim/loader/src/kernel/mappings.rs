//! Memory. The loader chooses each address, so that the random layout of the real machine does not show.

use super::Kernel;
use super::objects::Kind;
use super::state::{HEAP_START, Mapping, STACK_SIZE, STACK_TOP};
use super::tree::Source;
use crate::abi::{
    Answer, EACCES, EEXIST, EINVAL, ENODEV, ENOMEM, EPERM, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE,
    MAP_NORESERVE, MAP_PRIVATE, MAP_SHARED, O_ACCMODE, O_RDWR, O_WRONLY, PAGE, PROT_EXEC, PROT_READ, PROT_WRITE, int,
    page_up,
};
use crate::numbers::Sys;
use crate::protocol::{DiskWork, MAX_FILE_BYTES};
use crate::real::memory;
use alloc::vec::Vec;

/// Whether these succeed depends on the real machine.
const MAP_LOCKED: u64 = 0x2000;
const MAP_HUGETLB: u64 = 0x4_0000;
const RESERVE: u64 = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;

fn overlaps(mapping: &Mapping, start: u64, length: u64) -> bool {
    mapping.start < start.saturating_add(length) && start < mapping.start + mapping.length
}

impl Kernel {
    /// `backing` is a real descriptor and a position in it.
    pub(super) fn place(&mut self, hint: u64, length: u64, protection: u64, flags: u64, backing: (u64, u64)) -> Answer {
        let map = |address| memory::map(address, length, protection, flags, backing.0, backing.1);
        if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0 {
            return map(hint);
        }
        // Machines differ in the lowest address that they allow.
        if hint >= 1 << 16
            && let Ok(address) = map(hint & !(PAGE - 1))
        {
            return Ok(address);
        }
        let next = &mut self.process().next_mapping;
        loop {
            let result = map(*next);
            match result {
                Ok(_) => *next += page_up(length),
                Err(EEXIST) => *next += page_up(length).max(1 << 20),
                Err(_) => {}
            }
            if result != Err(EEXIST) {
                return result;
            }
        }
    }

    pub(super) fn mmap(
        &mut self,
        hint: u64,
        length: u64,
        protection: u64,
        flags: u64,
        descriptor: u64,
        position: u64,
    ) -> Answer {
        if flags & MAP_HUGETLB != 0 {
            return Err(ENOMEM);
        }
        let flags = flags & !MAP_LOCKED;
        if flags & MAP_FIXED != 0 {
            self.forget_mappings(hint, length);
        }
        if flags & MAP_ANONYMOUS != 0 {
            return self.place(hint, length, protection, flags, (u64::MAX, 0));
        }
        let object = self.object(descriptor)?;
        let (access, is_shared) = (object.flags & O_ACCMODE, flags & MAP_SHARED != 0);
        let (source, is_glibc) = match &object.kind {
            Kind::File(file) => (file.source, file.path.ends_with(b"/libc.so.6")),
            Kind::Zero => return self.place(hint, length, protection, flags | MAP_ANONYMOUS, (u64::MAX, 0)),
            _ => return Err(ENODEV),
        };
        if access == O_WRONLY || is_shared && protection & PROT_WRITE != 0 && access != O_RDWR {
            return Err(EACCES);
        }
        if matches!(source, Source::Own(_)) && position > MAX_FILE_BYTES {
            return Err(EPERM);
        }
        let (file, origin) = self.tree.backing(source);
        let start = self.place(hint, length, protection, flags, (file, origin.wrapping_add(position)))?;
        if protection & PROT_EXEC != 0 && !is_shared {
            self.replace_random_device(source, start, position, length, protection);
            if is_glibc {
                self.process().shortcuts.library = start..start + length;
            }
        }
        if let Source::Own(inode) = source
            && is_shared
            && access == O_RDWR
        {
            self.process().mappings.push(Mapping { start, length, inode, position });
        }
        Ok(start)
    }

    /// Copies what was written through these mappings to the host's disk. Returns their inodes.
    pub(super) fn flush_mappings(&mut self, is_chosen: impl Fn(&Mapping) -> bool) -> Vec<u32> {
        let chosen: Vec<Mapping> = self.process().mappings.iter().copied().filter(is_chosen).collect();
        for Mapping { length, inode, position, .. } in chosen.iter().copied() {
            if self.tree.is_stored(inode)
                && let Ok(data) = self.tree.read_mapped(inode, position, length)
                && !data.is_empty()
            {
                self.store(DiskWork::Write { inode, position, data });
            }
        }
        chosen.into_iter().map(|mapping| mapping.inode).collect()
    }

    fn forget_mappings(&mut self, start: u64, length: u64) {
        self.flush_mappings(|mapping| overlaps(mapping, start, length));
        let end = page_up(start.saturating_add(length));
        self.process().mappings.retain(|mapping| mapping.start < start || end < mapping.start + mapping.length);
    }

    pub(super) fn munmap(&mut self, start: u64, length: u64) -> Answer {
        self.forget_mappings(start, length);
        memory::change(Sys::munmap, start, length, 0).or(Err(EINVAL))
    }

    pub(super) fn msync(&mut self, start: u64, length: u64, flags: u64) -> Answer {
        const SYNC: u64 = 4;
        for inode in self.flush_mappings(|mapping| overlaps(mapping, start, length)) {
            if flags & SYNC != 0 {
                self.store(DiskWork::Sync { inode });
            }
        }
        Ok(0)
    }

    pub(super) fn mremap(&mut self, from: u64, old_length: u64, length: u64, flags: u64, fixed: u64) -> Answer {
        const MAY_MOVE: u64 = 1;
        const FIXED: u64 = 2;
        let to = match flags {
            // It would grow into the rest of the image. Allocators copy the block instead.
            _ if from < self.process().image_end && page_up(length) > page_up(old_length) => return Err(ENOMEM),
            _ if flags & FIXED != 0 => fixed,
            MAY_MOVE if page_up(length) > page_up(old_length) => self.place(0, length, 0, RESERVE, (u64::MAX, 0))?,
            _ => from,
        };
        memory::remap(from, old_length, to, length)?;
        for mapping in self.process().mappings.iter_mut().filter(|mapping| mapping.start == from) {
            (mapping.start, mapping.length) = (to, length);
        }
        Ok(to)
    }

    /// Linux frees the pages of `MADV_FREE` when it likes, so they are freed at once.
    pub(super) fn madvise(&mut self, start: u64, length: u64, advice: u64) -> Answer {
        const DONT_NEED: i32 = 4;
        const FREE: i32 = 8;
        const WIPE_ON_FORK: i32 = 18;
        match int(advice) {
            DONT_NEED | FREE => {
                memory::change(Sys::madvise, start, length, DONT_NEED as u64)?;
                // A page of an image has got its saved bytes back.
                let pages = (start..self.process().image_end.min(start + length)).step_by(PAGE as usize);
                for page in pages.filter(|page| memory::words(*page) != Ok([0; 512])) {
                    let _ = memory::put_words(page, [0; 512]);
                }
                Ok(0)
            }
            WIPE_ON_FORK => memory::change(Sys::madvise, start, length, advice),
            0..=21 => Ok(0),
            _ => Err(EINVAL),
        }
    }

    /// Each readable page is resident.
    pub(super) fn mincore(start: u64, length: u64, to: u64) -> Answer {
        if !start.is_multiple_of(PAGE) {
            return Err(EINVAL);
        }
        for page in 0..length.div_ceil(PAGE) {
            memory::read(start.wrapping_add(page * PAGE), 1).or(Err(ENOMEM))?;
            memory::write(to.wrapping_add(page), &[1])?;
        }
        Ok(0)
    }

    pub(super) fn move_heap_end(&mut self, to: u64) -> u64 {
        let end = &mut self.process().heap_end;
        let (old, new) = (page_up(*end), page_up(to));
        let is_moved = (HEAP_START..STACK_TOP - 2 * STACK_SIZE).contains(&to)
            && match new.cmp(&old) {
                core::cmp::Ordering::Greater => {
                    memory::map(old, new - old, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, u64::MAX, 0)
                        .is_ok()
                }
                core::cmp::Ordering::Less => memory::change(Sys::munmap, new, old - new, 0).is_ok(),
                core::cmp::Ordering::Equal => true,
            };
        if is_moved {
            *end = to;
        }
        *end
    }
}
