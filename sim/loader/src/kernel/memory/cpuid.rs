//! Shows each HotSpot JVM the same CPU.
//!
//! A JVM chooses its machine code by `cpuid`, and on some CPUs it sleeps three times to measure the time stamp counter. Few
//! machines can trap that instruction. But the JVM has it in the first code that it generates, so its memory for code is either
//! writable or executable until then. At the change, each `cpuid` becomes an instruction that faults.

use crate::kernel::prelude::*;
use core::arch::x86_64::{__cpuid_count, CpuidResult};

const CPUID: [u8; 2] = [0x0f, 0xa2];
/// `int 0xa2`
const REPLACEMENT: [u8; 2] = [0xcd, 0xa2];
/// The JVM's routine has at least this many, within the first bytes of its memory.
const LEAST_FOUND: usize = 6;
const SEARCHED_BYTES: u64 = 32 << 10;
/// After this many changes, a JVM is taken to work in another way, and sees the real CPU.
const MOST_CHANGES: u32 = 64;

const WRITABLE: u32 = PROT_READ | PROT_WRITE;

/// The memory for code of a JVM that has not asked for its CPU yet.
#[derive(Clone, Default)]
pub(crate) struct YoungJvm {
    ranges: Vec<Range<u64>>,
    changes: u32,
}

impl YoungJvm {
    pub(crate) fn watch(&mut self, range: Range<u64>) {
        self.ranges.push(range);
        self.protect(WRITABLE);
    }

    fn protect(&self, how: u32) {
        for Range { start, end } in &self.ranges {
            let _ = memory::change(__NR_mprotect, *start, end - start, how);
        }
    }
}

/// Returns whether the range had the routine.
fn replace(Range { start, end }: Range<u64>) -> bool {
    let code = memory::read(start, SEARCHED_BYTES.min(end - start)).unwrap_or_default();
    let found: Vec<_> = (start..).zip(code.windows(2)).filter(|(_, bytes)| *bytes == CPUID).collect();
    found.len() >= LEAST_FOUND && found.iter().all(|(address, _)| memory::write(*address, &REPLACEMENT).is_ok())
}

/// An Intel Haswell with one core, without the features that the real CPU lacks.
fn answer(leaf: u32, part: u32) -> [u32; 4] {
    /// SSE3, PCLMULQDQ, SSSE3, FMA, CMPXCHG16B, SSE4, POPCNT, AES, XSAVE, AVX and F16C.
    const NEWER: u32 = 0x3e98_3203;
    /// x87, RDTSC, CMPXCHG8B, CMOV, CLFLUSH, MMX, FXSAVE, SSE and SSE2.
    const OLDER: u32 = 0x0788_8111;
    /// BMI1, AVX2 and BMI2.
    const NEWEST: u32 = 0x128;
    /// LAHF and LZCNT.
    const EXTENDED: u32 = 0x21;
    const LONG_MODE: u32 = 1 << 29;

    let CpuidResult { ebx, ecx, edx, .. } = __cpuid_count(leaf, part);
    match (leaf, part) {
        (0, _) => [[7, 0, 0, 0], *b"Genu", *b"ntel", *b"ineI"].map(u32::from_le_bytes),
        (1, _) => [0x0003_06c4, 0x0001_0800, ecx & NEWER, edx & OLDER],
        // A cache of 32 KiB with lines of 64 bytes.
        (4, 0) => [0x121, 0x01c0_003f, 0x3f, 0],
        (7, 0) => [0, ebx & NEWEST, 0, 0],
        (0x8000_0000, _) => [0x8000_0008, 0, 0, 0],
        (0x8000_0001, _) => [0, 0, ecx & EXTENDED, LONG_MODE],
        _ => [0; 4],
    }
}

impl Kernel {
    /// Takes a SIGSEGV. Returns whether this module has caused it, and the thread can go on.
    pub(crate) fn hide_cpu(&mut self, info: &SignalInfo) -> bool {
        let registers = &mut self.thread().context.registers;
        let at = registers[RIP];
        if info.code == SI_KERNEL as i32 && Ptr::new(at).read() == Ok(REPLACEMENT) {
            [registers[RAX], registers[RBX], registers[RCX], registers[RDX]] =
                answer(registers[RAX] as u32, registers[RCX] as u32).map(u64::from);
            registers[RIP] += 2;
            return true;
        }

        let watched = &mut self.space().young_jvm;
        let Some(jvm) = watched else { return false };
        let Some(range) = jvm.ranges.iter().find(|range| range.contains(&info.address())) else { return false };
        let wants_to_run = info.address() == at;
        jvm.changes += 1;
        if wants_to_run && replace(range.clone()) || jvm.changes > MOST_CHANGES {
            jvm.protect(WRITABLE | PROT_EXEC);
            *watched = None;
        } else {
            jvm.protect(if wants_to_run { PROT_READ | PROT_EXEC } else { WRITABLE });
        }
        true
    }
}
