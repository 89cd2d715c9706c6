//! Finds out, one instruction at a time, whether a thread only spins until another one has run.
//!
//! A thread whose registers and stack go through the same states again and again makes no progress. It is stopped at the state with
//! the lowest hash, so the run is the same whenever the watchdog has begun to look.

use super::memory;
use crate::abi::*;

/// With this flag, the CPU traps after each instruction.
pub(super) const TRAP_FLAG: u64 = 0x100;
/// The most instructions of a loop.
const LONGEST_ROUND: u32 = 256;
/// A counter in memory shows only in the flags, and those do not repeat this often.
const ROUNDS: u32 = 4;

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Finding {
    Open,
    Spins,
    Works,
}

#[derive(Clone, Copy)]
pub(super) struct Probe {
    first: u64,
    lowest: u64,
    /// The length and the hash of this round, and of the one before it.
    round: (u32, u64),
    former: (u32, u64),
    rounds: u32,
}

/// The hash of a thread's state. `None` if its next instruction would notice the flag, or enters the loader.
pub(super) fn state(mut registers: [u64; 18], vectors: &[u8]) -> Option<u64> {
    let (mut code, mut stack) = ([0; 3], [0; 256]);
    memory::read_into(registers[RIP], &mut code).ok()?;
    // `syscall`, `pushf`, `popf`, `int3`, and the `jmp r11` of a shortcut.
    if matches!(code, [0x0f, 0x05, _] | [0x9c | 0x9d | 0xcc, ..] | [0x41, 0xff, 0xe3]) {
        return None;
    }

    memory::read_into(registers[RSP].wrapping_sub(128), &mut stack).ok()?;
    registers[FLAGS] &= super::switch::OWN_FLAGS;
    let (stack, xmm) = (stack.as_chunks().0, vectors[160..416].as_chunks().0);
    Some(stack.iter().chain(xmm).map(|word| u64::from_le_bytes(*word)).chain(registers).fold(0, mix))
}

impl Probe {
    pub(super) fn new(first: u64) -> Self {
        Probe { first, lowest: first, round: (0, 0), former: (0, 0), rounds: 0 }
    }

    pub(super) fn step(&mut self, state: u64) -> Finding {
        (self.round, self.lowest) = ((self.round.0 + 1, mix(self.round.1, state)), self.lowest.min(state));
        if state == self.first {
            if self.rounds > 0 && self.round != self.former {
                return Finding::Works;
            }
            (self.former, self.round, self.rounds) = (self.round, (0, 0), self.rounds + 1);
        }
        match self.round.0 {
            LONGEST_ROUND.. => Finding::Works,
            _ if self.rounds >= ROUNDS && state == self.lowest => Finding::Spins,
            _ => Finding::Open,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(mut states: impl Iterator<Item = u64>) -> (Finding, u64) {
        let mut probe = Probe::new(states.next().unwrap());
        states.map(|state| (probe.step(state), state)).find(|(finding, _)| *finding != Finding::Open).unwrap()
    }

    #[test]
    fn a_spin_ends_in_one_state_wherever_it_is_met_and_a_counter_is_work() {
        for start in 0..20 {
            assert_eq!(end([7, 3, 9].into_iter().cycle().skip(start)), (Finding::Spins, 3));
            assert_eq!(end((start as u64..).map(|count| u64::from(count.count_ones() % 2))).0, Finding::Works);
        }
        assert_eq!(end(0..).0, Finding::Works);
    }
}
