//! The commit that runs name in their reports. The program sets it, so that a new commit does not recompile this library.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::OnceLock;
use xxhash_rust::xxh3::Xxh3;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit for all later runs of this process. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    let _ = COMMIT.set(commit);
}

pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The file of this program, even if a newer build has replaced it.
pub fn program() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") { Ok(PathBuf::from("/proc/self/exe")) } else { std::env::current_exe() }
}

/// Identifies the running program.
pub fn build() -> io::Result<String> {
    let (mut program, mut hash, mut buffer) = (File::open(program()?)?, Xxh3::new(), vec![0; 1 << 16]);
    while let read @ 1.. = program.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    Ok(format!("{}-{:016x}", commit().unwrap_or("unknown"), hash.digest()))
}
