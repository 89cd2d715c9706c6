//! Reads the output of a node: its entries, and the failures and exceptions in them.

use std::fmt;

/// An entry keeps this many lines of its stack traces.
const MAX_LINES: usize = 400;
const MAX_LINE_CHARS: usize = 400;
/// A report shows this many frames of an exception.
const SHOWN_FRAMES: usize = 4;

/// How the JVM itself begins to print a failure.
const UNLOGGED: [&str; 2] = ["Error", "Exception in "];

/// With these messages, Kafka decides to end its process.
const FATAL: &[&str] = &[
    "Encountered fatal fault",
    "Exiting Kafka due to",
    "Fatal error during",
    "Shutdown broker because",
    "Shutting down because",
    "Stopped due to fatal error",
    "Stopping the server as",
];

/// These show a mistake in the code, and so does each `Error` of `java.lang` and `scala`.
const PROGRAMMING_ERRORS: &[&str] = &[
    "java.lang.ArithmeticException",
    "java.lang.ArrayIndexOutOfBoundsException",
    "java.lang.ArrayStoreException",
    "java.lang.ClassCastException",
    "java.lang.IllegalArgumentException",
    "java.lang.IllegalMonitorStateException",
    "java.lang.IllegalStateException",
    "java.lang.IndexOutOfBoundsException",
    "java.lang.NegativeArraySizeException",
    "java.lang.NullPointerException",
    "java.lang.NumberFormatException",
    "java.lang.StringIndexOutOfBoundsException",
    "java.lang.UnsupportedOperationException",
    "java.nio.BufferOverflowException",
    "java.nio.BufferUnderflowException",
    "java.util.ConcurrentModificationException",
    "java.util.NoSuchElementException",
    "org.apache.kafka.image.writer.UnwritableMetadataException",
];

/// The first line of an entry, by what it begins with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Level {
    /// `--kafka-log` can turn these on and off, so they are not judged.
    Information,
    Warning,
    Error,
}

impl Level {
    /// `None` if the line continues an entry.
    pub(crate) fn of(line: &str) -> Option<Level> {
        match line.split(' ').next()? {
            "TRACE" | "DEBUG" | "INFO" => Some(Level::Information),
            "WARN" => Some(Level::Warning),
            "ERROR" | "FATAL" => Some(Level::Error),
            _ => UNLOGGED.iter().any(|start| line.starts_with(start)).then_some(Level::Error),
        }
    }
}

/// A message, and the stack traces below it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry(Vec<String>);

/// What the exceptions of one group have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Thrown {
    /// Without its package.
    pub(crate) class: String,
    /// The first frame of Kafka as `Class.method`. Without one, the class that has logged it.
    pub(crate) frame: String,
}

impl fmt::Display for Thrown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.class, self.frame)
    }
}

fn is_programming_error(class: &str) -> bool {
    let is_of_language = class.starts_with("java.lang.") || class.starts_with("scala.");
    PROGRAMMING_ERRORS.contains(&class) || is_of_language && class.ends_with("Error")
}

/// The last class of an exception that a line names.
fn class_in(line: &str, is_wanted: fn(&str) -> bool) -> Option<&str> {
    let words = line.rsplit(|one: char| !one.is_alphanumeric() && !".$".contains(one));
    let is_exception = |word: &str| word.contains('.') && (word.ends_with("Exception") || word.ends_with("Error"));
    words.map(|word| word.trim_end_matches('.')).find(|word| is_exception(word) && is_wanted(word))
}

/// `Class.method` of a frame of Kafka. A lambda counts as the method around it, because its number changes between versions.
fn kafka_frame(line: &str) -> Option<String> {
    let (name, _) = line.strip_prefix("\tat ")?.split_once('(')?;
    let is_of_kafka = name.starts_with("kafka.") || name.starts_with("org.apache.kafka.");
    let mut parts = is_of_kafka.then(|| name.rsplit('.'))?;
    let method =
        parts.next()?.rsplit("$$").next()?.split('$').find(|part| !["", "anonfun", "lambda"].contains(part))?;
    Some(format!("{}.{method}", parts.next()?.trim_end_matches('$')))
}

impl Entry {
    pub(crate) fn push(&mut self, line: &str) {
        if self.0.len() < MAX_LINES {
            self.0.push(line.to_owned());
        }
    }

