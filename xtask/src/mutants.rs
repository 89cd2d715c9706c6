//! `cargo xtask mutants`: how many mechanical mutations of the broker the swarm finds. docs/MUTANTS.md has the method.

mod scratch;
mod sites;
#[cfg(test)]
mod switch;

use crate::run::{command, target_dir};
use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use sites::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The mutations of one round, of which some do not compile or fail the plain run.
const CANDIDATES: usize = 120;
/// A run with a mutation hangs if it needs this multiple of its time without it, and [`SPARE_TIME`].
const SLOWDOWN: u32 = 20;
const SPARE_TIME: Duration = Duration::from_secs(20);
const MAX_MEMORY: u64 = 8 << 30;

#[derive(Args, Debug)]
pub(crate) struct MutantsArgs {
    /// Each round has other mutations, and is the number of the swarm's campaign
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..))]
    round: u16,
    /// The number of mutations
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u8).range(1..=60))]
    count: u8,
    /// The number of the swarm's runs for each
    #[arg(long, default_value_t = 300, value_parser = value_parser!(u16).range(1..))]
    runs: u16,
    /// Also tries these mutations, by the ids of an earlier result. They do not count for the rate
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    also: Vec<String>,
    /// The number of parallel runs. Default: the number of cores
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
}

/// One run of the scratch build.
struct Run {
    /// The arguments of `one_run`.
    args: [String; 2],
    took: Duration,
    /// What `one_run` and the switch have printed.
    lines: BTreeSet<String>,
    /// The failed checks, or how the process ended without a verdict.
    failure: Option<String>,
}

struct Runner(PathBuf);

impl Runner {
    #[expect(clippy::disallowed_methods, reason = "this program does not run in a simulated world")]
    fn run(&self, args: [String; 2], mutation: Option<usize>, cpu: Duration) -> Result<Run> {
        let (mut limited, started) = (command("prlimit"), Instant::now());
        limited.args([format!("--cpu={}", cpu.as_secs()), format!("--data={MAX_MEMORY}"), "--core=0".to_owned()]);
        limited.arg(&self.0).args(&args).env("MUTANT", mutation.map(|number| number.to_string()).unwrap_or_default());
        let output = limited.output().context("cannot run prlimit: install util-linux")?;
        let lines: BTreeSet<_> = String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
        let checks = lines.iter().find_map(|line| line.strip_prefix("Violation ")).map(str::to_owned);
        let failure = if output.status.success() { checks } else { Some(format!("no verdict, {}", output.status)) };
        Ok(Run { args, took: started.elapsed(), lines, failure })
    }

    fn baseline(&self, args: [String; 2]) -> Result<Run> {
        self.run(args, None, Duration::from_secs(600))
    }

    fn failure_with(&self, number: usize, baseline: &Run) -> Result<Option<String>> {
        Ok(self.run(baseline.args.clone(), Some(number), baseline.took * SLOWDOWN + SPARE_TIME)?.failure)
    }

    /// Returns whether the mutation was found, and a description.
    fn hunt(&self, number: usize, baselines: &[Run]) -> Result<(bool, String)> {
        let with = |word: &str| -> Vec<&Run> {
            baselines.iter().filter(|run| run.lines.contains(&format!("{word} {number}"))).collect()
        };
        let reaching = with("reached");
        for baseline in &reaching {
            if let Some(failure) = self.failure_with(number, baseline)? {
                return Ok((true, format!("found: {failure}")));
            }
        }
        Ok(match (reaching.len(), with("executed").len()) {
            (0, 0) => (false, "missed: never executed".to_owned()),
            (0, _) => (false, "missed: never another result".to_owned()),
            (runs, _) => (false, format!("missed: reached in {runs} runs")),
        })
    }
}

