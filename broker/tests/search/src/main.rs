//! The command line of the search.

use broker_planted::{BUILT_IN, Bug};
use partition_search::{Bounds, Expectation, MAX_RECORDS, Outcome, PLANTED_BUGS, Report, search};
use std::ops::RangeInclusive;
use std::process::ExitCode;

const USAGE: &str = "\
Tries every order of events in one partition with three replicas.

Usage: partition-search [OPTIONS]

  --records N     Write N different records (default 1)
  --faults N      Inject at most N faults in a trace (default 1)
  --depth N       Stop after N actions (default: when no new state appears)
  --min-isr N     Start with this min.insync.replicas (default 2)
  --shrunk        Start with one replica outside the ISR
  --flush         Set flush.messages=1
  --bug ID        Enable one planted bug
  --planted-bugs  Search for each planted bug of a partition in turn

Exit codes: 0 no violation, 10 a violation, 1 --planted-bugs missed a bug, 2 invalid options.";

enum Task {
    Help,
    Search(Option<Bug>),
    FindPlantedBugs,
}

fn main() -> ExitCode {
    match parse(std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned())) {
        Ok((Task::Help, _)) => {
            println!("{USAGE}");
            ExitCode::SUCCESS
        }
        Ok((Task::Search(bug), bounds)) => {
            let report = search_with(bug, &bounds);
            print!("{report}");
            if matches!(report.outcome, Outcome::Found(_)) { ExitCode::from(10) } else { ExitCode::SUCCESS }
        }
        Ok((Task::FindPlantedBugs, bounds)) => find_planted_bugs(&bounds),
        Err(problem) => {
            eprintln!("partition-search: {problem}");
            ExitCode::from(2)
        }
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<(Task, Bounds), String> {
    let mut task = Task::Search(None);
    let mut bounds = Bounds::default();
    while let Some(option) = arguments.next() {
        let mut number = |range: RangeInclusive<u8>| match arguments.next().map(|text| text.parse()) {
            Some(Ok(number)) if range.contains(&number) => Ok(number),
            _ => Err(format!("{option} needs a number from {} to {}", range.start(), range.end())),
        };
        match option.as_str() {
            "--records" => bounds.records = number(0..=MAX_RECORDS)?,
            "--faults" => bounds.faults = number(0..=9)?,
            "--depth" => bounds.depth = Some(number(0..=u8::MAX)?.into()),
            "--min-isr" => bounds.min_isr = number(1..=3)?,
            "--shrunk" => bounds.starts_shrunk = true,
            "--flush" => bounds.flushes = true,
            "--bug" | "--planted-bugs" if !BUILT_IN => {
                return Err(format!("{option} needs the planted bugs; build with `--features planted-bugs`"));
            }
            "--bug" => {
                let bug = arguments.next().and_then(|id| Bug::named(&id));
                task = Task::Search(Some(bug.ok_or("--bug needs an id from `cargo museum list`, such as R01")?));
            }
            "--planted-bugs" => task = Task::FindPlantedBugs,
            "--help" | "-h" => return Ok((Task::Help, bounds)),
            _ => return Err(format!("unknown option {option}; --help lists the options")),
        }
    }
    Ok((task, bounds))
}

#[cfg_attr(not(feature = "planted-bugs"), expect(unused_variables, reason = "this build has no bugs to enable"))]
fn search_with(bug: Option<Bug>, bounds: &Bounds) -> Report {
    #[cfg(feature = "planted-bugs")]
    broker_planted::plant(bug);
    search(bounds)
}

/// Prints one line for each planted bug, and fails if the search misses a bug that it must find.
fn find_planted_bugs(bounds: &Bounds) -> ExitCode {
    println!("Bounds: {bounds}");
    let mut code = ExitCode::SUCCESS;
    for &(bug, expectation) in PLANTED_BUGS {
        let id = bug.id();
        if let Expectation::OutOfReach(reason) = expectation {
            println!("{id} not searched for: it {reason}");
            continue;
        }

        // Each further fault multiplies the states, so a search with fewer faults comes first.
        let mut reports = (0..=bounds.faults).map(|faults| search_with(Some(bug), &Bounds { faults, ..*bounds }));
        match reports.find(|report| matches!(report.outcome, Outcome::Found(_))) {
            Some(Report { outcome: Outcome::Found(find), depth, states, .. }) => {
                println!("{id} found (faults {}, depth {depth}, states {states}): {}", find.faults, find.violation);
            }
            _ => {
                println!("{id} MISSED: no violation within the bounds");
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}
