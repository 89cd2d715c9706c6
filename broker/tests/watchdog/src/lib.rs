//! Fails a test that hangs, and prints its name. All tests with real sockets, runtimes or processes use this crate.
//!
//! A timeout inside a runtime is not enough: it needs a free worker, and it has ended when the runtime shuts down.
#![allow(clippy::disallowed_methods, reason = "it needs a real thread and real processes")]

use std::cell::RefCell;
use std::ffi::OsStr;
use std::io::Write;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// Far more than any step of a test takes on a slow and busy machine.
const LIMIT: Duration = Duration::from_secs(600);

thread_local! {
    /// Each test has its own thread. So this is dropped after all values of the test, including its runtime.
    static RUNNING: RefCell<Option<Sender<()>>> = const { RefCell::new(None) };
}

/// From now on, the calling test must end or call this again within the limit.
pub fn watch() {
    watch_for(LIMIT);
}

/// A command whose test is watched.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    watch();
    Command::new(program)
}

pub fn watch_for(limit: Duration) {
    let test = std::thread::current().name().unwrap_or("without a name").to_owned();
    let (running, ended) = channel();
    RUNNING.set(Some(running));

    std::thread::spawn(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            // A thread cannot be ended, so the process ends. `eprintln!` would be captured, and never shown.
            let _ = writeln!(std::io::stderr(), "\ntest {test} ... FAILED: it has not ended after {limit:?}");
            kill_children();
            std::process::exit(101);
        }
    });
}

/// They would keep the output of `cargo test` open. Only Linux lists them.
fn kill_children() {
    for thread in std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        if !children.is_empty() {
            let _ = Command::new("sh").args(["-c", "kill -9 \"$@\"", "sh"]).args(children.split_whitespace()).status();
        }
    }
}
