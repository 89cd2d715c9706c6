//! Turns system calls and faults into signals, and passes the turn between real processes.
//!
//! Each process of a guest is a real process with one real thread. A trap saves the registers from the signal frame, lets the
//! [`System`] choose a thread, and goes on with that thread's registers. All of them are children of a supervisor, which ends them
//! when one fails or the world disappears.

use super::calls::{exit, plain, raw};
use super::spins::{self, Finding, Probe, TRAP_FLAG};
use super::{CODE, SHARED, SHARED_SIZE, clock, image, memory, switch};
use crate::abi::*;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use core::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

/// The registers of a thread that is not running.
#[derive(Clone, Default)]
pub(crate) struct Context {
    pub(crate) registers: [u64; 18],
    /// In the format of `xsave`.
    pub(crate) vectors: Vec<u8>,
    pub(crate) thread_pointer: u64,
}

pub(crate) enum Trap {
    /// A system call that came as a signal.
    Call,
    /// One that came through [`switch::entry`].
    DirectCall,
    /// With `siginfo_t`, and the registers that describe the fault.
    Fault { info: SignalInfo, details: [u64; 5] },
    /// The process has used [`System::TICK`] more of CPU time.
    Tick,
    /// The thread makes no progress until another one changes its memory.
    Spin,
}

pub(crate) enum Next<'a> {
    Resume(&'a mut Context),
    /// Another process goes on. This one waits for its turn, or ends.
    Pass {
        to: u32,
        has_ended: bool,
    },
    /// Copy this process for the child with this id, and ask again.
    Fork(u32),
    /// Add this process to the image. The first process completes it. See [`image::save`].
    Save {
        is_exact: bool,
    },
}

/// What answers the traps.
pub(crate) trait System {
    const FIRST_PROCESS: u32;
    /// In microseconds.
    const TICK: u64;
    /// `context` is any valid one. `hardware` is `AT_HWCAP`.
    fn boot(context: Context, hardware: u64) -> Self;
    /// The context of the thread that was resumed last.
    fn context(&mut self) -> &mut Context;
    /// Takes the result of [`Next::Save`].
    fn saved(&mut self, result: Answer<()>);
    /// It was loaded from an image, in place of `boot`.
    fn thawed(&mut self);
    /// Whether the running thread has been silent for so long that it may spin.
    fn may_spin(&mut self) -> bool;
    fn trapped(&mut self, trap: Trap);
    fn next(&mut self, process: u32) -> Next<'_>;
}

/// Linux's `ucontext_t`.
#[repr(C)]
struct Frame {
    head: [u64; 5],
    registers: [u64; 18],
    details: [u64; 5],
    vectors: *mut u8,
}

impl Frame {
    fn vectors(&mut self) -> &mut [u8] {
        const MAGIC: u32 = 0x4650_5853;
        // SAFETY: Linux has stored at least 512 bytes there. After the magic number follows the whole size.
        unsafe {
            let [magic, size] = *self.vectors.add(464).cast::<[u32; 2]>();
            assert!(magic == MAGIC, "the CPU lacks the instruction xsave");
            core::slice::from_raw_parts_mut(self.vectors, size as usize)
        }
    }

    fn save(&mut self, context: &mut Context) {
        context.registers = self.registers;
        context.vectors.clear();
        context.vectors.extend_from_slice(self.vectors());
    }
}

// Statics are private to each process.
static PROCESS: AtomicU32 = AtomicU32::new(0);
static SYSTEM: AtomicU64 = AtomicU64::new(0);
static SUPERVISOR: AtomicU64 = AtomicU64::new(0);
static HARDWARE: AtomicU64 = AtomicU64::new(0);
static THREAD_POINTER: AtomicU64 = AtomicU64::new(0);
static HAS_WRFSBASE: AtomicBool = AtomicBool::new(false);
/// A tick has interrupted the loader.
static HAS_TICKED: AtomicBool = AtomicBool::new(false);

/// Of the thread that runs one instruction at a time.
static mut PROBE: Option<Probe> = None;

core::arch::global_asm!(".globl leave_handler", "leave_handler: mov eax, 15; syscall; ud2");

unsafe extern "C" {
    fn leave_handler();
}

/// The process that may run.
fn turn() -> &'static AtomicU32 {
    // SAFETY: `start` has mapped this page, and the allocator uses only its second half.
    unsafe { &*((SHARED + PAGE) as *const AtomicU32) }
}

