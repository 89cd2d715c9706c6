//! The guest's memory. A bad address gives `EFAULT`, and no function here reaches the loader's own addresses.

use super::calls::raw;
use super::{CODE, END_OF_GUEST, END_OF_LOADER};
use crate::abi::{Answer, EFAULT, ENAMETOOLONG, ENOMEM, MAP_FIXED, MAP_FIXED_NOREPLACE, PAGE};
use crate::numbers::Sys;
use alloc::vec;
use alloc::vec::Vec;

// After a fault at `copy_may_fault`, the handler continues at `copy_failed`.
core::arch::global_asm!(
    ".globl copy_or_fail, copy_may_fault, copy_failed",
    "copy_or_fail: mov rcx, rdx",
    "copy_may_fault: rep movsb; mov eax, 1; ret",
    "copy_failed: xor eax, eax; ret",
);

unsafe extern "C" {
    fn copy_or_fail(to: u64, from: u64, length: usize) -> bool;
    pub(super) fn copy_may_fault();
    pub(super) fn copy_failed();
}

pub(super) fn is_guests(address: u64, length: u64) -> bool {
    address.checked_add(length).is_some_and(|end| end <= CODE || END_OF_LOADER <= address && end <= END_OF_GUEST)
}

pub(crate) fn read_into(address: u64, buffer: &mut [u8]) -> Answer<()> {
    // SAFETY: the source is the guest's, and a fault ends the copy.
    let is_copied = is_guests(address, buffer.len() as u64)
        && unsafe { copy_or_fail(buffer.as_mut_ptr() as u64, address, buffer.len()) };
    if is_copied { Ok(()) } else { Err(EFAULT) }
}

pub(crate) fn write(address: u64, data: &[u8]) -> Answer<()> {
    // SAFETY: Rust does not refer to the guest's memory, and a fault ends the copy.
    let is_copied =
        is_guests(address, data.len() as u64) && unsafe { copy_or_fail(address, data.as_ptr() as u64, data.len()) };
    if is_copied { Ok(()) } else { Err(EFAULT) }
}

/// The caller bounds `length`.
pub(crate) fn read(address: u64, length: u64) -> Answer<Vec<u8>> {
    let mut data = vec![0; length as usize];
    read_into(address, &mut data).map(|()| data)
}

pub(crate) fn words<const N: usize>(address: u64) -> Answer<[u64; N]> {
    let mut bytes = [[0; 8]; N];
    read_into(address, bytes.as_flattened_mut()).map(|()| bytes.map(u64::from_le_bytes))
}

/// `None` for a null pointer.
pub(crate) fn optional_words<const N: usize>(address: u64) -> Answer<Option<[u64; N]>> {
    if address == 0 { Ok(None) } else { words(address).map(Some) }
}

pub(crate) fn put_words<const N: usize>(address: u64, words: [u64; N]) -> Answer<()> {
    write(address, words.map(u64::to_le_bytes).as_flattened())
}

/// Does nothing for a null pointer.
pub(crate) fn put_optional_words<const N: usize>(address: u64, words: [u64; N]) -> Answer<()> {
    if address == 0 { Ok(()) } else { put_words(address, words) }
}

pub(crate) fn half(address: u64) -> Answer<u32> {
    let mut bytes = [0; 4];
    read_into(address, &mut bytes).map(|()| u32::from_le_bytes(bytes))
}

pub(crate) fn put_half(address: u64, value: u32) -> Answer<()> {
    write(address, &value.to_le_bytes())
}

/// Reads a string of fewer than `limit` bytes, without its zero.
pub(crate) fn text(address: u64, limit: usize) -> Answer<Vec<u8>> {
    let mut text = Vec::new();
    while text.len() < limit {
        let at = address.wrapping_add(text.len() as u64);
        let part = read(at, (PAGE - at % PAGE).min(256))?;
        let end = part.iter().position(|byte| *byte == 0);
        text.extend_from_slice(&part[..end.unwrap_or(part.len())]);
        if end.is_some() && text.len() < limit {
            return Ok(text);
        }
    }
    Err(ENAMETOOLONG)
}

/// Maps at exactly this address.
pub(crate) fn map(address: u64, length: u64, protection: u64, flags: u64, file: u64, offset: u64) -> Answer {
    if !is_guests(address, length) {
        return Err(ENOMEM);
    }
    let flags = if flags & MAP_FIXED == 0 { flags | MAP_FIXED_NOREPLACE } else { flags };
    // SAFETY: the range is the guest's.
    unsafe { raw(Sys::mmap, [address, length, protection, flags, file, offset]) }
}

/// `munmap`, `mprotect` or `madvise`.
pub(crate) fn change(call: Sys, address: u64, length: u64, how: u64) -> Answer {
    assert!(matches!(call, Sys::munmap | Sys::mprotect | Sys::madvise), "{call:?} does not change a range");
    // SAFETY: the range is the guest's.
    if is_guests(address, length) { unsafe { raw(call, [address, length, how]) } } else { Err(ENOMEM) }
}

/// Resizes a mapping. It moves if `to` differs from `from`.
pub(crate) fn remap(from: u64, old_length: u64, to: u64, new_length: u64) -> Answer {
    const MAY_MOVE_AND_FIXED: u64 = 3;
    if !is_guests(from, old_length) || !is_guests(to, new_length) {
        return Err(ENOMEM);
    }
    // SAFETY: both ranges are the guest's.
    unsafe { raw(Sys::mremap, [from, old_length, new_length, if to == from { 0 } else { MAY_MOVE_AND_FIXED }, to]) }
}

pub(crate) fn unmap_all() {
    for (start, end) in [(0, CODE), (END_OF_LOADER, END_OF_GUEST)] {
        change(Sys::munmap, start, end - start, 0).expect("cannot unmap the guest's memory");
    }
}
