//! The moments in the work of a disk at which a crash is most likely to find a mistake.

use std::path::Path;

/// See [`World::on_disk_point`](crate::World::on_disk_point).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DiskPoint {
    /// A file or a folder has got this path.
    Rename,
    /// A file or a folder was removed.
    Removal,
    /// The sync of a file or a folder begins. Nothing of it is durable yet.
    Sync,
    /// A write has failed, possibly after some of its bytes.
    FailedWrite,
}

pub(crate) type PointListener = Box<dyn Fn(DiskPoint, &Path) -> bool + Send>;