/// The bit on which a process waits for its turn, so that few others wake up with it.
fn bell(process: u32) -> u64 {
    1 << (process % 32)
}

fn await_turn() {
    loop {
        let has_turn = turn().load(Acquire);
        if has_turn == PROCESS.load(Relaxed) {
            return;
        }
        // SAFETY: FUTEX_WAIT only reads the word.
        let _ = unsafe {
            raw(
                __NR_futex,
                [turn().as_ptr() as u64, FUTEX_WAIT_BITSET.into(), has_turn.into(), 0, 0, bell(PROCESS.load(Relaxed))],
            )
        };
    }
}

fn pass_turn(to: u32) {
    turn().store(to, Release);
    // SAFETY: FUTEX_WAKE only uses the address.
    let _ =
        unsafe { raw(__NR_futex, [turn().as_ptr() as u64, FUTEX_WAKE_BITSET.into(), i32::MAX as u64, 0, 0, bell(to)]) };
}

/// The child shares the real descriptors. Returns 0 in the child.
fn fork(flags: u32) -> u64 {
    plain(__NR_clone, [(flags | CLONE_FILES | SIGCHLD).into()]).expect("the machine cannot start another process")
}

fn end_with_parent() {
    let _ = plain(__NR_prctl, [PR_SET_PDEATHSIG.into(), SIGKILL.into()]);
}

/// Sets what a child does not inherit.
fn enter_process<S: System>(process: u32) {
    PROCESS.store(process, Relaxed);
    end_with_parent();
    if plain(__NR_getppid, []) != Ok(SUPERVISOR.load(Relaxed)) {
        exit(1);
    }
    let every = [0, S::TICK, 0, S::TICK];
    // SAFETY: the argument is a `struct itimerval`.
    unsafe { raw(__NR_setitimer, [ITIMER_PROF.into(), every.as_ptr() as u64, 0]) }.expect("cannot start the watchdog");
}

fn set_thread_pointer(to: u64) {
    if THREAD_POINTER.swap(to, Relaxed) == to {
    } else if HAS_WRFSBASE.load(Relaxed) {
        // SAFETY: Linux has enabled the instruction, and the loader has no thread-local data.
        unsafe { core::arch::asm!("wrfsbase {}", in(reg) to, options(nostack)) }
    } else {
        let _ = plain(__NR_arch_prctl, [ARCH_SET_FS.into(), to]);
    }
}

/// # Safety
/// The system must exist. Each reference must be dropped before the next one is taken, the turn passes or the process forks.
unsafe fn system<'a, S>() -> &'a mut S {
    // SAFETY: the pointer is from a box in shared memory.
    unsafe { &mut *(SYSTEM.load(Relaxed) as *mut S) }
}

extern "C" fn on_direct_call<S: System>() -> ! {
    // SAFETY: a thread has run, and this is the only reference.
    let system = unsafe { system::<S>() };
    system.context().registers = switch::registers();
    system.trapped(Trap::DirectCall);
    run_next::<S>()
}

/// Starts, continues or ends a probe. `None` if the signal has nothing to do with one.
fn probe(signal: u32, frame: &mut Frame, may_spin: impl FnOnce() -> bool) -> Option<Finding> {
    // SAFETY: the process has one real thread, and a signal that interrupts the loader does not use it.
    let mut probe = unsafe { PROBE };
    let finding = match (signal, &mut probe) {
        (SIGPROF, Some(_)) => Some(Finding::Open),
        (SIGPROF, None) if may_spin() => {
            probe = spins::state(frame.registers, frame.vectors()).map(Probe::new);
            probe.map(|_| Finding::Open)
        }
        (SIGTRAP, Some(probe)) => {
            Some(spins::state(frame.registers, frame.vectors()).map_or(Finding::Works, |state| probe.step(state)))
        }
        _ => None,
    };

    let goes_on = finding == Some(Finding::Open);
    frame.registers[FLAGS] = frame.registers[FLAGS] & !TRAP_FLAG | if goes_on { TRAP_FLAG } else { 0 };
    // SAFETY: as above.
    unsafe { PROBE = probe.filter(|_| goes_on) };
    finding
}