/// The results are in no particular order.
fn in_parallel<T: Sync, U: Send>(jobs: usize, items: &[T], work: impl Fn(&T) -> Result<U> + Sync) -> Result<Vec<U>> {
    let next = AtomicUsize::new(0);
    let worker =
        || std::iter::from_fn(|| items.get(next.fetch_add(1, Ordering::Relaxed))).map(&work).collect::<Vec<_>>();
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(worker)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a worker does not panic")).collect()
    })
}

/// The candidates of the round by their numbers. Those of `--also` have the numbers from [`CANDIDATES`] on.
fn draw(all: &[Mutation], args: &MutantsArgs) -> Result<BTreeMap<usize, Mutation>> {
    let mut rounds = all.chunks_exact(CANDIDATES);
    let last = rounds.len();
    let round = rounds.nth(usize::from(args.round) - 1).with_context(|| format!("the last round is {last}"))?;
    let mut drawn = BTreeMap::<usize, Mutation>::new();
    ensure!(args.also.len() <= CANDIDATES, "--also takes at most {CANDIDATES} mutations");
    for (number, id) in (CANDIDATES..).zip(&args.also) {
        let mutation = all.iter().find(|one| one.id() == *id).with_context(|| format!("unknown mutation `{id}`"))?;
        ensure!(!drawn.values().any(|other| other.overlaps(mutation)), "mutation {id} overlaps another one");
        drawn.insert(number, mutation.clone());
    }
    for (number, mutation) in round.iter().enumerate() {
        if !drawn.values().any(|other| other.overlaps(mutation)) {
            drawn.insert(number, mutation.clone());
        }
    }
    Ok(drawn)
}

pub(crate) fn mutants(root: &Path, args: &MutantsArgs) -> Result<()> {
    let (sources, folder) = (scratch::Sources::read(root)?, target_dir(root).join("mutants"));
    let jobs = args.jobs.map_or_else(std::thread::available_parallelism, Ok)?.get();
    let all = sources.mutations()?;
    let mut drawn = draw(&all, args)?;
    eprintln!("==> building {} of {} mutations", drawn.len(), all.len());
    let runner = Runner(sources.build(&folder, &mut drawn)?);

    let plain =
        runner.baseline([folder.join("source/xtask/src/mutants/plain.toml").display().to_string(), "1".to_owned()])?;
    ensure!(plain.lines.contains("Pass"), "the plain run does not pass without a mutation");
    let (mut chosen, mut obvious) = (Vec::new(), 0);
    for number in drawn.range(..CANDIDATES).map(|(number, _)| *number) {
        if chosen.len() < usize::from(args.count) {
            if runner.failure_with(number, &plain)?.is_some() { obvious += 1 } else { chosen.push(number) }
        }
    }
    let count = chosen.len();
    chosen.extend(drawn.range(CANDIDATES..).map(|(number, _)| *number));

    eprintln!("==> {} runs without a mutation", args.runs);
    let runs: Vec<u16> = (0..args.runs).collect();
    let mut baselines = in_parallel(jobs, &runs, |run| runner.baseline([args.round.to_string(), run.to_string()]))?;
    for run in baselines.extract_if(.., |run| run.failure.is_some()) {
        println!("Run {} fails without a mutation, and is left out: {}", run.args[1], run.failure.unwrap_or_default());
    }
    // Any of the runs may find it, so the cheap ones come first.
    baselines.sort_by_key(|run| run.took);
    let results = in_parallel(jobs, &chosen, |number| {
        let ((is_found, result), mutation) = (runner.hunt(*number, &baselines)?, &drawn[number]);
        let Mutation { file, line, description, .. } = mutation;
        println!("{} MUTANT={number} {file}:{line} {description}\n    {result}", mutation.id());
        Ok(is_found && *number < CANDIDATES)
    })?;
    let found = results.into_iter().filter(|is_found| *is_found).count();
    println!(
        "The swarm found {found} of {count} mutations. {obvious} others failed the plain run, and were drawn again."
    );
    Ok(())
}
