//! Makes C++'s `std::random_device` ask the loader. It would use `rdrand`, which cannot be trapped, and RocksDB takes its ids from it.

use super::elf::{LE, Reader};
use crate::kernel::prelude::*;
use object::LittleEndian;
use object::elf::{GnuHashHeader, SHT_GNU_HASH, SectionHeader64, Sym64, gnu_hash};

/// `std::random_device::_M_getval()` of libstdc++.
const SYMBOL: &core::ffi::CStr = c"_ZNSt13random_device9_M_getvalEv";
/// `push rax; mov rdi, rsp; mov esi, 4; xor edx, edx; mov eax, 318; syscall; pop rax; ret`, which is `getrandom`.
const REPLACEMENT: &[u8] = b"\x50\x48\x89\xe7\xbe\x04\0\0\0\x31\xd2\xb8\x3e\x01\0\0\x0f\x05\x58\xc3";
const SIZE: u64 = REPLACEMENT.len() as u64;

/// The function's position in an ELF file that exports it.
fn find(file: Reader<'_>) -> Option<u64> {
    let header = file.header()?;
    let sections: Vec<SectionHeader64<LittleEndian>> = file.many(header.e_shoff.get(LE), header.e_shnum.get(LE))?;
    let linked = |section: &SectionHeader64<LittleEndian>| sections.get(section.sh_link.get(LE) as usize);
    let table = sections.iter().find(|section| section.sh_type.get(LE) == SHT_GNU_HASH)?;
    let (symbols, names) = (linked(table)?.sh_offset.get(LE), linked(linked(table)?)?.sh_offset.get(LE));

    // After its header, the table has a Bloom filter, the first symbol of each bucket, and the hash of each symbol.
    let head: GnuHashHeader<LittleEndian> = file.nth(table.sh_offset.get(LE), 0)?;
    let (hash, count, name) = (gnu_hash(SYMBOL.to_bytes()), head.bucket_count.get(LE), SYMBOL.to_bytes_with_nul());
    let buckets = table.sh_offset.get(LE) + size_of_val(&head) as u64 + 8 * u64::from(head.bloom_count.get(LE));
    for number in file.nth(buckets, hash.checked_rem(count)?)?..u32::MAX {
        let entry: u32 = file.nth(buckets, count.checked_add(number.checked_sub(head.symbol_base.get(LE))?)?)?;
        if entry | 1 == hash | 1 {
            let symbol: Sym64<LittleEndian> = file.nth(symbols, number)?;
            if file.many::<u8>(names.checked_add(symbol.st_name.get(LE).into())?, name.len() as u16)? == name
                && symbol.st_size.get(LE) >= SIZE
            {
                let code = sections.get(usize::from(symbol.st_shndx.get(LE).index()?))?;
                return symbol.st_value.get(LE).checked_sub(code.sh_addr.get(LE))?.checked_add(code.sh_offset.get(LE));
            }
        }
        if entry & 1 != 0 {
            break;
        }
    }
    None
}

impl Kernel {
    /// Replaces the function if it is in the private mapping of code at `start`, which has this part of the file.
    pub(crate) fn replace_random_device(&self, source: Source, start: u64, part: Range<u64>, protection: u32) {
        let Some(found) =
            find(Reader(&self.tree, source)).filter(|found| part.contains(found) && part.end - found >= SIZE)
        else {
            return;
        };
        let address = start + (found - part.start);
        let protect = |how| memory::change(__NR_mprotect, address - address % PAGE, address % PAGE + SIZE, how);
        if protect(PROT_READ | PROT_WRITE).is_ok() {
            let _ = memory::write(address, REPLACEMENT);
            let _ = protect(protection);
        }
    }
}
