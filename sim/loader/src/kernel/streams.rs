//! The random streams of one thread.
//!
//! Each thread has its own, and one for each kind of call. A program that makes one more call, such as for a line in its log,
//! therefore gets the same draws at its other calls.

use crate::kernel::prelude::*;

/// Calls whose numbers differ by a multiple of this share a stream.
const CALL_STREAMS: usize = 59;

#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Whether the thread loses its turn at a call with this number, and how late that call returns.
    Call(u32),
    /// Whether it is the next to run.
    Turn,
    /// The streams of a thread that it starts.
    Child,
    /// The program's own random numbers.
    Entropy,
}

pub(crate) struct Streams {
    key: u64,
    /// How often each stream was used.
    counts: [u64; 3 + CALL_STREAMS],
}

impl Default for Streams {
    fn default() -> Self {
        Streams { key: 0, counts: [0; _] }
    }
}

impl Streams {
    /// The numbers for one decision. They have no seed of their own, because a thread from an image gets a new one.
    pub(crate) fn next(&mut self, seed: u64, purpose: Purpose) -> Random {
        let stream = match purpose {
            Purpose::Turn => 0,
            Purpose::Child => 1,
            Purpose::Entropy => 2,
            Purpose::Call(number) => 3 + number as usize % CALL_STREAMS,
        };
        self.counts[stream] += 1;
        Random(mix(mix(seed, self.key), self.counts[stream] << 8 | stream as u64))
    }

    pub(crate) fn for_child(&mut self) -> Self {
        Streams { key: self.next(0, Purpose::Child).draw(), ..Streams::default() }
    }
}

impl Kernel {
    /// Draws for the current thread, or for the machine if none runs.
    pub(crate) fn random(&mut self, purpose: Purpose) -> Random {
        let thread = self.threads.get_mut(self.current);
        thread.map_or(&mut self.scheduler.streams, |thread| &mut thread.streams).next(self.seed, purpose)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_more_write_changes_no_draw_of_another_call_or_of_a_child() {
        let draws = |seed, writes| {
            let mut streams = Streams::default();
            (0..writes).for_each(|_| _ = streams.next(seed, Purpose::Call(__NR_write)));
            let all = [streams.for_child(), streams.for_child(), streams];
            all.map(|mut one| one.next(seed, Purpose::Call(__NR_futex)).draw())
        };
        assert_eq!(draws(1, 0), draws(1, 5));
        assert_eq!(BTreeSet::from_iter([draws(1, 0), draws(2, 0)].concat()).len(), 6);
    }
}
