//! Keeps a world and its guests on one real core. They take turns, and waking a process on another core costs more than a turn.

use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::cell::OnceCell;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

thread_local! {
    /// Its name keeps other worlds off the core until the thread ends. Each world has a thread of its own.
    static CLAIM: OnceCell<Option<UnixDatagram>> = const { OnceCell::new() };
}

fn claim() -> Option<UnixDatagram> {
    let (allowed, current) = (sched_getaffinity(None).ok()?, sched_getcpu());
    (current..CpuSet::MAX_CPU).chain(0..current).filter(|core| allowed.is_set(*core)).find_map(|core| {
        let name = SocketAddr::from_abstract_name(format!("sim-guest-core-{core}")).ok()?;
        let (claim, mut only) = (UnixDatagram::bind_addr(&name).ok()?, CpuSet::new());
        only.set(core);
        sched_setaffinity(None, &only).ok().map(|()| claim)
    })
}

/// The processes that this thread starts inherit the core. If other worlds have all cores, Linux goes on choosing.
pub(crate) fn stay() {
    CLAIM.with(|own| _ = own.get_or_init(claim));
}
