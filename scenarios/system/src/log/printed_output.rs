//! What the instances of a command print.

use super::error_lines;
use crate::services::member::Member;
use broker_types::lean::LeanSet;
use checker::SimTime;
use reports::guests::Printed;
use scenarios_program::secrets;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::time::Duration;

/// The size of `command.log`, after which lines are left out.
const MAX_LOG_MIB: usize = 32;
/// A longer line is broken.
const MAX_LINE_BYTES: usize = 64 << 10;
/// The timeline has this many of the first lines, and as many of the last.
const KEPT_LINES: usize = 1000;
/// The most bytes of a line on the timeline.
const SHOWN_BYTES: usize = 500;

/// Removes the color codes and the secrets from an application's output.
pub fn plain_text(output: &str) -> Cow<'_, str> {
    let hidden = secrets::known().hide_all(output);
    if !hidden.contains('\x1b') {
        return hidden;
    }

    // An unfinished escape sequence must not swallow the following lines.
    let lines: Vec<String> = hidden.split('\n').map(|line| anstream::adapter::strip_str(line).to_string()).collect();
    // A color code can split a secret.
    secrets::known().hide_all(&lines.join("\n")).into_owned().into()
}

/// At most one byte more than the timeline shows.
#[derive(Default)]
struct Line {
    at: SimTime,
    instance: usize,
    bytes: Vec<u8>,
}

impl Line {
    fn printed(&self) -> Printed {
        let shown = String::from_utf8_lossy(&self.bytes[..self.bytes.len().min(SHOWN_BYTES)]);
        let text = shown.trim_end().to_owned() + if self.bytes.len() > SHOWN_BYTES { "…" } else { "" };
        Printed { at: Duration::from_nanos(self.at.0), instance: self.instance as u32 + 1, text }
    }
}

#[derive(Default)]
pub struct Printing {
    /// The unfinished line of each instance, and when it began.
    open: Vec<(SimTime, Vec<u8>)>,
    names: Vec<String>,
    /// Whether each line of the log has its simulated time.
    has_times: bool,
    log: Vec<u8>,
    is_log_full: bool,
    /// The length of `log` when we stopped the application.
    before_signal: Option<usize>,
    /// No fault has begun before this time. `None` until one has.
    pub calm_until: Option<SimTime>,
    /// Gets each part of `log` at once.
    pub file: Option<std::fs::File>,
    first: Vec<Line>,
    last: VecDeque<Line>,
    dropped: u64,
}

impl Printing {
    pub fn new(members: &[Member]) -> Self {
        Printing {
            open: vec![(SimTime(0), Vec::new()); members.len()],
            names: members.iter().map(|member| member.name.clone()).collect(),
            has_times: members.iter().any(|member| member.service.is_some()),
            ..Printing::default()
        }
    }

