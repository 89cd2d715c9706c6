//! The waiting calls, by what ends their wait. A JVM has hundreds, and most of them rarely wake up.

use crate::kernel::prelude::*;

/// The last field of each entry is the thread.
#[derive(Default)]
pub(crate) struct Waits {
    deadlines: BTreeSet<(u64, Id)>,
    /// The futex, the position among the waiters, and the bits.
    futexes: BTreeSet<(FutexKey, u64, u32, Id)>,
    /// The object and its events.
    objects: BTreeSet<(Id, u32, Id)>,
}

fn set<T: Ord>(set: &mut BTreeSet<T>, entry: T, is_member: bool) {
    _ = if is_member { set.insert(entry) } else { set.remove(&entry) };
}

impl Waits {
    pub(crate) fn add(&mut self, thread: Id, call: &Call) {
        self.update(thread, call, true);
    }

    /// Must come before the call changes its wait.
    pub(crate) fn remove(&mut self, thread: Id, call: &Call) {
        self.update(thread, call, false);
    }

    fn update(&mut self, thread: Id, call: &Call, waits: bool) {
        match &call.waited_for {
            None => return,
            Some(Wait::Futex { key, bits, order }) => {
                set(&mut self.futexes, (*key, *order, *bits, thread), waits);
            }
            Some(Wait::Ready(list)) => {
                list.iter().for_each(|(object, events)| set(&mut self.objects, (*object, *events, thread), waits));
            }
            Some(_) => {}
        }
        if let Some(deadline) = call.deadline.filter(|deadline| *deadline != NEVER) {
            set(&mut self.deadlines, (deadline, thread), waits);
        }
    }

    pub(crate) fn next_deadline(&self) -> u64 {
        self.deadlines.first().map_or(NEVER, |(deadline, _)| *deadline)
    }

    pub(crate) fn pop_expired(&mut self, now: u64) -> Option<Id> {
        (self.next_deadline() <= now).then(|| self.deadlines.pop_first())?.map(|(_, thread)| thread)
    }

    /// In the order in which they began to wait.
    pub(crate) fn on_futex(&self, key: FutexKey, bits: u32) -> impl Iterator<Item = Id> {
        let all = self.futexes.range((key, 0, 0, 0)..).take_while(move |(at, ..)| *at == key);
        all.filter(move |(_, _, own, _)| own & bits != 0).map(|(.., thread)| *thread)
    }

    /// Each thread with the events that it waits for.
    pub(crate) fn on_object(&self, id: Id) -> impl Iterator<Item = (Id, u32)> {
        let all = self.objects.range((id, 0, 0)..).take_while(move |(object, ..)| *object == id);
        all.map(|(_, events, thread)| (*thread, *events))
    }
}
