//! The limit of open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit to ask for if there is no hard one.
const PLENTY: u64 = 1 << 20;
/// The internal topics of `broker dev` alone need about half of this.
const LOW: u64 = 2048;

/// Raises the soft limit to the hard one, as Kafka's JVM does. Each segment keeps three files open.
pub(super) fn raise_limit() {
    let Rlimit { current: Some(soft), maximum } = getrlimit(Resource::Nofile) else { return };
    let mut wanted = maximum.unwrap_or(PLENTY);
    // macOS reports no hard limit, but can refuse more than `kern.maxfilesperproc`.
    while wanted > soft && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_err() {
        wanted /= 2;
    }
    let limit = wanted.max(soft);
    if limit < LOW {
        tracing::warn!(
            "only {limit} files can be open, and each replica needs three; raise the hard limit (ulimit -Hn)"
        );
    }
}
