//! The progress of a campaign on stderr.

use crate::engine::{Progress, Summary};
use crate::record::Record;
use std::io::Write;
use std::time::{Duration, Instant};

/// How often progress is printed if stderr is not a terminal.
const PLAIN_EVERY: Duration = Duration::from_secs(30);

/// The status line of a campaign.
pub(crate) struct Status {
    progress: Progress,
    runs: Option<u64>,
    time: Option<Duration>,
    started: Instant,
    printed: Duration,
    signal: Option<Instant>,
}

#[expect(clippy::disallowed_methods, reason = "status and time limit use real time")]
impl Status {
    pub(crate) fn new(progress: Progress, runs: Option<u64>, time: Option<Duration>) -> Self {
        Status { progress, runs, time, started: Instant::now(), printed: Duration::ZERO, signal: None }
    }

    /// Sets the number of runs, once the first runs have decided it.
    pub(crate) fn expect_runs(&mut self, runs: Option<u64>) {
        self.runs = runs;
    }

    pub(crate) fn is_over(&self) -> bool {
        self.time.is_some_and(|time| self.started.elapsed() >= time)
    }

    /// A long campaign can be killed before its summary, so its progress names each new kind of failure in one line.
    pub(crate) fn announce(&self, record: &Record, before: &Summary) {
        let is_long = self.progress != Progress::None && self.started.elapsed() >= PLAIN_EVERY;
        if let Some(problem) = &record.problem
            && is_long
            && record.is_open_failure()
            && !before.failures.contains_key(&record.signature(problem))
        {
            self.clear();
            // A run of a hunt gets its command only with the summary.
            let separator = if record.reproduce.is_empty() { "" } else { ": " };
            eprintln!("found {} · {}{separator}{}", record.scenario, problem.check, record.reproduce);
        }
    }

    /// The time since the first call, which follows the signal.
    pub(crate) fn since_signal(&mut self) -> Duration {
        self.signal.get_or_insert_with(Instant::now).elapsed()
    }

    pub(crate) fn print(&mut self, summary: &Summary) {
        let elapsed = self.started.elapsed();
        let live = match self.progress {
            Progress::None => return,
            Progress::Auto => true,
            Progress::Plain => false,
        };
        if elapsed - self.printed < if live { Duration::from_millis(100) } else { PLAIN_EVERY } {
            return;
        }
        self.printed = elapsed;
        let line = line(summary, self.runs, self.time, elapsed);
        let mut err = std::io::stderr().lock();
        let _ = if live { write!(err, "\r\x1b[K{line}") } else { writeln!(err, "{line}") };
        let _ = err.flush();
    }

    pub(crate) fn clear(&self) {
        if self.progress == Progress::Auto {
            eprint!("\r\x1b[K");
        }
    }
}

fn line(summary: &Summary, runs: Option<u64>, time: Option<Duration>, elapsed: Duration) -> String {
    let done = summary.finished.len() as u64;
    let ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX).max(1);
    let tenths = done * 10_000 / ms;
    let of = runs.map(|runs| format!(" of {runs}")).unwrap_or_default();
    let by_count = runs.filter(|_| done > 0).map(|runs| ms * runs.saturating_sub(done) / done);
    let by_time = time.map(|time| u64::try_from(time.saturating_sub(elapsed).as_millis()).unwrap_or(u64::MAX));
    let left = by_count.into_iter().chain(by_time).min().map(|ms| format!(" · {} left", clock(ms))).unwrap_or_default();
    let failed = summary.failures.values().map(|failure| failure.count).sum::<u64>();
    let failed = match (failed, summary.failures.len()) {
        (0, _) => "no failures".to_owned(),
        (failed, different) => format!("{failed} failed ({different} different)"),
    };
    format!("{done}{of} runs · {}.{}/s · {failed}{left}", tenths / 10, tenths % 10)
}

fn clock(ms: u64) -> String {
    let s = ms.div_ceil(1000);
    match s {
        0..60 => format!("{s} s"),
        60..3600 => format!("{} min {} s", s / 60, s % 60),
        _ => format!("{} h {} min", s / 3600, s / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_line_has_rate_and_remaining_time() {
        let mut summary = Summary::default();
        (0..50).for_each(|k| summary.add(&Record { k, ..Record::default() }));
        let text = |runs, time| line(&summary, runs, time, Duration::from_secs(10));
        assert_eq!(text(Some(200), None), "50 of 200 runs · 5.0/s · no failures · 30 s left");
        assert_eq!(text(None, Some(Duration::from_secs(100))), "50 runs · 5.0/s · no failures · 1 min 30 s left");
        assert_eq!(text(None, None), "50 runs · 5.0/s · no failures");
        let none = line(&Summary::default(), Some(9), None, Duration::ZERO);
        assert_eq!(none, "0 of 9 runs · 0.0/s · no failures");
    }
}