/// Starts the processes of the image, and returns in each when it has the turn. `false` without an image.
fn load_image<S: System>() -> Answer<bool> {
    if !image::rewind() {
        return Ok(false);
    }
    loop {
        let (process, address) = image::next_process()?;
        SYSTEM.store(address, Relaxed);
        if process == S::FIRST_PROCESS {
            image::load_memory()?;
            // SAFETY: this is the only reference.
            unsafe { system::<S>() }.thawed();
            return Ok(true);
        }
        if fork(CLONE_PARENT) == 0 {
            enter_process::<S>(process);
            await_turn();
            image::load_memory()?;
            pass_turn(S::FIRST_PROCESS);
            await_turn();
            return Ok(true);
        }
        pass_turn(process);
        await_turn();
    }
}

/// It returns only into the loader, or during a probe. No signal is blocked during it, so Linux has nothing to restore.
extern "C" fn on_signal<S: System>(signal: u32, info: &SignalInfo, frame: &mut Frame) {
    let (at, is_start) = (frame.registers[RIP], signal == SIGILL && SYSTEM.load(Relaxed) == 0);
    if at >> 32 == CODE >> 32 && !is_start {
        if signal == SIGPROF {
            return HAS_TICKED.store(true, Relaxed);
        }
        assert!(
            at == memory::copy_may_fault as *const () as u64,
            "signal {signal} at {at:x}, for {:x}",
            info.address()
        );
        frame.registers[RIP] = memory::copy_failed as *const () as u64;
        return;
    }
    // SAFETY: each reference ends with its statement.
    let system = || unsafe { system::<S>() };
    if is_start {
        if !load_image::<S>().unwrap_or_else(|error| panic!("cannot load the image: {error:?}")) {
            let mut context = Context::default();
            frame.save(&mut context);
            SYSTEM.store(Box::into_raw(Box::new(S::boot(context, HARDWARE.load(Relaxed)))) as u64, Relaxed);
        }
    } else {
        let finding = probe(signal, frame, || system().may_spin());
        if finding == Some(Finding::Open) {
            return;
        }
        frame.save(system().context());
        system().trapped(match signal {
            _ if finding == Some(Finding::Spins) => Trap::Spin,
            _ if finding == Some(Finding::Works) => Trap::Tick,
            SIGSYS => Trap::Call,
            SIGPROF => Trap::Tick,
            _ => Trap::Fault { info: *info, details: frame.details },
        });
    }
    run_next::<S>()
}

/// Leaves the current trap for good, and goes on with what the system chooses.
pub(crate) fn run_next<S: System>() -> ! {
    // SAFETY: each reference ends before the next call.
    let system = || unsafe { system::<S>() };
    loop {
        match system().next(PROCESS.load(Relaxed)) {
            Next::Resume(_) if HAS_TICKED.load(Relaxed) => {
                HAS_TICKED.store(false, Relaxed);
                system().trapped(Trap::Tick);
            }
            Next::Resume(context) => {
                set_thread_pointer(context.thread_pointer);
                switch::resume(context.registers, &mut context.vectors);
            }
            Next::Pass { to, has_ended } => {
                pass_turn(to);
                if has_ended {
                    exit(0);
                }
            }
            Next::Save { is_exact } => {
                let process = PROCESS.load(Relaxed);
                let result = image::save(process, SYSTEM.load(Relaxed), process == S::FIRST_PROCESS, is_exact);
                system().saved(result);
            }
            Next::Fork(child) => {
                if fork(CLONE_PARENT) == 0 {
                    enter_process::<S>(child);
                }
            }
        }
        await_turn();
    }
}

/// From here on, a system call from outside the loader's code raises SIGSYS, and `rdtsc` raises SIGSEGV. Neither needs a privilege.
fn install_traps<S: System>() {
    const SECCOMP_SET_MODE_FILTER: u64 = 1;
    const SECCOMP_FILTER_FLAG_SPEC_ALLOW: u64 = 4;
    let instruction = |code: u64, skip_if_false: u64, operand: u64| code | skip_if_false << 24 | operand << 32;
    // Load the upper half of the instruction pointer; compare it; allow; trap.
    let filter = [
        instruction(0x20, 0, 12),
        instruction(0x15, 1, CODE >> 32),
        instruction(6, 0, 0x7fff_0000),
        instruction(6, 0, 0x0003_0000),
    ];
    let program = [filter.len() as u64, filter.as_ptr() as u64];
    let stack = [&raw mut switch::STACK as u64, 0, switch::STACK_SIZE as u64];
    let flags = u64::from(SA_SIGINFO | SA_ONSTACK | SA_NODEFER | SA_RESTART | SA_RESTORER);
    let action = [on_signal::<S> as *const () as u64, flags, leave_handler as *const () as u64, 0];
    switch::on_entry(on_direct_call::<S>);
    // SAFETY: the arrays have the layouts of Linux's structs, and only the handlers use `STACK`.
    unsafe {
        raw(__NR_sigaltstack, [stack.as_ptr() as u64, 0]).expect("cannot set a stack for signals");
        for signal in [SIGSYS, SIGPROF, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP] {
            raw(__NR_rt_sigaction, [signal.into(), action.as_ptr() as u64, 0, 8]).expect("cannot handle signals");
        }
        plain(__NR_prctl, [PR_SET_NO_NEW_PRIVS.into(), 1])
            .and_then(|_| {
                raw(__NR_seccomp, [SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, program.as_ptr() as u64])
            })
            .expect("seccomp filters are not available");
    }
    plain(__NR_prctl, [PR_SET_TSC.into(), PR_TSC_SIGSEGV.into()]).expect("the time stamp counter cannot be trapped");
}

