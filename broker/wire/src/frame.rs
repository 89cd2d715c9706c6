//! Frames: a big-endian `i32` length, followed by that many bytes.
//!
//! The length comes from a peer and cannot be trusted. It is checked against a limit (`socket.request.max.bytes` for
//! requests) first, and the buffer grows with the bytes that arrive, never with the announced length.

use bytes::{Buf, Bytes, BytesMut};

/// The size of the length prefix, in bytes.
pub const PREFIX: usize = 4;

/// The smallest buffer space that a reader reserves in the middle of a frame, in bytes.
pub(crate) const STEP: usize = 4096;

/// A buffer is not reused after a frame larger than this: its memory is freed with the frame.
const KEEP: usize = 64 << 10;

/// An invalid length prefix. The rest of the stream cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FrameError {
    #[error("negative frame length {length}")]
    Negative { length: i32 },
    #[error("frame of {length} bytes exceeds the limit of {max}")]
    TooLarge { length: i32, max: usize },
}

impl FrameError {
    /// A stable name for metrics: lower case, words joined by hyphens.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            FrameError::Negative { .. } => "negative-frame-length",
            FrameError::TooLarge { .. } => "frame-too-large",
        }
    }
}

/// Removes the next complete frame from the front of `arrived` and returns it without its length prefix. `None` if
/// bytes are missing. Allocates nothing: the frame shares the buffer's memory.
///
/// # Errors
/// A length that is negative or greater than `max`, as soon as its four bytes have arrived.
pub fn next_frame(arrived: &mut BytesMut, max: usize) -> Result<Option<Bytes>, FrameError> {
    let Some(length) = announced(arrived, max)? else {
        return Ok(None);
    };
    if arrived.len() - PREFIX < length {
        return Ok(None);
    }
    arrived.advance(PREFIX);
    Ok(Some(arrived.split_to(length).freeze()))
}

/// The checked length of the frame at the front of `arrived`.
fn announced(arrived: &[u8], max: usize) -> Result<Option<usize>, FrameError> {
    let Some(prefix) = arrived.first_chunk::<PREFIX>() else {
        return Ok(None);
    };
    let length = i32::from_be_bytes(*prefix);
    match usize::try_from(length) {
        Err(_) => Err(FrameError::Negative { length }),
        Ok(size) if size > max => Err(FrameError::TooLarge { length, max }),
        Ok(size) => Ok(Some(size)),
    }
}

/// One connection's receive buffer.
///
/// ```
/// # use broker_wire::frame::FrameReader;
/// let mut reader = FrameReader::new(1024);
/// reader.room().extend_from_slice(&[0, 0, 0, 2, 7]);
/// assert_eq!(reader.next_frame(), Ok(None));
/// reader.room().extend_from_slice(&[8]);
/// assert_eq!(reader.next_frame().unwrap().as_deref(), Some(&[7, 8][..]));
/// ```
#[derive(Debug)]
pub struct FrameReader {
    arrived: BytesMut,
    /// The largest accepted frame, without its prefix.
    max: usize,
}

impl FrameReader {
    /// Creates an empty buffer for frames of at most `max` bytes. Allocates nothing yet.
    #[must_use]
    pub fn new(max: usize) -> Self {
        FrameReader { arrived: BytesMut::new(), max }
    }

    /// Changes the limit, from the next frame on.
    pub fn set_max(&mut self, max: usize) {
        self.max = max;
    }

