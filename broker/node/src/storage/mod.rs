//! Log directories and logs in Kafka's file formats. Kafka's own tools can read them.
//!
//! A partition has a [`Log`]: segments of record batches with their indexes. A [`LogDir`] contains the partitions of one disk and
//! a few small files about them.
//!
//! As in Kafka, an appended batch counts once it is in the page cache, and a checkpoint once it is synced. After a clean shutdown
//! the files are trusted if they match their checksums.
//! After any other end, each log is read from its recovery point on and truncated at the first invalid
//! batch. The caller gets the headers of these batches, because it keeps leader epochs and producers.
//!
//! Appends and reads of recent batches use the page cache, and their futures are ready when first polled. Slow operations (reads of
//! old data, flushes, searches by timestamp, cleanings) are separate values that run while the log accepts appends.

mod aborted;
mod aborted_index;
mod batch_scan;
mod checkpoints;
mod checksums;
mod cleaner;
mod counter_file;
mod error;
mod index_file;
mod log;
mod log_config;
mod log_copy;
mod log_dir;
mod offset_index;
pub(crate) mod prefix_file;
mod producer_snapshot;
mod quorum_state_file;
mod read;
mod segment;
mod snapshot_file;
mod swap;
mod time_index;
mod verify;
mod voter_disks_file;
mod voter_records;
mod whole_file;

#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
#[cfg(any(test, feature = "fuzz"))]
#[cfg_attr(not(test), allow(dead_code))]
#[path = "tests/mem_disk.rs"]
pub(crate) mod mem_disk;
#[cfg(test)]
mod tests;

pub(crate) use aborted::AbortedSearch;
pub(crate) use aborted_index::{decode_aborted, encode_aborted};
pub use checkpoints::{CleanShutdown, EpochEntry, MetaProperties, PartitionMetadata};
pub(crate) use checkpoints::{read_epoch_checkpoint, read_meta_properties, write_epoch_checkpoint};
pub(crate) use checksums::{Checksums, Listing};
pub(crate) use cleaner::{CleanedSegment, Cleaning, IoLimits};
pub(crate) use counter_file::CounterFile;
pub use error::StorageError;
pub(crate) use log::RemovedSegments;
pub use log::{Flush, Flushed, LoadedLog, Log, LogConfig, OpenLog, SegmentInfo, Truncation};
pub(crate) use log::{LogView, Recovery};
pub(crate) use log_copy::LogCopy;
pub use log_dir::{LogDir, LogDirContents, PartitionDir};
pub(crate) use producer_snapshot::{
    ProducerSnapshotEntry, list_producer_snapshots, read_producer_snapshot, remove_producer_snapshots_beyond,
    write_producer_snapshot,
};
pub(crate) use producer_snapshot::{entry, remove_producer_snapshots_below, row, thin_producer_snapshots};
pub(crate) use quorum_state_file::write_quorum_state;
pub use quorum_state_file::{QuorumStateFile, read_quorum_state};
pub use read::{ColdRead, FileSlice, Read, TimestampedOffset};
pub(crate) use read::{ReadOrigin, Space, TimeSearch, read_slices};
pub(crate) use segment::CopiedFiles;
pub use segment::LogBatch;
pub(crate) use snapshot_file::{MAX_SNAPSHOT_BYTES, SnapshotContent, SnapshotFiles};
pub(crate) use swap::{Swap, remove_retired};
pub(crate) use voter_disks_file::{read_voter_disks, write_voter_disks};
pub(crate) use voter_records::{voters_batch, voters_in};
pub use whole_file::read_whole;
pub(crate) use whole_file::{remove_durably, write_unsynced, write_whole};
