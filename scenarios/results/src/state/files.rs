//! Reads the files of an application as rows, and recognizes those that are no results.

use super::destination::{Destination, Kind, pattern};
use super::final_state::FinalState;
use super::row::Row;
use bytes::Bytes;
use regex_lite::Regex;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// This many lines decide whether a file is a log.
const SAMPLED_LINES: usize = 50;
/// Kafka Streams keeps this file in the folder of its state, which it can rebuild from its changelog topics.
const STREAMS_MARKER: &str = "kafka-streams-process-metadata";

static LOG_NAME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)(/logs?/|[/._-]log([._-][\d._-]*(txt|gz|json)?)?$|/nohup\.out$)").expect("it is valid")
});
static LOG_LEVEL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"\b(TRACE|DEBUG|INFO|WARN|WARNING|ERROR)\b|level"?[=:] ?"?(trace|debug|info|warn|error|\d0)"#)
        .expect("it is valid")
});

pub struct WrittenFile {
    pub path: PathBuf,
    pub content: Bytes,
    /// Whether the application has ever asked to make the file durable.
    pub is_synced: bool,
}

impl WrittenFile {
    /// A file that the application syncs is a result, whatever it looks like.
    fn is_log(&self) -> bool {
        let lines = Vec::from_iter(
            self.content.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).take(SAMPLED_LINES),
        );
        let has_level = |line: &&&[u8]| LOG_LEVEL.is_match(&String::from_utf8_lossy(&line[..line.len().min(200)]));
        let is_table = self.path.extension().is_some_and(|extension| extension == "csv" || extension == "tsv");
        !self.is_synced
            && !is_table
            && (LOG_NAME.is_match(&self.path.to_string_lossy())
                || 2 * lines.iter().filter(has_level).count() > lines.len())
    }

    /// Whether a runtime has written the file for itself: a library that it has unpacked, or a JVM's counters.
    fn is_of_runtime(&self) -> bool {
        self.content.starts_with(b"\x7fELF") || self.path.to_string_lossy().contains("/hsperfdata_")
    }
}

impl FinalState {
    /// Adds the files of one host. Their names lose the first of `folders` that they begin with.
    pub fn add_files(&mut self, service: &str, files: &[WrittenFile], folders: &[&Path]) {
        let markers = files.iter().filter(|file| file.path.ends_with(STREAMS_MARKER));
        let streams_state = Vec::from_iter(markers.filter_map(|file| file.path.parent()));

        for file in files {
            if file.is_of_runtime() || streams_state.iter().any(|folder| file.path.starts_with(folder)) {
                continue;
            }
            let path = folders.iter().find_map(|folder| file.path.strip_prefix(folder).ok()).unwrap_or(&file.path);
            let path = path.to_string_lossy();
            let destination = Destination::new(Kind::File, &pattern(&path, &['/', '.']), service);
            if file.is_log() {
                self.no_results.insert(destination);
                continue;
            }

            // A restart can begin a new file, so only the identifiers in a name count, unless the name is all there is.
            // A folder with a number in its name can be that of a tenant.
            let mut row = Row { context: path.to_string().into(), ..Row::default() };
            if let Some((folder, _)) = path.rsplit_once('/').filter(|(folder, _)| !destination.name.starts_with(folder))
            {
                row.add("folder", folder.as_bytes());
            }
            let rows = if file.content.is_empty() && destination.name != path {
                row.add("path", path.as_bytes());
                vec![row]
            } else {
                row.for_each_item("content", &file.content)
            };
            self.add(destination, rows);
        }
    }
}
