//! Becomes `broker_types::mutant` in the scratch build. The variable `MUTANT` has the number of the mutation that is on.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU8, Ordering};

static ACTIVE: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
/// 1 if the code of a mutation has run, and 2 if the mutation would have changed its result.
static REACHED: [AtomicU8; 1024] = [const { AtomicU8::new(0) }; 1024];

/// Returns one of two results, and prints how far the run has reached mutation `number`.
pub fn choose(number: usize, original: bool, mutated: bool) -> bool {
    let level = 1 + u8::from(original != mutated);
    if REACHED[number].load(Ordering::Relaxed) < level {
        REACHED[number].store(level, Ordering::Relaxed);
        println!("{} {number}", if level == 1 { "executed" } else { "reached" });
    }
    if *ACTIVE == Some(number) { mutated } else { original }
}
