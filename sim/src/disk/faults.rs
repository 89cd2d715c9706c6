//! Disk faults.

use crate::effects::FaultId;
use crate::seed::DurationRange;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A fault of a host's disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskFault {
    /// Delays reads and syncs.
    Slow {
        /// The additional latency.
        latency: DurationRange,
    },
    /// No operation completes until the fault is removed.
    Stall,
    /// No sync completes until the fault is removed. The page cache works.
    StallSyncs,
    /// The disk is full: files cannot be created and cannot grow.
    Full,
    /// Reads fail with an I/O error.
    ReadError {
        /// The probability, in parts per million.
        ppm: u32,
    },
    /// Writes fail with an I/O error, possibly after writing some of the data.
    WriteError {
        /// The probability, in parts per million.
        ppm: u32,
    },
    /// `sync_data` fails with an I/O error. As on Linux, the dirty data is then marked clean and never becomes durable.
    SyncError {
        /// The probability, in parts per million.
        ppm: u32,
    },
    /// Flips durable bits in random files, once.
    BitRot {
        /// Only affects files whose path contains this text. Empty for all files.
        path_contains: String,
        /// The number of bits.
        bits: u32,
    },
    /// Another fault, but only for the files in one directory, as if that were on a disk of its own.
    Within {
        /// An absolute path.
        directory: PathBuf,
        /// What happens there.
        fault: Box<DiskFault>,
    },
}

impl DiskFault {
    /// The fault itself, wherever it applies.
    #[must_use]
    pub fn inner(&self) -> &DiskFault {
        match self {
            DiskFault::Within { fault, .. } => fault.inner(),
            fault => fault,
        }
    }

    pub(super) fn at(&self, path: &Path) -> Option<&DiskFault> {
        match self {
            DiskFault::Within { directory, fault } => fault.at(path).filter(|_| path.starts_with(directory)),
            fault => Some(fault),
        }
    }
}

/// An operation that completes when a stall ends.
type Stalled = (Operation, Arc<Path>, Box<dyn FnOnce() + Send>);

/// The current faults of a disk, and the operations that a stall has delayed.
#[derive(Default)]
pub(crate) struct DiskFaults {
    list: Vec<(FaultId, DiskFault)>,
    pub(crate) stalled: Vec<Stalled>,
}

/// What a fault distinguishes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operation {
    Read,
    Sync,
    /// Everything that only changes the page cache.
    Change,
}

impl DiskFaults {
    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn add(&mut self, id: FaultId, fault: DiskFault) {
        self.list.push((id, fault));
    }

    pub(crate) fn remove(&mut self, id: FaultId) {
        self.list.retain(|(other, _)| *other != id);
    }

    pub(crate) fn find<T>(&self, path: &Path, pick: impl Fn(&DiskFault) -> Option<T>) -> Option<(FaultId, T)> {
        self.list.iter().find_map(|(id, fault)| Some((*id, pick(fault.at(path)?)?)))
    }

    /// The fault that keeps `operation` from completing.
    pub(crate) fn stall(&self, operation: Operation, path: &Path) -> Option<FaultId> {
        let stalls = |fault: &DiskFault| match fault {
            DiskFault::Stall => Some(()),
            DiskFault::StallSyncs => (operation == Operation::Sync).then_some(()),
            _ => None,
        };
        self.find(path, stalls).map(|found| found.0)
    }

    /// Takes out the operations that no fault stalls any more.
    pub(crate) fn take_released(&mut self) -> Vec<Box<dyn FnOnce() + Send>> {
        let (stalled, released) = std::mem::take(&mut self.stalled)
            .into_iter()
            .partition(|(operation, path, _)| self.stall(*operation, path).is_some());
        self.stalled = stalled;
        released.into_iter().map(|(.., act): Stalled| act).collect()
    }

    pub(crate) fn full(&self, path: &Path) -> Option<FaultId> {
        self.find(path, |fault| matches!(fault, DiskFault::Full).then_some(())).map(|found| found.0)
    }

    pub(crate) fn slow(&self, path: &Path) -> Vec<(FaultId, DurationRange)> {
        let slow = |(id, fault): &(FaultId, DiskFault)| match fault.at(path)? {
            DiskFault::Slow { latency } => Some((*id, *latency)),
            _ => None,
        };
        self.list.iter().filter_map(slow).collect()
    }
}
