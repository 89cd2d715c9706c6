//! The simulated clock, and a vDSO through which a guest reads it without a trap.

use super::calls::raw;
use super::{SHARED, VDSO};
use crate::abi::*;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;

/// The monotonic clock of a guest is this much ahead of its host's, because some programs take small values for "not set".
pub(crate) const UPTIME: u64 = 1000 * SECOND;
/// The simulated nanoseconds of a read through the vDSO.
const READ_COST: u64 = 50;
/// A bit for each id of a clock that shows the wall time.
pub(crate) const WALL_CLOCKS: u64 =
    1 << CLOCK_REALTIME | 1 << CLOCK_REALTIME_COARSE | 1 << CLOCK_REALTIME_ALARM | 1 << CLOCK_TAI;

#[repr(C)]
struct Page {
    now: AtomicU64,
    wall_offset: AtomicU64,
    /// The reads that are left until one traps, so that a loop on the clock lets other threads run.
    free_reads: AtomicU64,
}

fn page() -> &'static Page {
    // SAFETY: `start` maps this page before anything else, and any bytes are valid atomics.
    unsafe { &*(SHARED as *const Page) }
}

/// Nanoseconds of the host's monotonic clock.
pub(crate) fn now() -> u64 {
    page().now.load(Relaxed)
}

pub(crate) fn wall() -> u64 {
    now().wrapping_add(page().wall_offset.load(Relaxed))
}

pub(crate) fn advance(by: u64) {
    page().now.store(now() + by, Relaxed);
}

/// Takes the world's time. The clock does not go back.
pub(crate) fn set(now: u64, wall_offset: u64) {
    page().now.fetch_max(now, Relaxed);
    page().wall_offset.store(wall_offset, Relaxed);
}

pub(crate) fn allow_reads(count: u64) {
    page().free_reads.store(count, Relaxed);
}

// A shared object with one segment, because glibc computes a wrong base for a vDSO that has two. Go needs the versions.
core::arch::global_asm!(
    r#"
    .section .rodata.vdso, "a"
    .globl vdso_start, vdso_end
    .balign 16
vdso_start:
    .byte 0x7f, 'E', 'L', 'F', 2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0
    .short 3, 62; .long 1; .quad 0, 64, 0; .long 0; .short 64, 56, 2, 64, 0, 0
    .long 1, 5; .quad 0, 0, 0, vdso_end - vdso_start, vdso_end - vdso_start, 4096
    .long 2, 4; .quad .Ldynamic - vdso_start, .Ldynamic - vdso_start, .Ldynamic - vdso_start, 160, 160, 8
.Ldynamic:
    .quad 4, .Lhash - vdso_start, 5, .Lnames - vdso_start, 6, .Lsymbols - vdso_start, 10, .Lcode - .Lnames, 11, 24
    .quad 14, .Lsoname - .Lnames, 0x6ffffff0, .Lversions - vdso_start, 0x6ffffffc, .Ldefinitions - vdso_start
    .quad 0x6ffffffd, 2, 0, 0
.Lsymbols:
    .quad 0, 0, 0
    .long .Lname1 - .Lnames; .byte 0x12, 0; .short 1; .quad .Lclock_gettime - vdso_start, 0
    .long .Lname2 - .Lnames; .byte 0x12, 0; .short 1; .quad .Lgettimeofday - vdso_start, 0
    .long .Lname3 - .Lnames; .byte 0x12, 0; .short 1; .quad .Ltime - vdso_start, 0
.Lhash:
    .long 1, 4, 1, 0, 2, 3, 0
.Ldefinitions:
    .short 1, 1, 1, 1; .long 0x0deebfa1, 20, 28, .Lsoname - .Lnames, 0
    .short 1, 0, 2, 1; .long 0x03ae75f6, 20, 0, .Lversion - .Lnames, 0
.Lversions:
    .short 0, 2, 2, 2
.Lnames: .byte 0
.Lsoname: .asciz "linux-vdso.so.1"
.Lversion: .asciz "LINUX_2.6"
.Lname1: .asciz "__vdso_clock_gettime"
.Lname2: .asciz "__vdso_gettimeofday"
.Lname3: .asciz "__vdso_time"
.Lcode:
    // Reads the clock with the id in r8: seconds in rax, nanoseconds in rdx. Sets the carry flag if the caller must trap.
.Lread:
    movabs rcx, {page}; cmp qword ptr [rcx+16], 1; jb 3f
    dec qword ptr [rcx+16]; add qword ptr [rcx], {cost}
    movabs rax, {uptime}; mov edx, {wall}; bt edx, r8d; cmovc rax, [rcx+8]
    add rax, [rcx]; xor edx, edx; mov ecx, 1000000000; div rcx; clc
3:  ret
.Lclock_gettime:
    cmp edi, 9; ja 4f; mov edx, {cpu}; bt edx, edi; jc 4f
    mov r8d, edi; call .Lread; jc 4f
    mov [rsi], rax; mov [rsi+8], rdx; xor eax, eax; ret
4:  mov eax, 228; syscall; ret
.Lgettimeofday:
    test rdi, rdi; jz 5f; test rsi, rsi; jnz 5f; xor r8d, r8d; call .Lread; jc 5f
    mov [rdi], rax; mov eax, edx; xor edx, edx; mov ecx, 1000; div ecx; mov [rdi+8], rax; xor eax, eax; ret
5:  mov eax, 96; syscall; ret
.Ltime:
    xor r8d, r8d; call .Lread; jc 7f; test rdi, rdi; jz 6f; mov [rdi], rax
6:  ret
7:  mov eax, 201; syscall; ret
vdso_end:
    .text
    "#,
    page = const SHARED,
    cost = const READ_COST,
    uptime = const UPTIME,
    wall = const WALL_CLOCKS,
cpu = const 1 << CLOCK_PROCESS_CPUTIME_ID | 1 << CLOCK_THREAD_CPUTIME_ID,
);

unsafe extern "C" {
    static vdso_start: u8;
    static vdso_end: u8;
}

/// Copies the vDSO out of the loader's code, where its system calls would not trap.
pub(super) fn map_vdso() {
    let (start, end) = (&raw const vdso_start, &raw const vdso_end);
    // SAFETY: nothing else uses this page, and the image between the two symbols is smaller than a page.
    unsafe {
        raw(
            __NR_mmap,
            [VDSO, PAGE, (PROT_READ | PROT_WRITE).into(), (MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED).into(), u64::MAX],
        )
        .expect("cannot map the vDSO");
        core::ptr::copy_nonoverlapping(start, VDSO as *mut u8, end as usize - start as usize);
        raw(__NR_mprotect, [VDSO, PAGE, (PROT_READ | PROT_EXEC).into()]).expect("cannot make the vDSO executable");
    }
}
