//! Reads the files of `trial check`, up to a limit.

use super::HISTORY;
use scenarios_file::Bytes;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

/// The histories that a folder may have, the most complete first.
const IN_FOLDER: [&str; 4] = [HISTORY, "history.edn", "history.txt", "jepsen.log"];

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

/// Reads the text of a file, a pipe or a device.
pub(super) fn text(path: &Path, limit: Bytes) -> Result<String, String> {
    // Pipes and devices report a size of 0, so reading has a limit too.
    let read = |file: File| match file.metadata()?.len() > limit.0 {
        true => Err(ErrorKind::FileTooLarge.into()),
        false => user_text::read_bytes(file, limit.0),
    };
    let bytes = File::open(path).and_then(read).map_err(|error| match error.kind() {
        ErrorKind::NotFound => "file not found; name a history or the folder of a run".to_owned(),
        ErrorKind::FileTooLarge => format!("the file is larger than the limit of {limit}; raise it with --max-size"),
        _ => error.to_string(),
    })?;
    checker::decode_history(bytes)
}
