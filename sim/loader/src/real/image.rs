//! Saves the memory of a guest and of its kernel to a file, and loads it into another process at the same addresses.
//!
//! The loader's only argument is the path of the file. Only the loader that has written an image, on the same kind of
//! CPU, can load the image.

use super::calls::{self, plain, raw};
use super::{SHARED, heap, memory};
use crate::abi::*;
use alloc::vec::Vec;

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
/// The address is that of the system.
const END: u64 = 4;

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

fn load_data(start: u64, length: u64) -> Answer<()> {
    let position = seek_next_page()?;
    if length <= MOST_COPIED || start == SHARED {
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

fn put_data(start: u64, length: u64) -> Answer<()> {
    put([DATA, start, length, 0, 0, 0])?;
    seek_next_page()?;
    // SAFETY: `write` changes no memory.
    unsafe { transfer(__NR_write, start, length) }
}

/// Leaves out the pages that are all zeros or cannot be read.
fn put_pages(mut start: u64, end: u64) -> Answer<()> {
    let is_used = |page: &u64| memory::is_used(*page);
    let pages = |from| (from..end).step_by(PAGE as usize);
    while let Some(first) = pages(start).find(is_used) {
        start = pages(first).find(|page| !is_used(page)).unwrap_or(end);
        put_data(first, start - first)?;
    }
    Ok(())
}

/// Takes a line of `/proc/self/maps`.
fn put_mapping(line: &[u8]) -> Answer<()> {
    let fields: Vec<&[u8]> = line.splitn(7, |byte| b" -".contains(byte)).collect();
    let number = |text| str::from_utf8(text).ok().and_then(|text| u64::from_str_radix(text, 16).ok()).ok_or(EINVAL);
    let (start, end) = (number(fields[0])?, number(fields[1])?);
    let (length, rest) = (end - start, &line[fields[0].len() + fields[1].len() + 2..]);
    if !memory::is_guests(start, length) {
        return Ok(());
    }
    let protection = rest.iter().zip([PROT_READ, PROT_WRITE, PROT_EXEC]).filter(|(letter, _)| **letter != b'-');
    let protection = protection.map(|(_, bit)| u64::from(bit)).sum();
    let path = &rest[rest.iter().position(|byte| *byte == b'/').unwrap_or(rest.len())..];
    // The guest's own files, and shared memory without a file, count as deleted.
    if rest[3] == b's' && !path.is_empty() && !path.ends_with(b" (deleted)") {
        let offset = number(rest.split(|byte| *byte == b' ').nth(1).ok_or(EINVAL)?)?;
        put([FILE, start, length, protection, offset, path.len() as u64])?;
        return calls::write_all(IMAGE, path);
    }
    put([RESERVE, start, length, when(protection != 0, PROT_READ | PROT_WRITE).into(), 0, 0])?;
    if protection as u32 & PROT_READ != 0 {
        put_pages(start, end)?;
    }
    put([PROTECT, start, length, protection, 0, 0])
}

pub(super) fn save(system: u64) -> Answer<()> {
    let (file, mut maps, mut buffer) = (calls::open(b"/proc/self/maps")?, Vec::new(), [0; 4096]);
    while let Ok(length) = calls::read_some(file, &mut buffer) {
        maps.extend_from_slice(&buffer[..length]);
    }
    maps.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).try_for_each(put_mapping)?;
    drop(maps);
    put_data(SHARED, heap::used())?;
    put([END, system, 0, 0, 0, 0])
}

/// Returns the address of the system, or `None` without an image. Nothing may be on the heap yet.
pub(super) fn load() -> Answer<Option<u64>> {
    if plain(__NR_lseek, [IMAGE, 0, SEEK_END.into()]).unwrap_or(0) == 0 {
        return Ok(None);
    }
    plain(__NR_lseek, [IMAGE, 0, 0])?;
    loop {
        let mut words = [0_u64; 6];
        // SAFETY: the array has this size.
        unsafe { transfer(__NR_read, words.as_mut_ptr() as u64, 48) }?;
        match words {
            [RESERVE, start, length, protection, ..] => {
                memory::map(start, length, protection as u32, MAP_PRIVATE | MAP_NORESERVE, None)?;
            }
            [DATA, start, length, ..] => load_data(start, length)?,
            [PROTECT, start, length, protection, ..] => {
                _ = memory::change(__NR_mprotect, start, length, protection as u32)?;
            }
            [FILE, start, length, protection, offset, path_length @ ..PAGE] => {
                let mut path = [0; PAGE as usize];
                // SAFETY: the path is shorter than the array.
                unsafe { transfer(__NR_read, path.as_mut_ptr() as u64, path_length) }?;
                let file = calls::open(&path[..path_length as usize])?;
                memory::map(start, length, protection as u32, MAP_SHARED, Some((file, offset)))?;
                calls::close(file);
            }
            [END, system, ..] => return Ok(Some(system)),
            _ => return Err(EINVAL),
        }
    }
}
