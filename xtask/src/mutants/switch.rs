//! Becomes `broker_types::mutant` in the scratch build. The variable `MUTANT` has the number of the mutation that is on.

use std::cell::Cell;
use std::io::Write;
use std::sync::LazyLock;

static ACTIVE: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());

thread_local! {
    /// 1 if the code of a mutation has run, and 2 if the mutation would have changed its result. Each run has its own thread.
    static REACHED: [Cell<u8>; 1024] = const { [const { Cell::new(0) }; 1024] };
}

/// Returns one of two results, and notes in the file `MUTANT_LOG` how far the run has reached mutation `number`.
pub fn choose(number: usize, original: bool, mutated: bool) -> bool {
    let level = 1 + u8::from(original != mutated);
    if REACHED.with(|all| all[number].replace(level.max(all[number].get()))) < level
        && let Some(path) = std::env::var_os("MUTANT_LOG")
    {
        // The name of the thread has the seed.
        let word = if level == 1 { "executed" } else { "reached" };
        let line = format!("{} {word} {number}\n", std::thread::current().name().unwrap_or_default());
        let file = std::fs::File::options().create(true).append(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the log of mutations can be written");
    }
    if *ACTIVE == Some(number) { mutated } else { original }
}
