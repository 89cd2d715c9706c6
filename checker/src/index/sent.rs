//! A hash table of sends by value.

use crate::evidence::history::{Op, OpKind, ValueId};

/// Finds the operation that sent a value. The table uses open addressing and stores indexes into the history.
///
/// Values are often consecutive, and lookups often follow the order of the sends. So sixteen consecutive values share a
/// cache line, and the hash selects the line.
pub(crate) struct SendTable {
    /// [`EMPTY`], or an operation.
    slots: Vec<u32>,
    /// Shifts a hash so that the bits for the number of lines remain.
    shift: u32,
}

pub(super) const EMPTY: u32 = u32::MAX;

/// The number of slots in a line of 64 bytes, as a power of two.
const LINE_BITS: u32 = 4;

impl SendTable {
    /// Creates a table with space for `values` values.
    pub(super) fn new(values: usize) -> Self {
        let size = (values * 2).next_power_of_two().max(2 << LINE_BITS);
        SendTable { slots: vec![EMPTY; size], shift: u64::BITS - (size.trailing_zeros() - LINE_BITS) }
    }

    /// Returns the slot of `value`, or the empty slot where it belongs.
    fn slot(&self, ops: &[Op], value: ValueId) -> usize {
        // Fibonacci hashing.
        let line = (value.0 >> LINE_BITS).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> self.shift;
        let within = value.0 & ((1 << LINE_BITS) - 1);
        let mut slot = (line << LINE_BITS | within) as usize;
        let is_of = |at: u32| matches!(&ops[at as usize].kind, OpKind::Send(send) if send.value == value);
        while self.slots[slot] != EMPTY && !is_of(self.slots[slot]) {
            slot = (slot + 1) & (self.slots.len() - 1);
        }
        slot
    }

    /// The first operation that sent `value`.
    pub(super) fn find(&self, ops: &[Op], value: ValueId) -> Option<u32> {
        Some(self.slots[self.slot(ops, value)]).filter(|at| *at != EMPTY)
    }

    /// Adds an operation. The first one of a value counts.
    pub(super) fn insert(&mut self, ops: &[Op], value: ValueId, op: u32) {
        let slot = self.slot(ops, value);
        if self.slots[slot] == EMPTY {
            self.slots[slot] = op;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::history::{Acks, OpId, Outcome, Send, SessionId, SimTime};
    use broker_types::{TopicIdPartition, Uuid};

    fn send(value: u64) -> Op {
        let kind = OpKind::Send(Send {
            partition: TopicIdPartition { topic: Uuid(7), partition: 0 },
            value: ValueId(value),
            digest: 0,
            acks: Acks::All,
            idempotent: true,
            offset: None,
            error: None,
            source: None,
            key: None,
            is_tombstone: false,
            balance: None,
        });
        let (id, session, invoked) = (OpId(value), SessionId(0), SimTime(0));
        Op { id, session, invoked, returned: None, outcome: Outcome::Unknown, kind }
    }

    #[test]
    fn every_value_is_found_by_its_first_send_however_values_are_spaced() {
        for (count, step) in
            [(0, 1), (1, 1), (17, 1), (1000, 1), (1000, 16), (1000, 1 << 20), (1000, 1 << 54), (1000, 0)]
        {
            let value = |at: u64| at.wrapping_mul(step).wrapping_add(7);
            let ops: Vec<Op> = (0..count).map(|at| send(value(at))).collect();
            let mut table = SendTable::new(ops.len());
            for at in 0..count {
                table.insert(&ops, ValueId(value(at)), at as u32);
            }
            for at in 0..count {
                let first = if step == 0 { 0 } else { at as u32 };
                assert_eq!(table.find(&ops, ValueId(value(at))), Some(first), "{at} of {count} by {step}");
            }
            assert_eq!(table.find(&ops, ValueId(6)), None);
        }
    }
}
