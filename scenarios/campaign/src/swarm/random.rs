//! Random choices without floats.

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

pub(crate) struct Dice(ChaCha8Rng);

impl Dice {
    /// Each part of a scenario has its own stream.
    pub(crate) fn new(seed: u64, part: &str) -> Self {
        Dice(sim::Seed(seed).stream(&format!("swarm/{part}")))
    }

    /// Uniform; both ends are inclusive.
    pub(crate) fn between(&mut self, least: u64, most: u64) -> u64 {
        least + self.0.next_u64() % (most.saturating_sub(least) + 1)
    }

    pub(crate) fn percent(&mut self, chance: u64) -> bool {
        self.between(1, 100) <= chance
    }

    /// Like [`Dice::between`], but each power of two is equally likely: 5 ms is drawn as often as 5 s.
    pub(crate) fn spread(&mut self, least: u64, most: u64) -> u64 {
        let bits = |number: u64| u64::from(u64::BITS - number.leading_zeros());
        let end = 1 << self.between(bits(least), bits(most));
        self.between(least.max(end / 2), most.min(end - 1))
    }

    /// An item that is listed twice is twice as likely.
    pub(crate) fn of<T: Copy, const N: usize>(&mut self, items: [T; N]) -> T {
        items[self.between(1, N as u64) as usize - 1]
    }

    /// The index of one of these weights, by its share of their sum.
    pub(crate) fn weighted(&mut self, weights: &[u64]) -> Option<usize> {
        let (drawn, mut sum) = (self.between(1, weights.iter().sum()), 0);
        weights.iter().position(|weight| {
            sum += weight;
            sum >= drawn
        })
    }

    /// `None` if there are no items.
    pub(crate) fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let items: Vec<T> = items.into_iter().collect();
        let index = self.between(1, items.len() as u64) as usize - 1;
        items.into_iter().nth(index)
    }
}
