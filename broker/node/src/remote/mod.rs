//! Segments in an object store (KIP-405): their objects, and how they are written and read. `drivers::remote` decides when.
//!
//! | object | contents |
//! |---|---|
//! | `.log` | the batches, unchanged |
//! | `.blocks` | for each block of whole batches: its ends, its largest timestamp and its checksum |
//! | `.txnindex` | as on a disk; missing if no transaction was aborted |
//! | `.head`, `.tail` | the leader epochs and producers at the segment's base and at its end, like the file `remote-prefix` |
//!
//! The record that finishes a copy has the size and checksum of the small objects. So each byte that is read is checked, also the
//! offsets and epochs of batches, which their own CRC leaves out.

mod blocks;
mod presence;
mod read;
mod state;
mod store;
mod upload;

pub(crate) use read::{Records, Span};
pub(crate) use state::{Catalog, Pacer};
pub use store::RemoteCounters;
pub(crate) use store::{RemoteError, Store};
pub(crate) use upload::Source;

/// What the tasks of a broker share.
pub(crate) struct Remote {
    pub(crate) store: Store,
    pub(crate) catalog: Catalog,
    pub(crate) copy_quota: Pacer,
    pub(crate) fetch_quota: Pacer,
    /// Limits the copies and rebuilds that run at the same time.
    pub(crate) transfers: tokio::sync::Semaphore,
}

impl Remote {
    pub(crate) fn new(env: broker_env::SharedEnv) -> Self {
        /// The default size of Kafka's pool of copiers.
        const TRANSFERS: usize = 10;
        Remote {
            store: Store::new(env),
            catalog: Catalog::default(),
            copy_quota: Pacer::default(),
            fetch_quota: Pacer::default(),
            transfers: tokio::sync::Semaphore::new(TRANSFERS),
        }
    }
}
