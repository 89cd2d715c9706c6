//! The judge rejects the history of a real run after an edit that makes it wrong.

mod false_passes;
mod random_edits;

use checker::{CheckOutcome, CheckResult, Context, History, Op, OpKind, Poll, SimTime};
use scenarios::run::{Options, run};
use std::path::Path;

/// What `trial check` reads of a run.
#[derive(Clone)]
struct Recording {
    context: Context,
    history: History,
}

impl Recording {
    /// Runs a scenario with seed 1. It has to pass.
    fn of(text: &str) -> Self {
        let scenario = scenarios::file::parse("edited.toml", text).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("history.jsonl");
        let report = run(&scenario, 1, &Options { history: Some(file.clone()), ..Options::default() });
        assert_eq!(report.violations, [], "{} before any edit", scenario.name);
        let (context, history) = checker::read_recording(&std::fs::read_to_string(&file).unwrap()).unwrap();
        let recording = Recording { context: context.unwrap(), history };
        assert!(!recording.is_rejected(), "the stored history of {} before any edit", scenario.name);
        recording
    }

    fn results(&self) -> Vec<CheckResult> {
        checker::check_history(&self.history, &self.context)
    }

    fn is_rejected(&self) -> bool {
        self.results().iter().any(|result| result.outcome == CheckOutcome::Violation)
    }

    /// Stores the history for `trial check`, and returns a message with its path.
    fn passes(&self, name: &str) -> String {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("edited-{name}.jsonl"));
        checker::write_recording_to(&self.context, &self.history, &mut std::fs::File::create(&path).unwrap()).unwrap();
        format!("the judge passes {}", path.display())
    }

    /// Each poll, with its position in the history.
    fn polls(&self) -> impl Iterator<Item = (usize, &Op, &Poll)> {
        self.history.ops.iter().enumerate().filter_map(|(index, op)| match &op.kind {
            OpKind::Poll(poll) => Some((index, op, poll)),
            _ => None,
        })
    }

    fn polls_mut(&mut self) -> impl Iterator<Item = &mut Poll> {
        self.history.ops.iter_mut().filter_map(|op| match &mut op.kind {
            OpKind::Poll(poll) => Some(poll),
            _ => None,
        })
    }
}

const fn seconds(seconds: u64) -> SimTime {
    SimTime(seconds * 1_000_000_000)
}
