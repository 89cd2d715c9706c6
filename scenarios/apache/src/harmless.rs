//! Exceptions of Apache Kafka that look like programming errors, but harm nothing. Each was read in the source of 4.3.1.

use super::log::Entry;

struct Harmless {
    /// Its class and its first frame of Kafka.
    group: &'static str,
    /// Texts in its entry. They tell it from other exceptions of that group, and name the place that handles it.
    texts: &'static [&'static str],
    why: &'static str,
}

const HARMLESS: &[Harmless] = &[
    // `removePartitions` drops the state of a move before it takes the lock of the thread, and then clears the mark of this failure.
    Harmless {
        group: "NullPointerException in ReplicaAlterLogDirsThread.reassignmentState",
        texts: &["Unexpected error occurred while processing data"],
        why: "that move between log directories was just being stopped",
    },
    // The same method has already asked the controller to restore the former directory.
    Harmless {
        group: "NullPointerException in ReplicaAlterLogDirsThread.updateReassignmentState",
        texts: &["unexpected callback exception"],
        why: "the controller has confirmed a move between log directories that was stopped meanwhile",
    },
    // `Kafka.main` adds this hook before it starts the server.
    Harmless {
        group: "IllegalStateException in Exit.static",
        texts: &["Shutdown in progress", "Exit.addShutdownHook"],
        why: "the process was asked to stop before its server had begun to start",
    },
];

/// Why the exception in an entry harms nothing; `None` if that is not known.
pub(crate) fn harmless(entry: &Entry) -> Option<&'static str> {
    let group = entry.programming_error()?.to_string();
    let known = HARMLESS.iter().find(|one| one.group == group && one.texts.iter().all(|text| entry.has(text)))?;
    Some(known.why)
}
