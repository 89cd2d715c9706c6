//! Times, numbers and lists as text.

pub(crate) mod hex;
pub mod printable;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A moment with milliseconds: `15.035s`. Rounds down, so that texts never show a later moment before an earlier one.
#[must_use]
pub fn moment(at: Duration) -> String {
    format!("{}.{:03}s", at.as_secs(), at.subsec_millis())
}

/// A time within a sentence: `15.0 s`. Rounds down, as [`moment`] does.
#[must_use]
pub fn seconds(time: Duration) -> String {
    format!("{}.{} s", time.as_secs(), time.subsec_millis() / 100)
}

/// The same, but in milliseconds below one second: `5 ms`.
pub(crate) fn short_time(time: Duration) -> String {
    if time.as_secs() == 0 { format!("{} ms", time.as_millis()) } else { seconds(time) }
}

/// The same, but in whole minutes, hours or days from two of them on: `8 days`.
pub(crate) fn long_time(time: Duration) -> String {
    let mut units = [(86_400, "day"), (3600, "hour"), (60, "minute")].into_iter();
    let unit = units.find(|(length, _)| time.as_secs() >= 2 * length);
    unit.map_or_else(|| short_time(time), |(length, name)| counted(time.as_secs() / length, name))
}

/// A number with thousands separators: `13,647`.
#[must_use]
pub fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 record`, `2 records`.
#[must_use]
pub fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// `a`, `a and b`, `a, b and c`.
#[must_use]
pub fn list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Rows of cells as lines with aligned columns. A table that is too wide continues below, again with its first column.
pub fn columns(rows: &[Vec<String>], indent: usize) -> String {
    let width = |index: usize| {
        rows.iter().filter_map(|row| row.get(index)).map(|cell| cell.chars().count() + 2).max().unwrap_or(0)
    };
    let (mut text, mut first, count) = (String::new(), 1, rows.first().map_or(0, Vec::len));
    while first < count {
        let fits = |last: &usize| indent + width(0) + (first..=*last).map(width).sum::<usize>() <= self::width() + 2;
        let last = (first..count).take_while(fits).last().unwrap_or(first);
        let widths: Vec<_> = [0].into_iter().chain(first..=last).map(|index| (index, width(index))).collect();
        for row in rows {
            let cells =
                widths.iter().map(|(index, width)| format!("{:width$}", row.get(*index).map_or("", String::as_str)));
            text += &format!("{:indent$}{}\n", "", cells.collect::<Vec<_>>().concat().trim_end());
        }
        first = last + 1;
    }
    text
}

/// The most columns of a line. Pipes and files get this width.
const COLUMNS: usize = 100;
/// A narrower terminal breaks the lines itself.
const NARROWEST: usize = 60;
static WIDTH: AtomicUsize = AtomicUsize::new(COLUMNS);

/// Wraps all further text of this process for a terminal with this many columns.
pub fn fit_terminal(columns: usize) {
    WIDTH.store(columns.clamp(NARROWEST, COLUMNS), Ordering::Relaxed);
}

pub(crate) fn width() -> usize {
    WIDTH.load(Ordering::Relaxed)
}

/// A seed as `--seed` reads it: a small one in decimal, any other as 16 hex digits.
#[must_use]
pub fn seed(seed: u64) -> String {
    if seed < 1_000_000_000 { seed.to_string() } else { format!("{seed:016x}") }
}

/// Breaks a long line between words. The first line starts with `indent` spaces, the others with two more.
#[must_use]
pub fn wrapped(text: &str, indent: usize) -> String {
    labeled(&" ".repeat(indent), text, indent + 2)
}

/// Breaks a long line between words. The first line starts with `label`, the others with `indent` spaces.
#[must_use]
pub fn labeled(label: &str, text: &str, indent: usize) -> String {
    let margin = " ".repeat(indent);
    let options = wrapping(width()).initial_indent(label).subsequent_indent(&margin);
    textwrap::fill(&broker_types::OneLine(text).to_string(), options)
}

/// Breaks a text into lines of at most `width` columns.
#[must_use]
pub fn lines(text: &str, width: usize) -> Vec<String> {
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    textwrap::wrap(&words, wrapping(width)).into_iter().map(String::from).collect()
}

/// Names and paths stay whole, so that they can be copied.
fn wrapping<'a>(width: usize) -> textwrap::Options<'a> {
    textwrap::Options::new(width)
        .word_separator(textwrap::WordSeparator::Custom(words))
        .word_splitter(textwrap::WordSplitter::NoHyphenation)
        .break_words(false)
}

/// Splits a line at its spaces, but not between a number and its unit.
fn words(line: &str) -> Box<dyn Iterator<Item = textwrap::core::Word<'_>> + '_> {
    let is_unit = |rest: &str| matches!(rest.split([' ', '.', ',', ')', ';']).next(), Some("s" | "ms" | "%"));
    let ends = line.match_indices(' ').map(|(at, _)| at + 1).filter(move |end| !is_unit(&line[*end..]));
    let words = ends.chain([line.len()]).scan(0, |start, end| Some(&line[std::mem::replace(start, end)..end]));
    Box::new(words.map(textwrap::core::Word::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rounded_down() {
        let at = Duration::from_micros(15_999_900);
        assert_eq!((moment(at), seconds(at)), ("15.999s".to_owned(), "15.9 s".to_owned()));
    }

    #[test]
    fn long_lines_break_between_words() {
        assert_eq!(wrapped("one two", 2), "  one two");
        let text = wrapped(&"word ".repeat(30), 2);
        assert!(text.lines().count() == 2 && text.lines().all(|line| line.len() <= COLUMNS), "{text}");
        assert!(text.lines().nth(1).is_some_and(|line| line.starts_with("    word")), "{text}");
        assert!(wrapped(&format!("{} 30.0 s", "x".repeat(COLUMNS - 5)), 0).ends_with("\n  30.0 s"));
        assert_eq!(wrapped(&"x".repeat(200), 0), "x".repeat(200), "a word stays whole");
    }

    #[test]
    fn numbers_have_separators() {
        let texts = [0, 999, 1_000, 13_647, 1_234_567].map(number);
        assert_eq!(texts, ["0", "999", "1,000", "13,647", "1,234,567"]);
        assert_eq!((counted(1, "run"), counted(2, "run")), ("1 run".to_owned(), "2 runs".to_owned()));
    }
}
