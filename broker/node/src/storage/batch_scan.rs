//! Reads the batch headers of a segment file one after the other.

use broker_env::File;
use broker_types::BatchSummary;
use broker_wire::record_batch::{BatchError, BatchHeader, HEADER_LEN, LOG_OVERHEAD, RecordBatch};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// The size of one read. It never depends on a length field in the file.
const WINDOW: usize = 64 * 1024;
/// CRC-32C covers a batch from here on.
const CRC_FROM: u64 = 21;

#[derive(Debug)]
pub(super) enum ScanError {
    /// The disk failed, or the file became shorter.
    Io(io::Error),
    /// There is no valid batch at this position.
    Bad(BatchError),
}

#[derive(Clone)]
pub(super) struct BatchScan {
    file: Arc<dyn File>,
    position: u64,
    end: u64,
    window: Bytes,
    window_at: u64,
}

impl BatchScan {
    /// Starts with the batch at `position` and stops at `end` (exclusive).
    pub(super) fn new(file: Arc<dyn File>, position: u64, end: u64) -> Self {
        BatchScan { file, position, end, window: Bytes::new(), window_at: 0 }
    }

    /// The position of the next batch.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Returns the next header, or `None` at the end. Its fields are valid and the batch is complete. With `crc`, also checks the
    /// CRC. An error does not change the position.
    pub(super) async fn next(&mut self, crc: bool) -> Result<Option<BatchHeader>, ScanError> {
        let Some(left) = self.end.checked_sub(self.position) else {
            // A corrupt index can point beyond the file.
            return Err(ScanError::Bad(BatchError::Truncated { need: HEADER_LEN, have: 0 }));
        };
        if left == 0 {
            return Ok(None);
        }
        let bytes = self.at(self.position, HEADER_LEN.min(usize::try_from(left).unwrap_or(HEADER_LEN))).await?;
        let header = BatchHeader::parse(&bytes).map_err(ScanError::Bad)?;
        let size = header.size() as u64;
        if size > left {
            let have = usize::try_from(left).expect("less than a size");
            return Err(ScanError::Bad(BatchError::Truncated { need: header.size(), have }));
        }
        if crc {
            self.check_crc(self.position, &header).await?;
        }
        self.position += size;
        Ok(Some(header))
    }

    /// Like [`BatchScan::next`], and also reads the content of a transaction marker.
    pub(super) async fn next_summary(&mut self) -> Result<Option<(BatchHeader, BatchSummary)>, ScanError> {
        let position = self.position;
        let Some(header) = self.next(false).await? else { return Ok(None) };
        if !(header.is_control() && header.is_transactional() && header.size() <= WINDOW) {
            return Ok(Some((header, header.summary())));
        }
        let bytes = self.at(position, header.size()).await?;
        let batch = RecordBatch::parse(bytes).map_err(ScanError::Bad)?;
        Ok(Some((header, batch.summary())))
    }

    /// Checks the CRC of the batch at `position`.
    pub(super) async fn check_crc(&mut self, position: u64, header: &BatchHeader) -> Result<(), ScanError> {
        let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
        let end = position + header.size() as u64;
        let mut from = position + CRC_FROM;
        while from < end {
            let len = usize::try_from(end - from).unwrap_or(WINDOW).min(WINDOW);
            let bytes = self.at(from, len).await?;
            digest.update(&bytes);
            from += bytes.len() as u64;
        }
        let computed = digest.finalize() as u32;
        if computed != header.crc {
            return Err(ScanError::Bad(BatchError::CrcMismatch { stored: header.crc, computed }));
        }
        Ok(())
    }

    /// Returns the next `len` bytes, at most one window.
    async fn at(&mut self, position: u64, len: usize) -> Result<Bytes, ScanError> {
        let held = self.window_at..self.window_at + self.window.len() as u64;
        if !(held.contains(&position) && position + len as u64 <= held.end) {
            let want = usize::try_from(self.end - position).unwrap_or(WINDOW).min(WINDOW).max(len);
            self.window = self.file.read_at(position, want).await.map_err(ScanError::Io)?;
            self.window_at = position;
            if self.window.len() < len {
                return Err(ScanError::Io(io::ErrorKind::UnexpectedEof.into()));
            }
        }
        let from = usize::try_from(position - self.window_at).expect("within the window");
        Ok(self.window.slice(from..from + len))
    }
}

const _: () = assert!(HEADER_LEN <= WINDOW && LOG_OVERHEAD < HEADER_LEN);
