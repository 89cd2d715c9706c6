//! The mappings of this process, as Linux lists them.

use super::calls;
use crate::abi::*;
use alloc::vec::Vec;

#[derive(Default, PartialEq, Debug)]
pub(super) struct RealMapping<'a> {
    pub(super) start: u64,
    pub(super) length: u64,
    pub(super) protection: u32,
    pub(super) is_shared: bool,
    /// The position in the file, and its path. The path is empty if there is no file.
    pub(super) offset: u64,
    pub(super) path: &'a [u8],
    /// Whether the process has written to private memory here.
    pub(super) has_own_pages: bool,
    flags: &'a [u8],
}

impl RealMapping<'_> {
    /// What `madvise` has set for a `fork`.
    pub(super) fn advice(&self) -> impl Iterator<Item = u32> {
        self.flags.split(|byte| *byte == b' ').filter_map(|flag| match flag {
            b"wf" => Some(MADV_WIPEONFORK),
            b"dc" => Some(MADV_DONTFORK),
            _ => None,
        })
    }
}

pub(super) fn listing() -> Answer<Vec<u8>> {
    let file = calls::open(b"/proc/self/smaps")?;
    let mut listing = Vec::new();
    let mut buffer = [0; 4096];
    while let Ok(length) = calls::read_some(file, &mut buffer) {
        listing.extend_from_slice(&buffer[..length]);
    }
    calls::close(file);
    Ok(listing)
}

/// `None` for the lines that follow the first line of a mapping.
fn heading(line: &[u8]) -> Option<RealMapping<'_>> {
    let number = |text| u64::from_str_radix(str::from_utf8(text).ok()?, 16).ok();
    let mut fields = line.split(|byte| *byte == b' ');
    let mut range = fields.next()?.split(|byte| *byte == b'-');
    let start = number(range.next()?)?;
    let end = number(range.next()?)?;
    let letters = fields.next()?;
    let allowed = letters.iter().zip([PROT_READ, PROT_WRITE, PROT_EXEC]).filter(|(letter, _)| **letter != b'-');
    Some(RealMapping {
        start,
        length: end - start,
        protection: allowed.map(|(_, bit)| bit).sum(),
        is_shared: letters.ends_with(b"s"),
        offset: number(fields.next()?)?,
        path: &line[line.iter().position(|byte| *byte == b'/').unwrap_or(line.len())..],
        ..RealMapping::default()
    })
}

pub(super) fn parse(listing: &[u8]) -> Vec<RealMapping<'_>> {
    let mut mappings = Vec::new();
    for line in listing.split(|byte| *byte == b'\n') {
        mappings.extend(heading(line));
        let Some(mapping) = mappings.last_mut() else { continue };
        if let Some(size) = line.strip_prefix(b"Anonymous:").or_else(|| line.strip_prefix(b"Swap:")) {
            mapping.has_own_pages |= size.trim_ascii() != b"0 kB";
        }
        mapping.flags = line.strip_prefix(b"VmFlags:").unwrap_or(mapping.flags);
    }
    mappings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mapping_has_its_file_and_the_facts_of_its_own_lines() {
        let listing = b"1000-3000 r-xs 00002000 08:01 7   /a b\nAnonymous:  0 kB\nSwap:  0 kB\nVmFlags: rd ex\n\
                        4000-5000 ---p 00000000 00:00 0 \nAnonymous:  0 kB\nSwap:  40 kB\nVmFlags: mr wf \n";
        let [file, memory] = &parse(listing)[..] else { panic!("two mappings") };
        assert_eq!((file.path, file.offset, file.length, file.is_shared), (&b"/a b"[..], 0x2000, 0x2000, true));
        assert_eq!((file.protection, file.has_own_pages, file.advice().next()), (PROT_READ | PROT_EXEC, false, None));
        assert_eq!(
            (memory.path, memory.has_own_pages, memory.advice().next()),
            (&b""[..], true, Some(MADV_WIPEONFORK))
        );
    }
}
