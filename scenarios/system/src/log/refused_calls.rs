//! What the simulation refused the guests, and whether that can explain a failure.
//!
//! Healthy programs make unsupported calls and look up names, too. A notice is therefore harmless once the command has got a record
//! acknowledged after it, unless it is about a limit.

use broker_types::lean::LeanSet;
use sim_guest::{Failure, Notice};
use std::path::PathBuf;

/// The most notices of a run, besides those about limits.
const MAX_NOTICES: usize = 100;
/// The most files that a run records.
const MAX_FILES: usize = 100_000;
/// The most notices in one sentence.
const NAMED: usize = 3;
/// How C, Node and Java report the use of an IPv6 address on a machine without IPv6, in lower case.
const IPV6_ERRORS: [&str; 4] =
    ["address family not supported", "eafnosupport", "protocol family unavailable", "unsupportedaddresstype"];

#[derive(Default)]
pub struct Notices {
    /// In order, each with whether it is harmless.
    all: Vec<(Notice, bool)>,
    /// What guests asked for that a real Linux can lack too.
    absent: LeanSet<Notice>,
    /// The ports on which a guest has listened.
    ports: LeanSet<u16>,
    pub files: LeanSet<PathBuf>,
    pub has_forced_switch: bool,
    /// The run is ending, so no later notice can explain it.
    pub is_over: bool,
    /// The result was incomplete before the last start, so the same holds after that.
    pub is_in_last_start: bool,
    /// The first guest that could not be simulated to its end.
    pub failure: Option<Failure>,
    pub failed_instance: Option<usize>,
    /// Why the first client was not admitted.
    pub refused: Option<String>,
}

/// The port of its own host that a guest could not reach.
fn local_port(notice: &Notice) -> Option<u16> {
    let Notice::Outside(place) = notice else { return None };
    place.parse::<std::net::SocketAddrV4>().ok().filter(|to| to.ip().is_loopback()).map(|to| to.port())
}

/// Whether the notice is about UDP on loopback. Programs often send metrics there, and work without a listener.
fn is_local_datagram(notice: &Notice) -> bool {
    matches!(notice, Notice::Outside(place) if place.starts_with("127.") && local_port(notice).is_none())
}

impl Notices {
    pub fn add(&mut self, notice: Notice) {
        let is_limit = matches!(notice, Notice::Limit(_));
        match notice {
            Notice::Read(path) => self.files.extend((self.files.len() < MAX_FILES).then_some(path)),
            Notice::ForcedSwitch => self.has_forced_switch = true,
            Notice::Absent(_) => self.absent.extend((self.absent.len() < MAX_NOTICES).then_some(notice)),
            Notice::Listens(port) => {
                self.ports.insert(port);
                self.all.retain(|(notice, _)| local_port(notice) != Some(port));
            }
            _ if local_port(&notice).is_some_and(|port| self.ports.contains(&port)) => {}
            _ if self.all.iter().any(|(known, _)| *known == notice) => {}
            _ if self.all.len() < MAX_NOTICES || is_limit => {
                let is_harmless = !is_limit && (self.is_over || self.is_in_last_start || is_local_datagram(&notice));
                self.all.push((notice, is_harmless));
            }
            _ => {}
        }
    }

    /// The command has got a record or a commit acknowledged.
    pub fn progressed(&mut self) {
        self.all.iter_mut().for_each(|(notice, is_harmless)| *is_harmless = !matches!(notice, Notice::Limit(_)));
    }

    /// The notices that may be why the command failed, in a phrase: `it tried to reach ...`.
    pub fn cause(&self) -> Option<String> {
        self.phrase(|_, is_harmless| !is_harmless)
    }

    /// Those of them that are about a gap of the simulation, and not about a place outside it.
    pub fn own_gaps(&self) -> Option<String> {
        self.phrase(|notice, is_harmless| !is_harmless && !matches!(notice, Notice::Outside(_)))
    }

    /// The limits of the simulation that a process has reached.
    pub(crate) fn exceeded_limits(&self) -> Option<String> {
        self.phrase(|notice, _| matches!(notice, Notice::Limit(_)))
    }

    /// The absent features that some programs cannot do without. `output` is what the failed program has printed.
    pub fn lacks(&self, output: &str) -> Option<String> {
        // Go and Java probe for IPv6 at startup. The call fails before it names an address, so only the program's own
        // error message distinguishes a connection from a probe.
        let output = output.to_ascii_lowercase();
        let is_needed = |name: &str| match name {
            "IPv6" => IPV6_ERRORS.iter().any(|error| output.contains(error)),
            _ => ["io_uring", "the right to"].iter().any(|start| name.starts_with(start)),
        };
        let notable = self.absent.iter().filter(|notice| matches!(notice, Notice::Absent(name) if is_needed(name)));
        notable.take(NAMED).map(ToString::to_string).reduce(|all, one| format!("{all}; {one}"))
    }

    /// The harmless notices. Unsupported calls are common, so they are left out unless `with_calls`.
    pub fn others(&self, with_calls: bool) -> Option<String> {
        self.phrase(|notice, is_harmless| is_harmless && (with_calls || !matches!(notice, Notice::Unsupported(_))))
    }

    fn phrase(&self, is_wanted: impl Fn(&Notice, bool) -> bool) -> Option<String> {
        let wanted = self.all.iter().rev().filter(|(notice, is_harmless)| is_wanted(notice, *is_harmless));
        let mut wanted: Vec<&Notice> = wanted.map(|(notice, _)| notice).collect();
        // Limits come first, and then the latest.
        wanted.sort_by_key(|notice| !matches!(notice, Notice::Limit(_)));
        let more = (wanted.len() > NAMED).then(|| format!("run.json has {} more", wanted.len() - NAMED));
        let parts: Vec<String> = wanted.iter().take(NAMED).map(ToString::to_string).chain(more).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// `with_absent` adds what nearly each program asks for in vain.
    pub fn texts(&self, with_absent: bool) -> Vec<String> {
        self.all
            .iter()
            .map(|(notice, _)| notice)
            .chain(self.absent.iter().filter(|_| with_absent))
            .map(ToString::to_string)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_guest::Limit;

    #[test]
    fn a_connection_to_a_local_port_can_explain_a_failure_but_a_datagram_cannot() {
        let causes = ["127.0.0.1:5432", "127.0.0.1:8125 (UDP)"].map(|place| {
            let mut notices = Notices::default();
            notices.add(Notice::Outside(place.to_owned()));
            notices.cause().is_some()
        });
        assert_eq!(causes, [true, false]);
    }

    #[test]
    fn only_a_limit_explains_a_failure_after_progress() {
        let (mut notices, call) = (Notices::default(), Notice::Unsupported("bpf".to_owned()));
        notices.add(call.clone());
        assert_eq!(notices.cause(), Some(call.to_string()));
        notices.progressed();
        // The next process of the command makes the same call.
        notices.add(call.clone());
        assert_eq!(
            [notices.cause(), notices.others(false), notices.others(true)],
            [None, None, Some(call.to_string())]
        );
        notices.add(Notice::Limit(Limit::Threads));
        notices.progressed();
        assert_eq!(notices.cause(), Some(Notice::Limit(Limit::Threads).to_string()));
    }
}
