//! Measures how the cost of judging grows. Generated histories start at 10^3 operations and grow tenfold. Each row of the Markdown
//! table has the CPU times, and the peak memory of its largest history, including that history.
//!
//! `cargo bench -p checker`, or `cargo bench -p checker -- 7` to continue up to 10^7.

mod edn;
mod kafka;

use checker::{Options, Verdict, check_recorded_history};
use checker_histories::readers::{Form, read_operations};
use std::time::{Duration, Instant};

/// Resets [`peak_megabytes`], where the system supports it.
fn reset_peak() {
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}

/// The peak memory since the last reset, in megabytes; `None` if the system does not report it.
fn peak_megabytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? / 1024)
}

/// The CPU time of this process, which has one thread; `None` if the system does not report it.
fn cpu_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/schedstat").ok()?;
    stat.split_whitespace().next()?.parse().ok().map(Duration::from_nanos)
}

/// Calls `run` for each power of ten up to `decades`. It returns the duration of the measured part.
fn grow(what: &str, decades: u32, unit: &str, mut run: impl FnMut(u64) -> Duration) {
    let mut times = String::new();
    for decade in 3..=decades {
        reset_peak();
        times += &format!(" {:.1?} |", run(10u64.pow(decade)));
    }
    let peak = peak_megabytes().map_or(String::new(), |peak| peak.to_string());
    println!("| {what} | {unit} | {peak} |{times}");
}

/// The CPU time may have the resolution of the system's clock tick. Below this limit, elapsed time is more accurate.
const COARSE: Duration = Duration::from_millis(100);

/// Measures `act` in CPU time if possible, otherwise in elapsed time.
#[expect(clippy::disallowed_methods, reason = "measures the machine; no decision depends on the result")]
fn timed(act: impl FnOnce()) -> Duration {
    let (started, before) = (Instant::now(), cpu_time());
    act();
    let elapsed = started.elapsed();
    match (before, cpu_time()) {
        (Some(before), Some(after)) if after - before >= COARSE => after - before,
        _ => elapsed,
    }
}

/// Judges the text of a history.
fn judge_edn(text: &str, wanted: Verdict) {
    let judged = check_recorded_history(text, &Options::default()).expect("a history");
    assert_eq!(judged.verdict, wanted, "{:?}", judged.reasons);
}

fn main() {
    let wanted = std::env::args().skip(1).find_map(|word| word.parse::<u32>().ok());
    let decades = wanted.unwrap_or(6).clamp(3, 7);
    let sizes: String = (3..=decades).map(|decade| format!(" 10^{decade} |")).collect();
    println!("| what | size in | peak MiB |{sizes}\n|---|---|{}", "--:|".repeat(decades as usize - 1));
    grow("linearizability of logs, L1 to L4: acknowledged appends", decades, "sends", |sends| {
        let history = kafka::appends(sends);
        timed(|| kafka::judge_logs(&history))
    });
    grow("every black-box check: acknowledged appends", decades, "sends", |sends| {
        let history = kafka::appends(sends);
        timed(|| kafka::judge_all(&history))
    });
    grow("every black-box check: appends, and three deliveries of each", decades.min(6), "sends", |sends| {
        let history = kafka::with_readers(sends);
        timed(|| kafka::judge_all(&history))
    });
    grow("every white-box check: 6 observations a batch", decades, "batches", |batches| {
        timed(|| kafka::observe(batches))
    });
    grow("search, a store of strings in EDN: read and judged", decades.min(5), "operations", |count| {
        let text = edn::store(count);
        timed(|| judge_edn(&text, Verdict::Pass))
    });
    grow("search, a register in EDN: read and judged", decades.min(5), "operations", |count| {
        let text = edn::register(count);
        timed(|| judge_edn(&text, Verdict::Pass))
    });
    for (what, is_serial, wanted) in [("serial", true, Verdict::Pass), ("on snapshots", false, Verdict::Violation)] {
        grow(
            &format!("transactions of appends and reads in EDN, {what}: read"),
            decades.min(6),
            "transactions",
            |count| {
                let text = edn::transactions(count, is_serial);
                timed(|| assert!(read_operations(&text, Form::Edn).is_ok()))
            },
        );
        grow(&format!("the same, {what}: read and judged"), decades.min(6), "transactions", |count| {
            let text = edn::transactions(count, is_serial);
            timed(|| judge_edn(&text, wanted))
        });
    }
}
