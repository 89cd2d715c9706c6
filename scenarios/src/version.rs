//! The commit that runs name in their reports. The program sets it, so that a new commit does not recompile this library.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit for all later runs of this process. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    let _ = COMMIT.set(commit);
}

pub(crate) fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}
