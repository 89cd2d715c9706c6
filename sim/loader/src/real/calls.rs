//! Real system calls on files and processes.

use super::layouts::zeroed;
use crate::abi::*;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

const STANDARD_INPUT: u64 = 0;
const STANDARD_OUTPUT: u64 = 1;

/// # Safety
/// Each pointer among the arguments must be valid for the call, and the call must not change memory that Rust refers to otherwise.
pub(super) unsafe fn raw<const N: usize>(call: u32, arguments: [u64; N]) -> Answer {
    let mut a = [0; 6];
    a[..N].copy_from_slice(&arguments);
    let mut result = call as u64;
    // SAFETY: the caller's promise. `syscall` changes only these registers.
    unsafe {
        core::arch::asm!("syscall", inout("rax") result, in("rdi") a[0], in("rsi") a[1], in("rdx") a[2], in("r10") a[3],
            in("r8") a[4], in("r9") a[5], out("rcx") _, out("r11") _, options(nostack));
    }
    if result > -4096_i64 as u64 { Err(Errno(result.wrapping_neg() as u16)) } else { Ok(result) }
}

/// A call whose arguments are all numbers.
pub(super) fn plain<const N: usize>(call: u32, arguments: [u64; N]) -> Answer {
    // SAFETY: the callers, which are all in `real`, pass no pointers and no calls that change the loader's memory.
    unsafe { raw(call, arguments) }
}

/// A call of the form (first, buffer, length, last) that fills the buffer.
fn fill(call: u32, first: u64, buffer: &mut [u8], last: u64) -> Answer<usize> {
    // SAFETY: Linux writes at most `buffer.len()` bytes.
    unsafe { raw(call, [first, buffer.as_mut_ptr() as u64, buffer.len() as u64, last]) }.map(|done| done as usize)
}

/// A call of the form (descriptor, data, length, last) that reads the data.
fn drain(call: u32, file: u64, data: &[u8], last: u64) -> Answer<usize> {
    // SAFETY: Linux reads at most `data.len()` bytes.
    unsafe { raw(call, [file, data.as_ptr() as u64, data.len() as u64, last]) }.map(|done| done as usize)
}

fn terminated(path: &[u8]) -> Vec<u8> {
    [path, &[0]].concat()
}

pub(crate) fn exit(code: u64) -> ! {
    loop {
        let _ = plain(__NR_exit_group, [code]);
    }
}

/// The link to the world is two pipes, the standard input and output. Callers name both by the descriptor of the input.
pub(crate) fn write_all(file: u64, mut data: &[u8]) -> Answer<()> {
    let file = if file == STANDARD_INPUT { STANDARD_OUTPUT } else { file };
    while !data.is_empty() {
        match drain(__NR_write, file, data, 0) {
            Err(EINTR) => {}
            done => data = &data[done?..],
        }
    }
    Ok(())
}

/// Reads at least one byte.
pub(crate) fn read_some(file: u64, buffer: &mut [u8]) -> Answer<usize> {
    loop {
        match fill(__NR_read, file, buffer, 0) {
            Err(EINTR) => {}
            Ok(0) => return Err(EPIPE),
            done => return done,
        }
    }
}

/// Reads fewer bytes only at the end of the file.
pub(crate) fn read_at(file: u64, position: u64, length: u64) -> Answer<Vec<u8>> {
    let (mut data, mut done) = (vec![0; length as usize], 0);
    while done < data.len() {
        match fill(__NR_pread64, file, &mut data[done..], position + done as u64)? {
            0 => break,
            more => done += more,
        }
    }
    data.truncate(done);
    Ok(data)
}

/// The parts of a range of a sparse file that are not holes.
pub(crate) fn filled_parts(file: u64, Range { mut start, end }: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    core::iter::from_fn(move || {
        let data = plain(__NR_lseek, [file, start, SEEK_DATA.into()]).ok().filter(|data| *data < end)?;
        start = plain(__NR_lseek, [file, data, SEEK_HOLE.into()]).map_or(end, |hole| hole.min(end));
        Some(data..start)
    })
}

pub(crate) fn write_at(file: u64, mut position: u64, mut data: &[u8]) -> Answer<()> {
    while !data.is_empty() {
        let done = drain(__NR_pwrite64, file, data, position)?;
        (data, position) = (&data[done..], position + done as u64);
    }
    Ok(())
}

/// Opens a real file. It is never opened for writing.
pub(crate) fn open(path: &[u8]) -> Answer {
    // SAFETY: the path ends with a zero.
    unsafe { raw(__NR_open, [terminated(path).as_ptr() as u64, O_NONBLOCK.into()]) }
}

pub(crate) fn close(file: u64) {
    let _ = plain(__NR_close, [file]);
}

/// The memory that a sparse file uses.
pub(crate) fn used_bytes(file: u64) -> u64 {
    let mut status: stat = zeroed();
    // SAFETY: the struct is the call's.
    let _ = unsafe { raw(__NR_fstat, [file, &raw mut status as u64]) };
    status.st_blocks as u64 * 512
}

/// Creates a sparse file in memory.
pub(crate) fn memory_file(size: u64) -> Answer {
    // SAFETY: the name ends with a zero.
    let file = unsafe { raw(__NR_memfd_create, [c"guest-files".as_ptr() as u64, 0]) }?;
    resize(file, size).map(|()| file)
}

pub(crate) fn resize(file: u64, size: u64) -> Answer<()> {
    plain(__NR_ftruncate, [file, size]).map(drop)
}

/// Frees a range of a sparse file, which then reads as zeros.
pub(crate) fn punch(file: u64, position: u64, length: u64) {
    let _ = plain(__NR_fallocate, [file, (FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE).into(), position, length]);
}

/// The most memory that this process has had resident, in bytes.
pub(crate) fn resident_bytes() -> u64 {
    let mut usage: rusage = zeroed();
    // SAFETY: the struct is the call's.
    let _ = unsafe { raw(__NR_getrusage, [0, &raw mut usage as u64]) };
    (usage.ru_maxrss as u64) << 10
}
