//! Makes C++'s `std::random_device` ask the loader. It would use `rdrand`, which cannot be trapped, and RocksDB takes its ids from it.

use super::Kernel;
use super::exec::field;
use super::tree::Source;
use crate::abi::{PAGE, PROT_READ, PROT_WRITE};
use crate::numbers::Sys;
use crate::real::memory;
use alloc::vec::Vec;

/// `std::random_device::_M_getval()` of libstdc++.
const SYMBOL: &[u8] = b"_ZNSt13random_device9_M_getvalEv\0";
/// `push rax; mov rdi, rsp; mov esi, 4; xor edx, edx; mov eax, 318; syscall; pop rax; ret`, which is `getrandom`.
const REPLACEMENT: &[u8] = b"\x50\x48\x89\xe7\xbe\x04\0\0\0\x31\xd2\xb8\x3e\x01\0\0\x0f\x05\x58\xc3";
const GNU_HASH: u64 = 0x6fff_fff6;
const SECTION_SIZE: u64 = 64;
const SYMBOL_SIZE: u64 = 24;

impl Kernel {
    /// Replaces the function if it is in this private mapping of code, which has the file from `position` on.
    pub(super) fn replace_random_device(
        &self,
        source: Source,
        start: u64,
        position: u64,
        length: u64,
        protection: u64,
    ) {
        let size = REPLACEMENT.len() as u64;
        let offset = self.find_random_device(source).and_then(|found| found.checked_sub(position));
        let Some(address) = offset.filter(|offset| offset.saturating_add(size) <= length).map(|offset| start + offset)
        else {
            return;
        };
        let protect = |how| memory::change(Sys::mprotect, address - address % PAGE, address % PAGE + size, how);
        if protect(PROT_READ | PROT_WRITE).is_ok() {
            let _ = memory::write(address, REPLACEMENT);
            let _ = protect(protection);
        }
    }

    /// The function's position in an ELF file that exports it.
    fn find_random_device(&self, source: Source) -> Option<u64> {
        let read = |at: u64, length: u64| -> Option<Vec<u8>> {
            self.tree.read(source, at, length).ok().filter(|bytes| bytes.len() as u64 == length)
        };
        let word = |at: u64| read(at, 4).map(|bytes| field(&bytes, 0, 4));
        let head = read(0, 64).filter(|head| head.starts_with(b"\x7fELF\x02"))?;
        let sections = read(field(&head, 40, 8), field(&head, 60, 2) * SECTION_SIZE)?;
        let section = |number: u64| sections.chunks(SECTION_SIZE as usize).nth(number as usize);
        let (offset, link) = (|section| field(section, 24, 8), |of| section(field(of, 40, 4)));
        let table = sections.chunks(SECTION_SIZE as usize).find(|section| field(section, 4, 4) == GNU_HASH)?;
        let symbols = link(table)?;

        // The table has four numbers, a Bloom filter, the first symbol of each bucket, and the hash of each symbol.
        let hash = SYMBOL[..SYMBOL.len() - 1]
            .iter()
            .fold(5381_u32, |hash, byte| hash.wrapping_mul(33).wrapping_add((*byte).into()));
        let (count, first) = (word(offset(table))?, word(offset(table) + 4)?);
        let buckets = offset(table) + 16 + 8 * word(offset(table) + 8)?;
        for number in word(buckets + 4 * u64::from(hash).checked_rem(count)?)?.. {
            let entry = word(buckets + 4 * (count + number.checked_sub(first)?))?;
            if entry | 1 == u64::from(hash | 1) {
                let symbol = read(offset(symbols).checked_add(number * SYMBOL_SIZE)?, SYMBOL_SIZE)?;
                let name = read(offset(link(symbols)?).checked_add(field(&symbol, 0, 4))?, SYMBOL.len() as u64)?;
                if name == SYMBOL && field(&symbol, 16, 8) >= REPLACEMENT.len() as u64 {
                    let code = section(field(&symbol, 6, 2))?;
                    return field(&symbol, 8, 8).checked_sub(field(code, 16, 8))?.checked_add(offset(code));
                }
            }
            if entry & 1 != 0 {
                break;
            }
        }
        None
    }
}
