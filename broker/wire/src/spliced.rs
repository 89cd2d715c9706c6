//! Encodes a message around records that are not copied.

use bytes::{BufMut, Bytes, BytesMut};

/// One part of an encoded message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Segment<S> {
    /// Bytes of the message itself.
    Bytes(Bytes),
    /// Records that the caller keeps elsewhere.
    Records(S),
}

/// A message being encoded: one buffer for everything except records, and the positions of the records in it.
pub(crate) struct Spliced<S> {
    /// Not a `BytesMut`, which calls a function for each number.
    bytes: Vec<u8>,
    /// Ascending positions in `bytes`, and the records that are sent there.
    slots: Vec<(usize, S)>,
    /// The size of all records.
    slot_bytes: usize,
}

impl<S> Spliced<S> {
    /// Starts a frame. [`Spliced::finish`] fills in the length prefix.
    pub(crate) fn frame(estimate: usize) -> Self {
        let mut bytes = Vec::with_capacity(estimate);
        bytes.put_i32(0);
        Spliced { bytes, slots: Vec::new(), slot_bytes: 0 }
    }

    pub(crate) fn out(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// Inserts `size` bytes of records at the current position. Their length prefix is already written.
    pub(crate) fn records(&mut self, size: usize, slot: S) {
        if size > 0 {
            self.slot_bytes += size;
            self.slots.push((self.bytes.len(), slot));
        }
    }

    /// The current size of the frame, without its length prefix.
    pub(crate) fn frame_size(&self) -> usize {
        self.bytes.len() - 4 + self.slot_bytes
    }

    /// Writes the length prefix and splits the buffer at the positions of the records.
    pub(crate) fn finish(mut self, prefix: i32) -> Vec<Segment<S>> {
        self.bytes[..4].copy_from_slice(&prefix.to_be_bytes());
        let bytes = Bytes::from(self.bytes);
        let mut segments = Vec::with_capacity(2 * self.slots.len() + 1);
        let mut from = 0;
        for (at, slot) in self.slots {
            if at > from {
                segments.push(Segment::Bytes(bytes.slice(from..at)));
            }
            segments.push(Segment::Records(slot));
            from = at;
        }
        if from < bytes.len() {
            segments.push(Segment::Bytes(bytes.slice(from..)));
        }
        segments
    }
}

/// Kafka's primitive types. `flexible` selects the compact forms of KIP-482.
pub(crate) trait PutKafka: BufMut {
    fn put_uvarint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.put_u8(value as u8);
    }

    /// The length of an array, at most `i32::MAX`.
    fn put_array_len(&mut self, len: usize, flexible: bool) {
        match flexible {
            true => self.put_uvarint(len as u32 + 1),
            false => self.put_i32(len as i32),
        }
    }

    /// A string of at most `i16::MAX` bytes, or any length if `flexible`.
    fn put_string(&mut self, text: Option<&str>, flexible: bool) {
        match (text, flexible) {
            (Some(text), true) => self.put_uvarint(text.len() as u32 + 1),
            (Some(text), false) => self.put_i16(text.len() as i16),
            (None, true) => self.put_uvarint(0),
            (None, false) => self.put_i16(-1),
        }
        self.put_slice(text.unwrap_or_default().as_bytes());
    }

    /// The length of records, at most `i32::MAX`.
    fn put_records_len(&mut self, size: Option<usize>, flexible: bool) {
        match (size, flexible) {
            (Some(size), true) => self.put_uvarint(size as u32 + 1),
            (Some(size), false) => self.put_i32(size as i32),
            (None, true) => self.put_uvarint(0),
            (None, false) => self.put_i32(-1),
        }
    }
}

impl PutKafka for BytesMut {}
impl PutKafka for Vec<u8> {}

/// The size of `value` as an unsigned varint, in bytes.
pub(crate) fn uvarint_size(value: u32) -> usize {
    (38 - (value | 1).leading_zeros() as usize) / 7
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_a_varint_is_correct() {
        for shift in 0..32 {
            for value in [(1u32 << shift) - 1, 1 << shift, u32::MAX >> shift] {
                let mut out = BytesMut::new();
                out.put_uvarint(value);
                assert_eq!(out.len(), uvarint_size(value), "{value}");
            }
        }
    }
}
