//! Saves the memory of a guest and of its kernel to a file, and loads it into other processes at the same addresses.
//!
//! The loader's only argument is the path of the file. Only the loader that has written an image, on the same kind of
//! CPU, can load the image.

use super::calls::{self, plain, raw};
use super::real_mappings::{self, RealMapping};
use super::{SHARED, heap, memory};
use crate::abi::*;
use core::ops::Range;

const IMAGE: u64 = 3;
/// Longer data is mapped, so that guests share it until they change it. Each such range is one more mapping for Linux.
const MOST_COPIED: u64 = 8 * PAGE;

// A record has six words: one of these, an address, a length, a protection, an offset, and the length of a path that follows.
const RESERVE: u64 = 0;
/// Its bytes follow at the next page of the file.
const DATA: u64 = 1;
const PROTECT: u64 = 2;
/// A shared mapping of a real file.
const FILE: u64 = 3;
/// Ends the records of a process.
const END: u64 = 4;
/// Begins the records of a process. The address is that of the system, and the length is the number of the process.
const PROCESS: u64 = 5;
/// Like `DATA`, but never mapped.
const COPY: u64 = 6;
/// A private mapping of a real file.
const PRIVATE_FILE: u64 = 7;
/// The protection is an advice of `madvise`.
const ADVISE: u64 = 8;

/// Gives the image its descriptor. An empty image is opened for writing, and any other image for reading.
///
/// # Safety
/// `path` must be 0 if there is no image, or else the address of a string that ends with a zero.
pub(super) unsafe fn open(path: u64) -> Answer<()> {
    // Standard input, output and error are open, so the next file gets this descriptor.
    calls::close(IMAGE);
    if path == 0 {
        return Ok(());
    }
    // SAFETY: the caller's promise.
    let open = |flags: u32| require(unsafe { raw(__NR_open, [path, flags.into()]) }? == IMAGE, EBADF);
    open(O_RDONLY)?;
    if plain(__NR_lseek, [IMAGE, 0, SEEK_END.into()])? == 0 {
        calls::close(IMAGE);
        open(O_WRONLY)?;
    }
    Ok(())
}

fn put(words: [u64; 6]) -> Answer<()> {
    calls::write_all(IMAGE, words.map(u64::to_le_bytes).as_flattened())
}

/// Moves bytes between the image and memory.
///
/// # Safety
/// For `read`, nothing may refer to the range.
unsafe fn transfer(call: u32, mut address: u64, length: u64) -> Answer<()> {
    let end = address + length;
    while address < end {
        // SAFETY: the caller's promise. Linux checks the range.
        match unsafe { raw(call, [IMAGE, address, end - address]) } {
            Ok(0) => return Err(EINVAL),
            Err(EINTR) => {}
            done => address += done?,
        }
    }
    Ok(())
}

fn seek_next_page() -> Answer {
    plain(__NR_lseek, [IMAGE, plain(__NR_lseek, [IMAGE, 0, SEEK_CUR.into()])?.next_multiple_of(PAGE), 0])
}

fn load_data(kind: u64, start: u64, length: u64) -> Answer<()> {
    let position = seek_next_page()?;
    if length <= MOST_COPIED || kind == COPY {
        // SAFETY: `save` has named the guest's memory or the heap, which is not in use.
        return unsafe { transfer(__NR_read, start, length) };
    }
    // A file system can forbid code, so this asks for the most that `PROTECT` may need.
    match memory::map(start, length, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_FIXED, Some((IMAGE, position))) {
        Ok(_) => plain(__NR_lseek, [IMAGE, length, SEEK_CUR.into()]).map(drop),
        // SAFETY: as above.
        Err(_) => unsafe { transfer(__NR_read, start, length) },
    }
}

fn put_data(kind: u64, start: u64, length: u64) -> Answer<()> {
    put([kind, start, length, 0, 0, 0])?;
    seek_next_page()?;
    // SAFETY: `write` changes no memory.
    unsafe { transfer(__NR_write, start, length) }
}

/// Leaves out the pages that are all zeros or cannot be read.
fn put_pages(kind: u64, Range { mut start, end }: Range<u64>) -> Answer<()> {
    let is_used = |page: &u64| memory::is_used(*page);
    let pages = |from| (from..end).step_by(PAGE as usize);
    while let Some(first) = pages(start).find(is_used) {
        start = pages(first).find(|page| !is_used(page)).unwrap_or(end);
        put_data(kind, first, start - first)?;
    }
    Ok(())
}

