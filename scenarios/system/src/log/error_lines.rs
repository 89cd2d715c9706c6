//! Finds the error that an application has printed most often.

use broker_types::lean::LeanMap;

/// A line with a word of the first row counts more than any number of lines of the second.
const WORDS: [&[&str]; 2] = [
    &["error", "exception", "fatal", "panic", "severe"],
    &["fail", "warn", "refused", "denied", "missing", "invalid", "cannot", "unable", "skip", "timed out"],
];
/// Later kinds of lines are not counted.
const MAX_KINDS: usize = 1000;
/// The most characters of a line that are compared and shown.
const LENGTH: usize = 300;

/// What lines have in common that differ only in words with digits.
pub fn kind(line: &str) -> String {
    let words = line[..line.floor_char_boundary(LENGTH)].split(|char: char| !char.is_alphanumeric());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<String>().to_ascii_lowercase()
}

/// Finds the last message of a failed Go test. With `-v`, the messages precede the test's result, and otherwise they
/// follow it.
#[derive(Default)]
struct GoTests<'a> {
    /// The last message since a test began.
    message: Option<&'a str>,
    has_failed: bool,
    failure: Option<&'a str>,
}

impl<'a> GoTests<'a> {
    fn follow(&mut self, line: &'a str) {
        let line = line.trim();
        if line.starts_with("--- FAIL: ") {
            self.has_failed = true;
        } else if line.starts_with("=== RUN ") || line.starts_with("--- PASS: ") {
            self.has_failed = false;
            self.message = None;
        } else if line.split(' ').next().is_some_and(|place| place.contains("_test.go:") && place.ends_with(':')) {
            self.message = Some(line);
        }
        if self.has_failed {
            self.failure = self.message.or(self.failure);
        }
    }
}

/// Returns the first such line, and how many are like it. Words with digits, such as times and ids, may differ.
pub fn most_frequent<'a>(lines: impl Iterator<Item = &'a str>) -> Option<(&'a str, u64)> {
    let mut kinds = LeanMap::new();
    let mut go_tests = GoTests::default();
    for line in lines {
        go_tests.follow(line);
        // The frames of a stack and the dumps of settings are indented, and have these words in their names.
        if line.starts_with(char::is_whitespace) {
            continue;
        }
        let line = line[..line.floor_char_boundary(LENGTH)].trim_end();
        let small = line.to_ascii_lowercase();
        // Such a notice is about the source code, and not about this run.
        if small.contains("deprecat") {
            continue;
        }
        let Some(level) = WORDS.iter().position(|words| words.iter().any(|word| small.contains(word))) else {
            continue;
        };

        let kind = kind(line);
        if kinds.len() < MAX_KINDS || kinds.contains_key(&kind) {
            let order = kinds.len();
            kinds.entry(kind).or_insert((level, 0, order, line)).1 += 1;
        }
    }

    if let Some(message) = go_tests.failure {
        return Some((&message[..message.floor_char_boundary(LENGTH)], 1));
    }
    // Of equally frequent lines, the last one is the innermost cause.
    let best = kinds.into_values().max_by_key(|(level, count, order, _)| (std::cmp::Reverse(*level), *count, *order));
    best.map(|(_, count, _, line)| (line, count))
}

/// The sentence with the error of a command that has failed at its start: such a line, or else its last one.
pub fn at_start(output: &str) -> Option<(&str, String)> {
    let last = || output.lines().map(str::trim).rfind(|line| !line.is_empty());
    let line = most_frequent(output.lines()).map(|(line, _)| line).or_else(last)?;
    let line = &line[..line.floor_char_boundary(LENGTH)];
    Some((line, format!("It printed \"{}\"", broker_types::OneLine(line))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_a_repeated_error_beats_frames_and_warnings() {
        let turn = |id| {
            format!(
                "WARN slow\nWARN slow\n12:0{id} ERROR in listener\nCaused by: MyException: no header in a{id}f\n\tat ErrorHandler\n"
            )
        };
        let log = (1..=3).map(turn).collect::<String>() + "FATAL once";
        assert_eq!(most_frequent(log.lines()), Some(("Caused by: MyException: no header in a1f", 3)));
        assert_eq!(most_frequent("started\nDeprecationWarning: old\ndone".lines()), None);
    }

    #[test]
    fn a_failed_go_test_is_explained_by_its_message() {
        let message = "a_test.go:9: no record within 3s";
        let plain = format!("--- FAIL: TestA (3.00s)\n    a_test.go:5: started\n    {message}\nFAIL\n");
        let verbose =
            format!("=== RUN   TestA\n    {message}\n--- FAIL: TestA\n=== RUN   TestB\n    a_test.go:20: fine\nFAIL\n");
        for output in [plain, verbose] {
            assert_eq!(most_frequent(output.lines()), Some((message, 1)));
        }
        assert_eq!(most_frequent("    a_test.go:20: fine\n--- PASS: TestB\n".lines()), None);
    }

    #[test]
    fn a_failed_start_is_explained_by_an_error_or_else_by_the_last_line() {
        let line = |output| at_start(output).map(|(line, _)| line);
        assert_eq!(line("Error: no module\n    at run\n\nNode.js v20\n"), Some("Error: no module"));
        assert_eq!(line("starting\napp.py: No such file\n\n"), Some("app.py: No such file"));
        assert_eq!(line("\n"), None);
    }
}
