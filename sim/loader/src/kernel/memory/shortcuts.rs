//! Lets glibc's system calls jump to the loader, because a signal costs more than most calls.
//!
//! After a call has trapped, the instruction that loads its number becomes a jump to a stub. No other byte changes, so a jump
//! to the `syscall` itself still traps, and so does a call that is restarted.

use crate::kernel::prelude::*;

pub(crate) const FIRST_MAPPING: u64 = 0x3000_0000_0000;
const SIZE: u64 = 8 * PAGE;
/// Within the 2 GiB that a jump from the first libraries reaches.
const STUBS: u64 = FIRST_MAPPING - SIZE;
const SYSCALL: &[u8] = b"\x0f\x05";
/// What may stand between `mov eax, NUMBER` and `syscall`: nothing, or the arithmetic on a futex's operation.
const BETWEEN: &[&[u8]] = &[b"", b"\x40\x80\xf6\x81", b"\x81\xe6\x80\0\0\0\x40\x80\xf6\x81", b"\x40\x80\xf6\x80"];
/// This prefix would make it `mov r8d, NUMBER`.
const OTHER_REGISTER: u8 = 0x41;

#[derive(Clone, Default)]
pub(crate) struct Shortcuts {
    /// The code of glibc. Other code may be looked at by its owner, as a JIT compiler's is.
    pub(crate) library: Range<u64>,
    used: u64,
}

fn write_code(address: u64, code: &[u8]) -> Option<()> {
    let length = address % PAGE + code.len() as u64;
    let protect = |how| memory::change(__NR_mprotect, address - address % PAGE, length, how).ok();
    protect(PROT_READ | PROT_WRITE)?;
    let written = memory::write(address, code).ok();
    protect(PROT_READ | PROT_EXEC).and(written)
}

/// Where the instruction begins that loads `number`, in code that ends with its `syscall`.
fn start_of_call(code: &[u8], number: u32) -> Option<usize> {
    let [a, b, c, d] = number.to_le_bytes();
    BETWEEN.iter().find_map(|between| {
        let rest = code.strip_suffix(SYSCALL)?.strip_suffix(*between)?.strip_suffix(&[0xb8, a, b, c, d])?;
        (rest.last() != Some(&OTHER_REGISTER)).then_some(rest.len())
    })
}

impl Shortcuts {
    /// `end` is the address after the `syscall`. Does nothing if the code has another form.
    pub(crate) fn add(&mut self, end: u64, number: u64) -> Option<()> {
        // Unwinders recognize a signal's frame by the bytes of this call.
        if number == __NR_rt_sigreturn as u64 {
            return None;
        }
        let mut before = [0; 18];
        self.library.contains(&end).then(|| memory::read_into(end - before.len() as u64, &mut before))?.ok()?;
        let kept = start_of_call(&before, u32::try_from(number).ok()?)?;
        let (start, stub) = (end - (before.len() - kept) as u64, STUBS + self.used);
        let distance = i32::try_from(stub as i64 - (start + 5) as i64).ok()?;
        // The same instructions, then `mov rcx, END; mov r11, ENTRY; jmp r11`. A `syscall` also changes these two registers.
        let (moved, entry) = (before[kept..].strip_suffix(SYSCALL)?, crate::real::entry().to_le_bytes());
        let code = [moved, b"\x48\xb9", &end.to_le_bytes(), b"\x49\xbb", &entry, b"\x41\xff\xe3"].concat();
        if self.used == 0 {
            memory::map(STUBS, SIZE, 0, MAP_PRIVATE, None).ok()?;
        }
        self.used = Some(self.used + code.len() as u64).filter(|used| *used <= SIZE)?;
        write_code(stub, &code)?;
        write_code(start, &[&[0xe9][..], &distance.to_le_bytes()].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_that_loads_the_number_into_eax_is_patched() {
        assert_eq!(start_of_call(b"\x90\xb8\x03\0\0\0\x0f\x05", __NR_close), Some(1));
        assert_eq!(start_of_call(b"\xb8\xca\0\0\0\x40\x80\xf6\x81\x0f\x05", __NR_futex), Some(0));
        assert_eq!(start_of_call(b"\x90\xb8\x03\0\0\0\x0f\x05", __NR_read), None);
        assert_eq!(start_of_call(b"\x41\xb8\x03\0\0\0\x0f\x05", __NR_close), None);
        assert_eq!(start_of_call(b"\xb8\x03\0\0\0\x90\x0f\x05", __NR_close), None);
    }
}
