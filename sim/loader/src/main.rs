//! The loader as a program, with what libc would provide: the entry point, functions on memory, and an end for panics.
#![no_std]
#![no_main]
#![allow(unsafe_code)]

#[global_allocator]
static HEAP: sim_loader::Heap = sim_loader::Heap;

// The precompiled `core` and `alloc` refer to the last two symbols even with panic=abort. `rep movsb` starts slowly, so short
// copies use a loop.
core::arch::global_asm!(
    ".globl _start, memcpy, memmove, memset, memcmp, bcmp, strlen, rust_eh_personality, _Unwind_Resume",
    "_start: mov rdi, rsp; and rsp, -16; call {main}",
    "memmove: mov rax, rdi; sub rax, rsi; cmp rax, rdx; jae memcpy; mov rax, rdi",
    "2: cmp rdx, 8; jb 3f; sub rdx, 8; mov rcx, [rsi+rdx]; mov [rdi+rdx], rcx; jmp 2b",
    "3: test rdx, rdx; jz 4f; dec rdx; mov cl, [rsi+rdx]; mov [rdi+rdx], cl; jmp 3b",
    "memcpy: mov rax, rdi; cmp rdx, 256; ja 6f",
    "5: cmp rdx, 8; jb 7f; mov rcx, [rsi]; mov [rdi], rcx; add rsi, 8; add rdi, 8; sub rdx, 8; jmp 5b",
    "7: test rdx, rdx; jz 4f; mov cl, [rsi]; mov [rdi], cl; inc rsi; inc rdi; dec rdx; jmp 7b",
    "6: mov rcx, rdx; rep movsb",
    "4: ret",
    "memset: mov r8, rdi; mov eax, esi; mov rcx, rdx; rep stosb; mov rax, r8; ret",
    "memcmp: bcmp: cmp rdx, 8; jb 8f; mov rax, [rdi]; cmp rax, [rsi]; jne 8f; add rdi, 8; add rsi, 8; sub rdx, 8; jmp memcmp",
    "8: xor eax, eax; test rdx, rdx; jz 4b; mov al, [rdi]; movzx ecx, byte ptr [rsi]; inc rdi; inc rsi; dec rdx",
    "sub eax, ecx; jz 8b; ret",
    "strlen: xor eax, eax",
    "9: cmp byte ptr [rdi+rax], 0; je 4b; inc rax; jmp 9b",
    "rust_eh_personality: _Unwind_Resume: ud2",
    main = sym sim_loader::main,
);

#[panic_handler]
fn panic(info: &core::panic::PanicInfo<'_>) -> ! {
    sim_loader::report_panic(info)
}
