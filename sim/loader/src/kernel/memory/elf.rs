//! Reads ELF files in small parts, and maps them.

use crate::kernel::files::tree::Tree;
use crate::kernel::prelude::*;
use object::elf::{self, FileHeader64, ProgramHeader64};
use object::{LittleEndian, Pod};

pub(crate) const LE: LittleEndian = LittleEndian;
const HUGE_PAGE: u64 = 2 << 20;

pub(crate) type Segment = ProgramHeader64<LittleEndian>;

pub(crate) struct Elf {
    pub(crate) source: Source,
    pub(crate) path: Vec<u8>,
    is_movable: bool,
    pub(crate) entry: u64,
    /// Where the table of segments is in memory.
    pub(crate) headers_address: u64,
    pub(crate) segments: Vec<Segment>,
}

/// An open file.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a Tree, pub(crate) Source);

impl Reader<'_> {
    pub(crate) fn many<T: Pod>(self, position: u64, count: u16) -> Option<Vec<T>> {
        let bytes = self.0.read(self.1, position, size_of::<T>() as u64 * u64::from(count)).ok()?;
        Some(object::pod::slice_from_bytes(&bytes, count.into()).ok()?.0.to_vec())
    }

    /// An element of the table at `position`.
    pub(crate) fn nth<T: Pod>(self, position: u64, index: u32) -> Option<T> {
        self.many(position.checked_add(size_of::<T>() as u64 * u64::from(index))?, 1)?.pop()
    }

    /// `None` unless it is a program or a library for x86-64.
    pub(crate) fn header(self) -> Option<FileHeader64<LittleEndian>> {
        self.nth(0, 0).filter(|header: &FileHeader64<_>| {
            (header.e_ident.magic, header.e_ident.class, header.e_machine.get(LE))
                == (elf::ELFMAG, elf::ELFCLASS64, elf::EM_X86_64)
                && [elf::ET_EXEC, elf::ET_DYN].contains(&header.e_type.get(LE))
        })
    }
}

fn is_loaded(segment: &&Segment) -> bool {
    segment.p_type.get(LE) == elf::PT_LOAD
}

impl Elf {
    pub(crate) fn read(tree: &Tree, source: Source, path: Vec<u8>) -> Option<Elf> {
        let file = Reader(tree, source);
        let header = file.header()?;
        let segments: Vec<Segment> = file.many(header.e_phoff.get(LE), header.e_phnum.get(LE))?;

        // `patchelf` can move the table into a later segment.
        let table = header.e_phoff.get(LE);
        let has_table = |segment: &&Segment| table.wrapping_sub(segment.p_offset.get(LE)) < segment.p_filesz.get(LE);
        let holder = segments.iter().filter(is_loaded).find(has_table).or(segments.iter().find(is_loaded))?;
        let headers_address = holder.p_vaddr.get(LE).wrapping_sub(holder.p_offset.get(LE)).wrapping_add(table);
        Some(Elf {
            source,
            path,
            is_movable: header.e_type.get(LE) == elf::ET_DYN,
            entry: header.e_entry.get(LE),
            headers_address,
            segments,
        })
    }

    pub(crate) fn interpreter(&self, tree: &Tree) -> Option<Vec<u8>> {
        let segment = self.segments.iter().find(|segment| segment.p_type.get(LE) == elf::PT_INTERP)?;
        let path =
            tree.read(self.source, segment.p_offset.get(LE), segment.p_filesz.get(LE).min(PAGE)).unwrap_or_default();
        Some(path.into_iter().take_while(|byte| *byte != 0).collect())
    }
}

impl Kernel {
    /// Returns what was added to the file's addresses.
    pub(crate) fn map_elf(&mut self, program: &Elf) -> Answer {
        let segments = || program.segments.iter().filter(is_loaded);
        let top = segments()
            .map(|segment| segment.p_vaddr.get(LE).saturating_add(segment.p_memsz.get(LE)))
            .max()
            .unwrap_or(0);
        let base = match program.is_movable {
            true => {
                self.place(0, top.saturating_add(HUGE_PAGE), PROT_NONE, MAP_PRIVATE, None)?.next_multiple_of(HUGE_PAGE)
            }
            false => 0,
        };
        segments().try_for_each(|segment| self.map_segment(program.source, base, segment)).map(|()| base)
    }

    fn map_segment(&mut self, source: Source, base: u64, segment: &Segment) -> Answer<()> {
        let rights = [(elf::PF_R, PROT_READ), (elf::PF_W, PROT_WRITE), (elf::PF_X, PROT_EXEC)];
        let protection =
            rights.into_iter().map(|(flag, right)| when(segment.p_flags.get(LE).contains(flag), right)).sum();
        let [address, position, file_size, size] =
            [segment.p_vaddr, segment.p_offset, segment.p_filesz, segment.p_memsz].map(|field| field.get(LE));
        let (start, skip) = (base + address, address % PAGE);
        let map = |size: u64, backing| {
            memory::map(start - skip, size.saturating_add(skip), protection, MAP_PRIVATE | MAP_FIXED, backing)
        };

        // What the file does not cover is zeros.
        if size > file_size {
            map(size, None)?;
        }
        if file_size > 0 {
            map(file_size, Some((self.backing(source), position.wrapping_sub(skip))))?;
            let end = start + file_size;
            if size > file_size && protection & PROT_WRITE != 0 {
                memory::write(end, &vec![0; (page_up(end) - end) as usize])?;
            }
        }
        if protection & PROT_EXEC != 0 {
            self.replace_random_device(source, start, position..position + file_size, protection);
        }
        Ok(())
    }
}
