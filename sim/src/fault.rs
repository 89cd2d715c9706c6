//! Everything that can go wrong, except with processes.

use crate::clock::ClockFault;
use crate::disk::DiskFault;
use crate::network::NetworkFault;
use crate::process::HostId;

/// A fault that lasts until it is removed, except where its documentation says that it happens once. Faults of
/// processes, such as crashes, are methods of [`World`](crate::World).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fault {
    /// A fault of the network.
    Network(NetworkFault),
    /// A fault of one host's disk.
    Disk(HostId, DiskFault),
    /// A fault of one host's clock.
    Clock(HostId, ClockFault),
    /// A fault of one host's requests to the object store.
    Store(HostId, crate::remote::StoreFault),
}

impl From<NetworkFault> for Fault {
    fn from(fault: NetworkFault) -> Self {
        Fault::Network(fault)
    }
}
