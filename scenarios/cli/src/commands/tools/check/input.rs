//! Reads the files of `trial check`, up to a limit.

use super::HISTORY;
use scenarios_file::Bytes;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;

/// The histories that a folder may have, the most complete first.
const IN_FOLDER: [&str; 4] = [HISTORY, "history.edn", "history.txt", "jepsen.log"];

/// The number of bytes that are examined before the rest is read.
const HEAD_BYTES: u64 = 4096;

/// Reads a history. `path` is the file, or the folder of a run or of a Jepsen test.
pub(super) fn history(path: &Path, limit: Bytes) -> Result<String, String> {
    if path == Path::new("-") {
        return Err("standard input is not supported; name a file".to_owned());
    }
    if !path.is_dir() {
        return text(path, limit);
    }
    match IN_FOLDER.iter().map(|name| path.join(name)).find(|file| file.exists()) {
        Some(file) => text(&file, limit),
        None => Err(format!("this folder has no {HISTORY}; `trial run SCENARIO --out FOLDER` writes one")),
    }
}

/// Reads a file, a pipe or a device as UTF-8.
pub(super) fn text(path: &Path, limit: Bytes) -> Result<String, String> {
    let describe = |error: std::io::Error| match error.kind() {
        ErrorKind::NotFound => "file not found; name a history or the folder of a run".to_owned(),
        _ => error.to_string(),
    };
    let too_large = || format!("the file is larger than the limit of {limit}; raise it with --max-size");
    let file = File::open(path).map_err(describe)?;
    if file.metadata().map_err(describe)?.len() > limit.0 {
        return Err(too_large());
    }
    // Pipes and devices report a size of 0.
    let mut file = file.take(limit.0.saturating_add(1));
    let mut bytes = Vec::new();
    file.by_ref().take(HEAD_BYTES).read_to_end(&mut bytes).map_err(describe)?;
    if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
        return Err("the file is in UTF-16; convert it to UTF-8".to_owned());
    }
    if bytes.iter().take_while(|byte| !matches!(byte, b'"' | b'\n')).any(|byte| *byte == 0) {
        return Err("line 1: the file contains NUL bytes; a history is uncompressed text in UTF-8".to_owned());
    }
    file.read_to_end(&mut bytes).map_err(describe)?;
    if bytes.len() as u64 > limit.0 {
        return Err(too_large());
    }
    checker::decode_history(bytes)
}
