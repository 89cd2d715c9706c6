//! Enters and leaves the guest's code without Linux.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;

/// The arithmetic flags and the direction.
pub(super) const OWN_FLAGS: u64 = 0xcd5;
pub(super) const STACK_SIZE: usize = 1 << 20;
pub(super) static mut STACK: [u8; STACK_SIZE] = [0; STACK_SIZE];

// Statics are private to each process.
static mut REGISTERS: [u64; 18] = [0; 18];
/// Where the vector registers of the running thread belong, and the mask for `xsave`.
static VECTORS: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];
/// The function that `enter_loader` goes on with.
static HANDLER: AtomicU64 = AtomicU64::new(0);

// `enter_loader` stands for `syscall`, with the return address in rcx. Neither routine uses the guest's stack.
core::arch::global_asm!(
    ".macro each_register operation",
    ".set .Lplace, 0",
    ".irp name, r8, r9, r10, r11, r12, r13, r14, r15, rdi, rsi, rbp, rbx, rdx, rax, rcx, rsp",
    r".ifc \operation, save",
    r"mov [rip+{registers}+.Lplace], \name",
    ".else",
    r"mov \name, [rip+{registers}+.Lplace]",
    ".endif",
    ".set .Lplace, .Lplace+8",
    ".endr",
    ".endm",
    ".globl enter_loader, leave_loader",
    "enter_loader: each_register save",
    "mov [rip+{registers}+128], rcx; lea rsp, [rip+{stack}+{size}]; pushfq; pop qword ptr [rip+{registers}+136]; cld",
    "mov rdi, [rip+{vectors}]; mov eax, [rip+{vectors}+8]; xor edx, edx; xsave64 [rdi]",
    "and rsp, -16; call [rip+{handler}]",
    "leave_loader: mov rdi, [rip+{vectors}]; mov eax, [rip+{vectors}+8]; xor edx, edx; xrstor64 [rdi]",
    "push qword ptr [rip+{registers}+136]; popfq",
    "each_register load",
    "jmp [rip+{registers}+128]",
    registers = sym REGISTERS,
    vectors = sym VECTORS,
    handler = sym HANDLER,
    stack = sym STACK,
    size = const STACK_SIZE,
);

unsafe extern "C" {
    fn enter_loader();
    fn leave_loader() -> !;
}

/// Guest code may jump here in place of `syscall`, with its return address in rcx.
pub(crate) fn entry() -> u64 {
    enter_loader as *const () as u64
}

pub(super) fn on_entry(handler: extern "C" fn() -> !) {
    HANDLER.store(handler as *const () as u64, Relaxed);
}

/// Those at the last entry. The vector registers are in their context already.
pub(super) fn registers() -> [u64; 18] {
    // SAFETY: the process has one real thread, and a signal that interrupts the loader does not use them.
    unsafe { REGISTERS }
}

/// Runs a thread. The loader's stack is abandoned, so nothing on it may need a drop.
pub(super) fn resume(registers: [u64; 18], vectors: &mut [u8]) -> ! {
    const PROTECTION_KEYS: u32 = 1 << 9;

    // Linux has noted there which parts the area has room for.
    let parts = vectors[472..].first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes));
    VECTORS[0].store(vectors.as_mut_ptr() as u64, Relaxed);
    VECTORS[1].store((parts & !PROTECTION_KEYS).into(), Relaxed);
    // SAFETY: as in `registers`. The heap aligns a block to its size, and this one stays in place while its thread runs.
    unsafe {
        REGISTERS = registers;
        REGISTERS[crate::abi::FLAGS] &= OWN_FLAGS;
        leave_loader()
    }
}