    pub fn write(&mut self, instance: usize, at: SimTime, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n').flat_map(|part| part.chunks(MAX_LINE_BYTES)) {
            let (began, line) = &mut self.open[instance];
            if line.is_empty() {
                *began = at;
            }
            line.extend_from_slice(part);
            if line.ends_with(b"\n") || line.len() >= MAX_LINE_BYTES {
                self.end_line(instance);
            }
        }
    }

    /// Adds what an instance has printed since its last line end.
    pub fn end_line(&mut self, instance: usize) {
        let (has_prefix, (at, open)) = (self.open.len() > 1 || self.has_times, &mut self.open[instance]);
        if open.is_empty() {
            return;
        }
        if let Cow::Owned(plain) = plain_text(&String::from_utf8_lossy(open)) {
            *open = plain.into();
        }
        let line = open.strip_suffix(b"\n").unwrap_or(open);
        let written = self.log.len();
        if self.log.len() + line.len() < MAX_LOG_MIB << 20 && !self.is_log_full {
            if has_prefix {
                self.log.extend(format!("{}: ", self.names[instance]).bytes());
            }
            if self.has_times {
                self.log.extend(format!("{} ", reports::text::moment(Duration::from_nanos(at.0))).bytes());
            }
            self.log.extend_from_slice(line);
            self.log.push(b'\n');
        } else if !std::mem::replace(&mut self.is_log_full, true) {
            self.log.extend(format!("trial: the output after {MAX_LOG_MIB} MiB is left out\n").bytes());
        }
        // The end of the run writes the file again, and reports its errors.
        self.file.take_if(|file| std::io::Write::write_all(file, &self.log[written..]).is_err());
        // A program can print millions of lines, so the oldest one leaves its buffer to the next.
        let dropped = if self.last.len() == KEPT_LINES { self.last.pop_front() } else { None };
        self.dropped += u64::from(dropped.is_some());
        let mut kept = Line { at: *at, instance, ..dropped.unwrap_or_default() };
        line[..line.len().min(SHOWN_BYTES + 1)].clone_into(&mut kept.bytes);
        open.clear();
        if self.first.len() < KEPT_LINES { self.first.push(kept) } else { self.last.push_back(kept) }
    }

    /// The last line of an instance that is not empty.
    pub fn last_line(&self, instance: usize) -> Option<Printed> {
        let mut lines = self.first.iter().filter(|_| self.dropped == 0).chain(&self.last);
        lines.rfind(|line| line.instance == instance && !line.bytes.trim_ascii().is_empty()).map(Line::printed)
    }

    /// The first and the last lines of an instance.
    pub fn text(&self, instance: usize) -> String {
        let own = self.first.iter().chain(&self.last).filter(|line| line.instance == instance);
        own.map(|line| line.printed().text + "\n").collect()
    }

    /// Later errors are caused by our own SIGTERM.
    pub fn note_signal(&mut self) {
        self.before_signal = Some(self.log.len());
    }

    /// The error that one of the first `instances` has printed most often, its count, and the index of that instance.
    pub fn frequent_error(&self, instances: usize) -> Option<(String, u64, usize)> {
        let log = String::from_utf8_lossy(&self.log[..self.before_signal.unwrap_or(self.log.len())]);
        let errors = self.names.iter().take(instances).enumerate().filter_map(|(instance, name)| {
            let prefix = if self.open.len() > 1 || self.has_times { format!("{name}: ") } else { String::new() };
            let own = log.lines().filter_map(|line| line.strip_prefix(&prefix));
            let texts = own.filter_map(|line| if self.has_times { Some(line.split_once(' ')?.1) } else { Some(line) });
            // What an instance also prints without a fault does not explain the failure.
            let calm = self.first.iter().filter(|line| line.instance == instance && Some(line.at) < self.calm_until);
            let usual: LeanSet<String> = calm.map(|line| error_lines::kind(&line.printed().text)).collect();
            let texts = texts.filter(|line| usual.is_empty() || !usual.contains(&error_lines::kind(line)));
            error_lines::most_frequent(texts).map(|(line, count)| (line.to_owned(), count, instance))
        });
        errors.max_by_key(|(_, count, _)| *count)
    }

    /// Adds the lines to a timeline, and returns the content of `command.log`.
    pub fn finish(mut self, guests: &mut reports::guests::Guests) -> Vec<u8> {
        (0..self.open.len()).for_each(|instance| self.end_line(instance));
        (guests.output, guests.output_dropped) =
            (self.first.iter().chain(&self.last).map(Line::printed).collect(), self.dropped);
        guests.output.sort_by_key(|line| line.at);
        guests.hosts = self.names;
        self.log
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reports::guests::Guests;

    #[test]
    fn lines_of_instances_do_not_mix() {
        let (mut output, mut guests) = (Printing::new(&Member::of_command(&[], 2)), Guests::default());
        for (at, (instance, bytes)) in (0..).zip([(0, "a"), (1, "b\nc"), (0, "d\n")]) {
            output.write(instance, SimTime(at), bytes.as_bytes());
        }
        assert_eq!(output.finish(&mut guests), b"instance-2: b\ninstance-1: ad\ninstance-2: c\n");
        let lines: Vec<_> = guests.output.iter().map(|line| (line.at.as_nanos(), &*line.text)).collect();
        assert_eq!(lines, [(0, "ad"), (1, "b"), (1, "c")]);
    }

    #[test]
    fn an_error_that_is_also_printed_before_any_fault_is_not_quoted() {
        let mut output = Printing::new(&Member::of_command(&[], 1));
        for (at, line) in (0..).zip(["error 1: no cache\n", "error: no registry\n", "error 2: no cache\n"]) {
            output.write(0, SimTime(at), line.as_bytes());
        }
        assert_eq!(output.frequent_error(1), Some(("error 1: no cache".to_owned(), 2, 0)));
        output.calm_until = Some(SimTime(1));
        assert_eq!(output.frequent_error(1), Some(("error: no registry".to_owned(), 1, 0)));
    }

    #[test]
    fn the_timeline_keeps_the_first_and_the_last_lines() {
        let (mut output, mut guests) = (Printing::new(&Member::of_command(&[], 1)), Guests::default());
        (0..2500).for_each(|number| output.write(0, SimTime(number), format!("{number}\n").as_bytes()));
        output.finish(&mut guests);
        let texts = [999, 1000, 1999].map(|index| &*guests.output[index].text);
        assert_eq!((texts, guests.output_dropped), (["999", "1500", "2499"], 500));
    }
}