fn put_mapping(mapping: &RealMapping<'_>, is_exact: bool) -> Answer<()> {
    let &RealMapping { start, length, protection, offset, path, is_shared, has_own_pages, .. } = mapping;
    // The guest's own files, and shared memory without a file, count as deleted.
    let has_file = !path.is_empty() && !path.ends_with(b" (deleted)");
    if has_file && (is_shared || is_exact && !has_own_pages) {
        put([
            if is_shared { FILE } else { PRIVATE_FILE },
            start,
            length,
            protection.into(),
            offset,
            path.len() as u64,
        ])?;
        return calls::write_all(IMAGE, path);
    }

    let has_bytes = has_own_pages || !path.is_empty();
    put([RESERVE, start, length, when(has_bytes, PROT_READ | PROT_WRITE).into(), 0, 0])?;
    if has_bytes {
        let protect = |protection| memory::change(__NR_mprotect, start, length, protection);
        protect(protection | PROT_READ)?;
        // Linux gives a discarded page of a mapped image its saved bytes, where the program expects zeros.
        let written = put_pages(if is_exact && path.is_empty() { COPY } else { DATA }, start..start + length);
        protect(protection).and(written)?;
    }
    if is_exact {
        mapping.advice().try_for_each(|advice| put([ADVISE, start, length, advice.into(), 0, 0]))?;
    }
    put([PROTECT, start, length, protection.into(), 0, 0])
}

/// Appends the memory of this process, and with `is_last` that of the kernel.
///
/// The copies of an exact image behave as the original does. Those of any other image share more of their memory.
pub(super) fn save(process: u32, system: u64, is_last: bool, is_exact: bool) -> Answer<()> {
    put([PROCESS, system, process.into(), 0, 0, 0])?;
    let listing = real_mappings::listing()?;
    for mapping in real_mappings::parse(&listing) {
        if memory::is_guests(mapping.start, mapping.length) {
            put_mapping(&mapping, is_exact)?;
        }
    }
    drop(listing);
    if is_last {
        put_data(COPY, SHARED, heap::used())?;
    }
    put([END, 0, 0, 0, 0, 0])
}

/// Returns whether there is an image to load.
pub(super) fn rewind() -> bool {
    plain(__NR_lseek, [IMAGE, 0, SEEK_END.into()]).is_ok_and(|size| size > 0)
        && plain(__NR_lseek, [IMAGE, 0, 0]).is_ok()
}

fn take() -> Answer<[u64; 6]> {
    let mut words = [0_u64; 6];
    // SAFETY: the array has this size.
    unsafe { transfer(__NR_read, words.as_mut_ptr() as u64, 48) }.map(|()| words)
}

/// The number of the process whose memory follows, and the address of the system.
pub(super) fn next_process() -> Answer<(u32, u64)> {
    if let [PROCESS, system, process, ..] = take()? { Ok((process as u32, system)) } else { Err(EINVAL) }
}

/// Loads the memory of one process. Nothing may be on the heap yet.
pub(super) fn load_memory() -> Answer<()> {
    loop {
        match take()? {
            [RESERVE, start, length, protection, ..] => {
                memory::map(start, length, protection as u32, MAP_PRIVATE | MAP_NORESERVE, None)?;
            }
            [kind @ (DATA | COPY), start, length, ..] => load_data(kind, start, length)?,
            [kind @ (PROTECT | ADVISE), start, length, how, ..] => {
                memory::change(if kind == PROTECT { __NR_mprotect } else { __NR_madvise }, start, length, how as u32)?;
            }
            [kind @ (FILE | PRIVATE_FILE), start, length, protection, offset, path_length @ ..PAGE] => {
                let mut path = [0; PAGE as usize];
                // SAFETY: the path is shorter than the array.
                unsafe { transfer(__NR_read, path.as_mut_ptr() as u64, path_length) }?;
                let file = calls::open(&path[..path_length as usize])?;
                let flags = if kind == FILE { MAP_SHARED } else { MAP_PRIVATE };
                memory::map(start, length, protection as u32, flags, Some((file, offset)))?;
                calls::close(file);
            }
            [END, ..] => return Ok(()),
            _ => return Err(EINVAL),
        }
    }
}
