//! An object store, which all nodes of a cluster share.

use crate::Completion;
use bytes::Bytes;
use std::ops::Range;
use tokio::sync::mpsc;

/// Objects that never change. The store is never listed.
///
/// The errors are `NotFound`, `PermissionDenied` if the store refuses, and any other if the outcome is unknown. Such an operation can
/// take effect at any later time. Retries and timeouts are left to the caller.
pub trait Objects: Send + Sync {
    /// Stores `len` bytes durably, all or nothing. Fails if `parts` ends before that.
    fn put(&self, name: &str, len: u64, parts: mpsc::Receiver<Bytes>) -> Completion<()>;

    /// Reads a range that is not empty. The result is shorter if the object ends before.
    fn get(&self, name: &str, range: Range<u64>) -> Completion<Bytes>;

    /// Deletes an object. A missing one is not an error.
    fn delete(&self, name: &str) -> Completion<()>;
}
