//! Runs Maven, and finds the cause of a failure. Its first error is often only an effect: "No plugin found for prefix".

use scenarios_program::guard::Guard;
use std::io::{self, BufRead, BufReader, IsTerminal};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The most characters of Maven's line in a message.
const QUOTED: usize = 300;

/// An earlier one explains a later one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    FullDisk,
    Offline,
    Denied,
    Untrusted,
    Transfer,
    UnknownKafka,
    Other,
}

const SIGNS: [(Cause, &[&str]); 7] = [
    (Cause::FullDisk, &["No space left on device", "Disk quota exceeded"]),
    (Cause::Offline, &["in offline mode", "is offline"]),
    (Cause::Denied, &["401 Unauthorized", "403 Forbidden", "status code: 401", "status code: 403", "Blocked mirror"]),
    (Cause::Untrusted, &["PKIX path"]),
    (Cause::Transfer, &["Could not transfer"]),
    (Cause::UnknownKafka, &["Could not find artifact org.apache.kafka"]),
    (Cause::Other, &["[ERROR] "]),
];

pub struct Failure {
    pub cause: Cause,
    /// The cause, with Maven's own words.
    pub text: String,
}

impl Cause {
    /// Whether another try can succeed without a change by the user.
    pub fn may_pass(self) -> bool {
        matches!(self, Cause::FullDisk | Cause::Transfer)
    }

    fn phrase(self) -> &'static str {
        match self {
            Cause::FullDisk => "the disk is full. ",
            Cause::Offline => "Maven is in offline mode; remove that from its settings or options. ",
            Cause::Denied => "the repository denies access; check Maven's settings.xml. ",
            Cause::Untrusted => "Java does not trust the repository's certificate. ",
            Cause::Transfer => "a download has failed; try again. ",
            Cause::UnknownKafka | Cause::Other => "",
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        Failure { cause: if is_full { Cause::FullDisk } else { Cause::Other }, text: error.to_string() }
    }
}

fn failure_in(line: &str) -> Option<Failure> {
    let &(cause, _) = SIGNS.iter().find(|(_, signs)| signs.iter().any(|sign| line.contains(sign)))?;
    // A line ends with its innermost cause.
    let line = line.split_once("] ").map_or(line, |(_, text)| text).trim_end().trim_end_matches(" -> [Help 1]");
    let start = line.ceil_char_boundary(line.len().saturating_sub(QUOTED));
    let cut = if start > 0 { "…" } else { "" };
    Some(Failure { cause, text: format!("{}Maven says: {cut}{}", cause.phrase(), &line[start..]) })
}

/// Runs in a temporary folder. If `trial` ends meanwhile, Maven ends and the folder is removed.
pub fn run(maven: &Path, work: &Path, arguments: &[&str]) -> Result<(), Failure> {
    let (output, writer) = io::pipe()?;
    let mut command = Command::new(maven);
    // Without `-U`, Maven remembers a mirror's 404 for a day.
    command.args(["-B", "-U", "--strict-checksums"]).args(arguments).current_dir(work).process_group(0);
    let _folder = Guard::of_path(work);
    let group = Guard::of_group();
    let mut child = command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    group.watch(child.id());
    drop(command);

    let mut count = 0;
    let mut failure: Option<Failure> = None;
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        failure = failure.into_iter().chain(failure_in(&line)).min_by_key(|failure| failure.cause);
        count += u64::from(line.contains("Downloaded from"));
        if line.contains("Downloaded from") && (io::stderr().is_terminal() || count % 50 == 0) {
            eprint!("{count} files downloaded{}", if io::stderr().is_terminal() { '\r' } else { '\n' });
        }
    }

    match child.wait()? {
        status if status.success() => Ok(()),
        status => Err(failure.unwrap_or(Failure { cause: Cause::Other, text: format!("Maven ended with {status}") })),
    }
}