    fn message(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    /// Whether any of its lines has this text.
    pub(crate) fn has(&self, text: &str) -> bool {
        self.0.iter().any(|line| line.contains(text))
    }

    /// The path of the log directory that the node gives up with this entry.
    pub(crate) fn failed_directory(&self) -> Option<&str> {
        let (_, rest) = self.message().split_once("Stopping serving replicas in dir ")?;
        rest.split(' ').next()
    }

    pub(crate) fn is_fatal(&self) -> bool {
        FATAL.iter().any(|text| self.message().contains(text))
    }

    pub(crate) fn has_frames(&self) -> bool {
        self.has("\tat ")
    }

    /// This entry, followed by an earlier one that has its cause.
    pub(crate) fn caused_by(&self, cause: Option<&Entry>) -> Entry {
        Entry(self.0.iter().chain(cause.iter().flat_map(|cause| &cause.0)).cloned().collect())
    }

    /// The last words of a thread: from the JVM, from `KafkaThread` or from `ShutdownableThread`.
    pub(crate) fn ends_thread(&self) -> bool {
        let message = self.message();
        message.starts_with("Exception in thread ")
            || message.contains("Uncaught exception in thread '")
            || message.contains("Error due to (")
    }

    /// The innermost cause that shows a programming error.
    pub(crate) fn programming_error(&self) -> Option<Thrown> {
        Some(self.innermost(is_programming_error)?.1)
    }

    /// That one, or else the innermost cause of any class.
    pub(crate) fn cause(&self) -> Option<Thrown> {
        Some(self.cause_and_line()?.1)
    }

    fn cause_and_line(&self) -> Option<(usize, Thrown)> {
        self.innermost(is_programming_error).or_else(|| self.innermost(|_| true))
    }

    fn innermost(&self, is_wanted: fn(&str) -> bool) -> Option<(usize, Thrown)> {
        let heads = self.0.iter().enumerate().filter(|(_, line)| !line.starts_with('\t'));
        let (index, class) = heads.rev().find_map(|(index, line)| Some((index, class_in(line, is_wanted)?)))?;

        // Java leaves out the frames that a cause shares with the exception around it.
        let frame = self.0[index..].iter().chain(&self.0).find_map(|line| kafka_frame(line));
        let logger = || Some(self.message().strip_suffix(')')?.rsplit_once('(')?.1.to_owned());
        let frame = frame.or_else(logger).unwrap_or("an unknown place".to_owned());
        Some((index, Thrown { class: class.rsplit('.').next()?.to_owned(), frame }))
    }

    /// The message, its cause, and the first frames of Kafka in that.
    pub(crate) fn excerpt(&self) -> Vec<String> {
        let trace = self.cause_and_line().map_or(&[][..], |(index, _)| &self.0[index..]);
        let frames = trace.iter().filter(|line| kafka_frame(line).is_some()).take(SHOWN_FRAMES);
        let lines = self.0.first().into_iter().chain(trace.first()).chain(frames);
        let mut lines: Vec<String> = lines.map(|line| format!("{:.MAX_LINE_CHARS$}", line.trim())).collect();
        lines.dedup();
        lines
    }
}

#[cfg(test)]
impl From<&str> for Entry {
    fn from(text: &str) -> Self {
        Entry(text.lines().take(MAX_LINES).map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_is_grouped_by_its_innermost_cause_and_its_first_frame_of_kafka() {
        let wrapped = "ERROR a (A)\njava.util.concurrent.CompletionException: java.lang.NullPointerException\n\
            \tat kafka.A.outer(A.scala:1)\nCaused by: java.lang.NullPointerException: b\n\
            \tat java.base/java.util.Objects.requireNonNull(Objects.java:2)\n\tat kafka.log.B$.$anonfun$inner$3(B.scala:3)";
        for (text, group) in [
            (wrapped, Some("NullPointerException in B.inner")),
            ("WARN failed with java.lang.IllegalStateException. (Sender)", Some("IllegalStateException in Sender")),
            (
                "ERROR a (A)\nscala.MatchError: 1\n\tat org.apache.kafka.C.lambda$run$0(C.java:1)",
                Some("MatchError in C.run"),
            ),
            ("WARN a (A)\njava.io.IOException: closed\n\tat kafka.A.send(A.scala:1)", None),
        ] {
            assert_eq!(Entry::from(text).programming_error().map(|one| one.to_string()).as_deref(), group);
        }
    }
}
