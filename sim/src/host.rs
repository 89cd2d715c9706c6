//! Hosts: machines that run one process at a time.

use crate::clock::HostClock;
use crate::disk::HostDisk;
use crate::process::{Boot, HostId, Life, ProcessState};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

/// A machine.
pub(crate) struct Host {
    pub(crate) id: HostId,
    pub(crate) name: String,
    pub(crate) ip: Ipv4Addr,
    pub(crate) clock: Arc<HostClock>,
    pub(crate) disk: Arc<HostDisk>,
    /// The executor's node for this host.
    pub(crate) node: madsim::task::NodeId,
    pub(crate) process: Mutex<Process>,
    pub(crate) past: Arc<Mutex<Past>>,
}

impl Host {
    pub(crate) fn reboot(&self, now: crate::time::SimTime) {
        crate::alarm::lock(&self.past).rebooted = Some(self.clock.read_mono(now));
    }
}

/// See [`broker_env::Machine`].
#[derive(Default)]
pub(crate) struct Past {
    pub(crate) rebooted: Option<broker_types::MonoTime>,
    pub(crate) note: bytes::Bytes,
}

pub(crate) struct Process {
    pub(crate) state: ProcessState,
    /// The latest incarnation. 0 before the first start.
    pub(crate) incarnation: u64,
    /// The latest incarnation, if it is up.
    pub(crate) life: Option<Arc<Life>>,
    /// Cleared at the end of the run, because it may contain a handle to the world, which contains this host.
    pub(crate) boot: Option<Boot>,
}
