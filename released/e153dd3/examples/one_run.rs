//! Does one run without writing any file, and prints its verdict. `cargo xtask mutants` uses it.
//!
//! `one_run SCENARIO SEED` runs a file, a scenario of the catalog or `swarm`, and
//! `one_run CAMPAIGN K` run K of a campaign of the swarm.

use scenarios::run::{Options, run};
use std::collections::BTreeSet;
use std::error::Error;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().collect();
    let [_, what, number] = &args[..] else { return Err("expected FILE SEED, or CAMPAIGN K".into()) };
    let (scenario, seed) = if let Ok(campaign) = what.parse() {
        let seed = scenarios::explore::seed_of(campaign, number.parse()?);
        (scenarios::swarm::draw(seed), seed)
    } else {
        let seed = scenarios::file::parse_seed(number).ok_or("invalid seed")?;
        match scenarios::file::find(what) {
            Some(loaded) => (loaded.scenario, seed),
            None if what == scenarios::swarm::NAME => (scenarios::swarm::draw(seed), seed),
            None => (std::fs::read_to_string(what)?.parse()?, seed),
        }
    };
    let report = run(&scenario, seed, &Options { without_observations: true, ..Options::default() });
    let checks: BTreeSet<&str> = report.violations.iter().map(|violation| violation.check.as_str()).collect();
    if checks.is_empty() {
        println!("{:?}", report.verdict);
    } else {
        println!("{:?} {}, seed {seed:016x}", report.verdict, Vec::from_iter(checks).join(", "));
    }
    println!("{:032x}", report.fingerprint);
    report.violations.iter().take(1).flat_map(|first| &first.evidence).for_each(|line| eprintln!("{line}"));
    Ok(())
}
