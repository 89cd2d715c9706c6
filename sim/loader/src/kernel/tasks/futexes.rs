//! Futexes, also between processes and after the death of their owner.

use crate::kernel::prelude::*;

const ANY_BITS: u32 = FUTEX_BITSET_MATCH_ANY;

/// Decodes the operation of `FUTEX_WAKE_OP`. Returns the new value, and whether the old one meets the condition.
fn operate(code: u32, old: u32) -> Option<(u32, bool)> {
    let (operand, other) = ((code as i32) << 8 >> 20, (code as i32) << 20 >> 20);
    let operand = if code >> 28 & FUTEX_OP_OPARG_SHIFT == 0 { operand as u32 } else { 1 << (operand & 31) };
    let new = *[operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand]
        .get((code >> 28 & 7) as usize)?;
    let order = (old as i32).cmp(&other);
    Some((
        new,
        *[order.is_eq(), order.is_ne(), order.is_lt(), order.is_le(), order.is_gt(), order.is_ge()]
            .get((code >> 24 & 15) as usize)?,
    ))
}

impl Kernel {
    fn key(&self, process: Id, word: Ptr<u32>, may_be_shared: bool) -> FutexKey {
        let (owner, address) = (self.processes[&process].memory_of, word.0);
        match may_be_shared
            .then(|| self.processes[&owner].space.within(address..address.saturating_add(1)).next())
            .flatten()
        {
            Some((start, mapping)) => FutexKey::Shared(mapping.file, mapping.position + (address - start)),
            None => FutexKey::Private(owner, address),
        }
    }

    /// Changes the waits of the first threads that wait for a futex, and returns their number. One without a wait wakes up.
    fn change_waits(&mut self, key: FutexKey, bits: u32, most: u32, change: impl Fn(&mut Call)) -> u64 {
        let waiters: Vec<Id> = self.scheduler.waits.on_futex(key, bits).take(most as usize).collect();
        for id in waiters.iter().copied() {
            let call =
                self.threads.get_mut(id).and_then(|thread| thread.call.as_mut()).expect("the thread does not wait");
            self.scheduler.waits.remove(id, call);
            change(call);
            self.scheduler.waits.add(id, call);
            if call.waited_for.is_none() {
                self.wake(id);
            }
        }
        waiters.len() as u64
    }

    fn wake_futex(&mut self, key: FutexKey, bits: u32, most: u32) -> u64 {
        self.change_waits(key, bits, most, |call| (call.waited_for, call.result) = (None, Some(Ok(0))))
    }

    pub(crate) fn wake_one(&mut self, process: Id, word: Ptr<u32>) {
        self.wake_futex(self.key(process, word, true), ANY_BITS, 1);
    }

    /// Some operations take a second count in place of `timeout`. `third` is a set of bits, a value or an operation.
    pub(crate) fn futex(
        &mut self,
        word: Ptr<u32>,
        operation: u32,
        value: u32,
        timeout: Ptr<timespec>,
        other: Ptr<u32>,
        third: u32,
    ) -> Answer {
        require(word.0.is_multiple_of(4), EINVAL)?;
        let key_of = |word| self.key(self.process_id(), word, operation & FUTEX_PRIVATE_FLAG == 0);
        let (key, clock) =
            (key_of(word), if operation & FUTEX_CLOCK_REALTIME == 0 { CLOCK_MONOTONIC } else { CLOCK_REALTIME });
        match operation & FUTEX_CMD_MASK as u32 {
            FUTEX_WAIT => self.wait_on_futex(word, value, (key, ANY_BITS), after(timeout)?),
            FUTEX_WAKE => Ok(self.wake_futex(key, ANY_BITS, value.max(1))),
            FUTEX_WAIT_BITSET | FUTEX_WAKE_BITSET if third == 0 => Err(EINVAL),
            FUTEX_WAIT_BITSET => self.wait_on_futex(word, value, (key, third), self.at(clock, timeout)?),
            FUTEX_WAKE_BITSET => Ok(self.wake_futex(key, third, value.max(1))),
            FUTEX_CMP_REQUEUE if word.read()? != third => Err(EAGAIN),
            FUTEX_REQUEUE | FUTEX_CMP_REQUEUE => {
                let other = key_of(other);
                let requeue = |call: &mut Call| {
                    if let Some(Wait::Futex { key, .. }) = &mut call.waited_for {
                        *key = other;
                    }
                };
                Ok(self.wake_futex(key, ANY_BITS, value) + self.change_waits(key, ANY_BITS, timeout.0 as u32, requeue))
            }
            FUTEX_WAKE_OP => {
                let (second, (new, is_met)) = (key_of(other), operate(third, other.read()?).ok_or(ENOSYS)?);
                other.write(new)?;
                Ok(self.wake_futex(key, ANY_BITS, value.max(1))
                    + self.wake_futex(second, ANY_BITS, when(is_met, (timeout.0 as u32).max(1))))
            }
            _ => self.unsupported(format_args!("futex with priority inheritance"), ENOSYS),
        }
    }