/// Waits for all processes. After the first that fails or has lost its world, it kills the others.
fn supervise(group: u64) -> ! {
    let mut code = None;
    loop {
        let mut status = 0_u32;
        // SAFETY: Linux writes one `int`.
        match unsafe { raw(__NR_wait4, [u64::MAX, &raw mut status as u64, 0, 0]) } {
            Ok(_) if status != 0 && code.is_none() => {
                code = Some(if status & 0x7f == 0 { status >> 8 } else { 128 + (status & 0x7f) });
                let _ = plain(__NR_kill, [group.wrapping_neg(), SIGKILL.into()]);
            }
            Ok(_) | Err(EINTR) => {}
            Err(_) => exit(code.unwrap_or(0).into()),
        }
    }
}

/// Becomes the supervisor, and boots the system in a child. `stack` is the stack pointer at the loader's entry.
pub(crate) fn start<S: System>(stack: u64) -> ! {
    let (mut limit, zeros, ignore) = ([0_u64; 2], [0_u64; 2], [1_u64, 0, 0, 0]);
    // SAFETY: the stack has the count of arguments, two lists that end with null, and pairs that end with zero. The arrays have the
    // layouts of Linux's structs. Nothing of the loader is at `SHARED` yet.
    unsafe {
        let mut word = (stack as *const u64).add(*(stack as *const usize) + 2);
        while *word != 0 {
            word = word.add(1);
        }
        let mut pair = word.add(1).cast::<[u64; 2]>();
        while let [key @ (1..), value] = *pair {
            match key as u32 {
                AT_HWCAP => HARDWARE.store(value, Relaxed),
                AT_HWCAP2 => HAS_WRFSBASE.store(value & 2 != 0, Relaxed),
                _ => {}
            }
            pair = pair.add(1);
        }
        let _ = raw(__NR_getrlimit, [RLIMIT_NOFILE.into(), limit.as_mut_ptr() as u64]);
        let _ = raw(__NR_setrlimit, [RLIMIT_NOFILE.into(), [limit[1], limit[1]].as_ptr() as u64]);
        let _ = raw(__NR_setrlimit, [RLIMIT_CORE.into(), zeros.as_ptr() as u64]);
        let _ = raw(__NR_rt_sigprocmask, [2, zeros.as_ptr() as u64, 0, 8]);
        let _ = raw(__NR_rt_sigaction, [SIGCHLD.into(), [0_u64; 4].as_ptr() as u64, 0, 8]);
        let _ = raw(__NR_rt_sigaction, [SIGPIPE.into(), ignore.as_ptr() as u64, 0, 8]);
        let flags = MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED;
        raw(__NR_mmap, [SHARED, SHARED_SIZE, (PROT_READ | PROT_WRITE).into(), flags.into(), u64::MAX])
            .expect("cannot map the heap");
        image::open(*(stack as *const u64).add(2)).expect("cannot open the image");
    }
    end_with_parent();
    // In a session of their own, the processes get no signals from the terminal.
    let _ = plain(__NR_setsid, []);
    SUPERVISOR.store(plain(__NR_getpid, []).unwrap_or(0), Relaxed);
    if let first @ 1.. = fork(0) {
        supervise(first);
    }
    let _ = plain(__NR_setpgid, [0, 0]);
    turn().store(S::FIRST_PROCESS, Relaxed);
    clock::map_vdso();
    install_traps::<S>();
    enter_process::<S>(S::FIRST_PROCESS);
    // SAFETY: the handler boots the system, and returns into the guest.
    unsafe { core::arch::asm!("ud2", options(noreturn)) }
}
