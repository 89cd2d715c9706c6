//! The limit of open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit to ask for if there is no hard one.
const PLENTY: u64 = 1 << 20;
const LOW: u64 = 1024;

/// Raises the soft limit to the hard one, as Kafka's JVM does.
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
            "only {limit} files can be open, so at most half as many clients can connect; raise the hard limit (ulimit -Hn)"
        );
    }
}

/// The share of one node, if the process has this many.
pub(super) fn share(nodes: usize) -> Option<u32> {
    getrlimit(Resource::Nofile).current.map(|limit| u32::try_from(limit / nodes as u64).unwrap_or(u32::MAX))
}
