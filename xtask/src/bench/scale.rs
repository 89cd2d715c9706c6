//! How the cost of each command grows with the size of a scenario, in steps of ten.

use super::builds::{Baseline, Build};
use anyhow::{Context, Result};
use std::fmt::Write;

/// Each dimension with its smallest size and its larger ones. The others have their smallest sizes meanwhile.
const DIMENSIONS: [(&str, u32, &[u32]); 8] = [
    ("brokers", 3, &[30, 200]),
    ("topics", 1, &[10, 100, 1000, 10_000]),
    ("partitions", 3, &[30, 300, 3000]),
    ("producers", 1, &[10, 100, 1000]),
    ("members", 1, &[10, 100, 1000]),
    ("faults", 1, &[10, 100, 1000]),
    ("seconds", 10, &[100, 1000]),
    ("records per second", 100, &[1000, 10_000]),
];
/// A command that takes longer gets an empty cell, as does a size that the build refuses.
const LIMIT: [&str; 2] = ["timeout", "300"];

/// A scenario with a crash, and further faults that change nothing. `must_fail` adds a limit that the crash exceeds.
fn scenario(dimension: &str, size: u32, must_fail: bool) -> String {
    let [brokers, topics, partitions, producers, members, faults, seconds, rate] =
        DIMENSIONS.map(|(name, smallest, _)| if name == dimension { size } else { smallest });
    let mut text = format!(
        "name = 'scale'\n\
         cluster = {{ brokers = {brokers}, config = {{ 'min.insync.replicas' = 2 }} }}\n\
         run.duration = '{seconds}s'\n\
         expect.at-most = {{ {} }}\n\
         workload = [\n\
             {{ produce = {{ topic = 't0', rate = '{rate}/s', clients = {producers}, keys = 0 }} }},\n\
             {{ consume = {{ topic = 't0', group = 'g', members = {members}, protocol = 'consumer' }} }},\n\
         ]\n\
         [[step]]\nat = '2s'\ncrash = {{ node = 'leader(t0-0)', down = '5s' }}\n",
        if must_fail { "without-leader = '1s'" } else { "" }
    );
    for fault in 1..faults {
        let at = 4000 * fault / faults;
        let _ = writeln!(text, "[[step]]\nat = '{at}ms'\nrequired = false");
        let _ = writeln!(text, "slow-disk = {{ node = 'broker-1', latency = '1ms', for = '10ms' }}");
    }
    for topic in 0..topics {
        let _ = writeln!(text, "[[topic]]\nname = 't{topic}'\npartitions = {partitions}");
    }
    text
}

/// A Markdown table with the CPU-seconds of each command, and the memory of `run`.
pub(super) fn table(baseline: &Baseline, build: &Build) -> Result<String> {
    let mut table = "| size | `run` | peak MiB | `run --no-files` | `explore`, 1 run | `check` | `shrink`, per run |\n\
                     |---|--:|--:|--:|--:|--:|--:|\n"
        .to_owned();
    let larger = DIMENSIONS.iter().flat_map(|(name, _, sizes)| sizes.iter().map(move |size| (*name, *size)));
    for (dimension, size) in [("brokers", 3)].into_iter().chain(larger) {
        for (file, must_fail) in [("scale.toml", false), ("failing.toml", true)] {
            std::fs::write(baseline.folder.join(file), scenario(dimension, size, must_fail)).context(file)?;
        }
        for folder in ["scale", "shrunk"] {
            let _ = std::fs::remove_dir_all(baseline.folder.join(folder));
        }
        let passing = |args: &[&str]| build.run(&LIMIT, args).and_then(|run| run.passed()).ok();
        let run = passing(&["run", "scale.toml", "--seed", "1", "--out", "scale"]);
        let others = [
            &["run", "scale.toml", "--seed", "1", "--no-files"][..],
            &["explore", "scale.toml", "--runs", "1", "--jobs", "1", "--campaign", "1"],
            &["check", "scale"],
        ];
        let others = others.map(|args| run.as_ref().and_then(|_run| passing(args)).map(|run| run.cpu_seconds));
        let shrinking = ["shrink", "failing.toml", "--seed", "1", "--runs", "5", "--jobs", "1", "--out", "shrunk"];
        let shrunk = run.as_ref().and_then(|_run| build.run(&LIMIT, &shrinking).ok());
        let per_run = shrunk.and_then(|shrunk| Some(shrunk.cpu_seconds / shrunk.json["runs"].as_f64()?));

        let cell = |seconds: Option<f64>| seconds.map(|seconds| format!("{seconds:.2}")).unwrap_or_default();
        let memory = run.as_ref().map(|run| format!("{:.0}", run.peak_mib)).unwrap_or_default();
        let cells = [cell(run.map(|run| run.cpu_seconds)), memory].into_iter().chain(others.map(cell));
        let row = format!("| {size} {dimension} | {} | {} |\n", Vec::from_iter(cells).join(" | "), cell(per_run));
        eprint!("    {row}");
        table += &row;
    }
    Ok(table)
}
