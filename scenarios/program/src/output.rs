//! What `trial` prints. A closed pipe (`| head`) is ignored, and all text loses its secrets and is made [`printable`].
//!
//! `eprint!` and `eprintln!` replace those of the standard library in the crates that import them, because those panic on a closed pipe.

use reports::printable;
use std::fmt::Arguments;
use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// The start of a status line that replaces the previous one.
const ERASE_LINE: &str = "\r\x1b[K";

static COLOR: AtomicBool = AtomicBool::new(false);
/// The first failure of a write to stdout.
static FAILURE: OnceLock<String> = OnceLock::new();

#[macro_export]
macro_rules! out {
    ($($arg:tt)*) => { $crate::output::to_stdout($crate::output::text(format_args!($($arg)*)).as_bytes()) };
}

#[macro_export]
macro_rules! outln {
    () => { out!("\n") };
    ($($arg:tt)*) => { out!("{}\n", format_args!($($arg)*)) };
}

#[macro_export]
macro_rules! eprint {
    ($($arg:tt)*) => { $crate::output::to_stderr(format_args!($($arg)*)) };
}

#[macro_export]
macro_rules! eprintln {
    ($($arg:tt)*) => { eprint!("{}\n", format_args!($($arg)*)) };
}

pub fn allow_color(color: bool) {
    COLOR.store(color, Ordering::Relaxed);
}

pub fn text(message: Arguments<'_>) -> String {
    printable(&crate::secrets::known().hide(&message.to_string()), COLOR.load(Ordering::Relaxed))
}

/// Writes bytes as they are. [`finish`] reports a failure.
pub fn to_stdout(bytes: &[u8]) {
    remember(std::io::stdout().write_all(bytes));
}

fn remember(result: std::io::Result<()>) {
    if let Err(error) = result
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        FAILURE.get_or_init(|| error.to_string());
    }
}

/// Flushes stdout.
///
/// # Errors
/// A part of the output was lost, for example on a full disk.
pub fn finish() -> crate::Result<()> {
    remember(std::io::stdout().flush());
    FAILURE.get().map_or(Ok(()), |why| Err(crate::Error::cannot_write("the standard output", why)))
}

pub fn to_stderr(message: Arguments<'_>) {
    let message = message.to_string();
    let (erase, rest) = message.strip_prefix(ERASE_LINE).map_or(("", message.as_str()), |rest| (ERASE_LINE, rest));
    let _ = write!(std::io::stderr(), "{erase}{}", text(format_args!("{rest}")));
}