    fn wait_on_futex(&mut self, word: Ptr<u32>, value: u32, (key, bits): (FutexKey, u32), deadline: u64) -> Answer {
        if let Some(wait) = self.call.waited_for.take() {
            return if self.has_expired(deadline) { Err(ETIMEDOUT) } else { self.block(wait, deadline) };
        }
        require(word.read()? == value, EAGAIN)?;
        self.scheduler.futex_order += 1;
        self.block(Wait::Futex { key, bits, order: self.scheduler.futex_order }, deadline)
    }

    pub(crate) fn set_robust_list(&mut self, head: u64, size: u64) -> Answer<()> {
        require(size == size_of::<robust_list_head>() as u64, EINVAL).map(|()| self.thread().robust_list = head)
    }

    pub(crate) fn report_robust_list(&mut self, thread: Id, head: Ptr<u64>, size: Ptr<u64>) -> Answer<()> {
        head.write(self.thread_or_own(thread)?.robust_list)?;
        size.write(size_of::<robust_list_head>() as u64)
    }

    /// Marks the robust mutexes of a thread that ends, so that their next owner gets `EOWNERDEAD`. Its real process must run.
    pub(crate) fn release_robust_futexes(&mut self, id: Id) {
        let Thread { process, robust_list: first, .. } = self.threads[&id];
        let Ok(Some(head)) = Ptr::<robust_list_head>::new(first).optional() else { return };

        // The lowest bit of a link is a flag.
        let entries = core::iter::successors(Some(head.list.next as u64), |entry| Ptr::new(entry & !1).read().ok());
        let entries = entries.take_while(|entry| *entry != first).take(ROBUST_LIST_LIMIT as usize);
        for entry in entries.chain([head.list_op_pending as u64]).filter(|entry| *entry != 0) {
            let word = Ptr::<u32>::new((entry & !1).wrapping_add_signed(head.futex_offset));
            let Ok(value) = word.read() else { continue };
            if value == 0
                || value & FUTEX_TID_MASK == id && word.write(value & FUTEX_WAITERS | FUTEX_OWNER_DIED).is_ok()
            {
                self.wake_one(process, word);
            }
        }
    }

    pub(crate) fn release_robust_futexes_of(&mut self, process: Id) {
        self.threads_of(process).into_iter().for_each(|id| self.release_robust_futexes(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operands_of_an_operation_have_a_sign() {
        let subtract_one_if_positive = FUTEX_OP_ADD << 28 | FUTEX_OP_CMP_GT << 24 | 0xfff << 12;
        assert_eq!(
            [1, 0].map(|old| operate(subtract_one_if_positive, old)),
            [Some((0, true)), Some((u32::MAX, false))]
        );
    }
}