    /// Removes the next complete frame; see [`next_frame`].
    ///
    /// # Errors
    /// As [`next_frame`].
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let frame = next_frame(&mut self.arrived, self.max)?;
        if let Some(frame) = &frame {
            // The remaining buffer shares the frame's allocation. Without this, an idle connection would keep a hundred
            // megabytes allocated after one large frame.
            if self.arrived.is_empty() {
                self.arrived = BytesMut::new();
            } else if frame.len() > KEEP {
                self.arrived = BytesMut::from(&self.arrived[..]);
            }
        }
        Ok(frame)
    }

    /// Returns the buffer with space for the next read at its end: for the rest of the frame, but at most as much as
    /// has already arrived, or [`STEP`]. The buffer is therefore at most twice as large as what the peer has sent.
    /// Between two frames nothing is reserved, so that an idle connection holds no buffer.
    pub fn room(&mut self) -> &mut BytesMut {
        if !self.arrived.is_empty() {
            let step = self.lacking().min(self.arrived.len()).max(STEP);
            self.arrived.reserve(step);
        }
        &mut self.arrived
    }

    /// Reserves space for the rest of the frame at once, up to 2 MiB, so that it is not copied while it arrives. Only for
    /// frames that count against a limit.
    pub fn expect_rest(&mut self) {
        if self.lacking() > 0 {
            self.arrived.reserve(self.lacking().min(2 << 20) + STEP);
        }
    }

    /// The number of bytes that are missing from the frame at the front. 0 until its length has arrived.
    #[must_use]
    pub fn lacking(&self) -> usize {
        match announced(&self.arrived, self.max) {
            Ok(Some(length)) => (PREFIX + length).saturating_sub(self.arrived.len()),
            Ok(None) | Err(_) => 0,
        }
    }

    /// The number of bytes that have arrived and do not belong to a returned frame.
    #[must_use]
    pub fn arrived(&self) -> usize {
        self.arrived.len()
    }

    /// Whether part of a frame has arrived. A peer that closes now has closed in the middle of it.
    #[must_use]
    pub fn is_mid_frame(&self) -> bool {
        !self.arrived.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(frames: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for frame in frames {
            out.extend_from_slice(&i32::try_from(frame.len()).unwrap().to_be_bytes());
            out.extend_from_slice(frame);
        }
        out
    }

    #[test]
    fn frames_are_complete_and_in_order_however_the_bytes_arrive() {
        let sent: [&[u8]; 4] = [b"one", b"", &[7; 9000], b"four"];
        let bytes = stream(&sent);
        for step in [1, 2, 3, 5, 4096, bytes.len()] {
            let mut reader = FrameReader::new(9000);
            let mut got = Vec::new();
            for piece in bytes.chunks(step) {
                reader.room().extend_from_slice(piece);
                while let Some(frame) = reader.next_frame().unwrap() {
                    got.push(frame);
                }
            }
            assert_eq!(got, sent, "in steps of {step}");
            assert!(!reader.is_mid_frame());
        }
    }

    #[test]
    fn a_length_that_is_negative_or_above_the_limit_is_an_error_with_a_reason() {
        for (prefix, reason) in [
            (-1, "negative-frame-length"),
            (i32::MIN, "negative-frame-length"),
            (101, "frame-too-large"),
            (i32::MAX, "frame-too-large"),
        ] {
            let mut arrived = BytesMut::from(&i32::to_be_bytes(prefix)[..]);
            assert_eq!(next_frame(&mut arrived, 100).unwrap_err().reason(), reason, "{prefix}");
        }
        let mut arrived = BytesMut::from(&stream(&[&[1; 100]])[..]);
        assert_eq!(next_frame(&mut arrived, 100).unwrap().unwrap().len(), 100);
    }

    #[test]
    fn a_reader_frees_the_memory_of_a_large_frame_and_reserves_nothing_between_frames() {
        let mut reader = FrameReader::new(1 << 20);
        reader.room().extend_from_slice(&stream(&[&[1; 500_000], b"small"]));
        assert_eq!(reader.next_frame().unwrap().unwrap().len(), 500_000);
        assert!(reader.arrived.capacity() < 1000, "{}", reader.arrived.capacity());
        assert_eq!((reader.arrived(), reader.lacking()), (9, 0));
        assert_eq!(reader.next_frame().unwrap().as_deref(), Some(&b"small"[..]));
        assert_eq!(reader.room().capacity(), 0);
    }

    #[test]
    fn the_buffer_grows_with_what_arrived_and_not_with_the_announced_length() {
        let max = 100 << 20;
        let mut reader = FrameReader::new(max);
        reader.room().extend_from_slice(&i32::try_from(max).unwrap().to_be_bytes());
        let mut arrived = PREFIX;
        for _ in 0..200 {
            let room = reader.room();
            assert!(room.capacity() <= 2 * (2 * arrived + STEP), "{} for {arrived}", room.capacity());
            let piece = (room.capacity() - room.len()).min(1500);
            room.extend_from_slice(&vec![0; piece]);
            arrived += piece;
        }
        assert!(arrived > 250_000 && reader.next_frame().unwrap().is_none());
    }
}
