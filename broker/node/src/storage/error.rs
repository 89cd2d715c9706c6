//! Errors of storage operations.

use broker_types::{ErrorCode, Offset};
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// A failed operation takes its log directory offline, and a damaged log takes its replica offline.
#[derive(Debug, Error)]
pub enum StorageError {
    #[error("{path}: cannot {doing}: {source}")]
    Io {
        /// The operation, as a verb.
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The file has invalid contents.
    #[error("{path}: {what}")]
    Corrupt { path: PathBuf, what: String },
    /// The offset is not in the log.
    #[error("offset {offset} is not between {log_start} and {log_end}")]
    OutOfRange { offset: Offset, log_start: Offset, log_end: Offset },
}

impl StorageError {
    /// The error code for clients and other brokers.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            StorageError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            StorageError::Io { .. } | StorageError::Corrupt { .. } => ErrorCode::KafkaStorageError,
        }
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        match self {
            StorageError::Io { path, .. } | StorageError::Corrupt { path, .. } => Some(path),
            StorageError::OutOfRange { .. } => None,
        }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, StorageError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    pub(crate) fn corrupt(path: &Path, what: impl Into<String>) -> Self {
        StorageError::Corrupt { path: path.to_owned(), what: what.into() }
    }
}

/// Adds the operation and the path to an I/O error.
pub(super) trait Doing<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, StorageError>;
}

impl<T> Doing<T> for io::Result<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, StorageError> {
        self.map_err(|source| StorageError::Io { doing, path: path.to_owned(), source })
    }
}
