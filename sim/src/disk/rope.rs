//! The content of a file as a list of shared buffers.

use super::shared_chunks::Chunk;
use bytes::{Bytes, BytesMut};

/// Appended bytes are cut into chunks at the multiples of this size, so that equal files have equal chunks.
const CHUNK: usize = 16 * 1024;
/// All files share these, so that a large empty file takes no memory.
static ZEROS: [u8; 16 * CHUNK] = [0; 16 * CHUNK];

/// Bytes that can be appended without copying existing ones, and read without copying within one chunk.
#[derive(Clone, Default)]
pub(crate) struct Rope {
    /// Chunks with the position of their first byte, in order, without gaps. None of them is empty.
    chunks: Vec<(u64, Chunk)>,
    /// The bytes that were appended since the last chunk.
    tail: Vec<u8>,
    /// The position of the tail, which is the end of the last chunk.
    tail_at: u64,
    /// The hash of the content, if it was computed since the last change.
    digest: Option<u128>,
}

impl Rope {
    pub(crate) fn len(&self) -> u64 {
        self.tail_at + self.tail.len() as u64
    }

    pub(crate) fn digest(&mut self) -> u128 {
        let digest = self.digest.unwrap_or_else(|| xxhash_rust::xxh3::xxh3_128(&self.read(0, usize::MAX)));
        *self.digest.insert(digest)
    }

    pub(crate) fn append(&mut self, bytes: Bytes) {
        self.digest = None;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let room = CHUNK - (self.len() % CHUNK as u64) as usize;
            let taken;
            (taken, rest) = rest.split_at(room.min(rest.len()));
            self.tail.extend_from_slice(taken);
            if taken.len() == room {
                self.seal();
            }
        }
    }

    fn seal(&mut self) {
        if !self.tail.is_empty() {
            self.push(Chunk::shared(&self.tail));
            self.tail.clear();
        }
    }

    fn push(&mut self, chunk: Chunk) {
        let at = self.tail_at;
        self.tail_at += chunk.len() as u64;
        self.chunks.push((at, chunk));
    }

    /// The index of the chunk that contains `position`, which must be before the tail.
    fn chunk_at(&self, position: u64) -> usize {
        self.chunks.partition_point(|(at, _)| *at <= position) - 1
    }

    /// The beginning of `from..end`, up to the end of its chunk. The range must be within the rope, and not empty.
    fn piece(&self, from: u64, end: u64) -> Bytes {
        if from >= self.tail_at {
            return Bytes::copy_from_slice(&self.tail[(from - self.tail_at) as usize..(end - self.tail_at) as usize]);
        }
        let (at, chunk) = &self.chunks[self.chunk_at(from)];
        chunk.slice((from - at) as usize..chunk.len().min((end - at) as usize)).bytes()
    }

    /// The slices that make up `from..end`.
    fn pieces(&self, mut position: u64, end: u64) -> impl Iterator<Item = Bytes> {
        std::iter::from_fn(move || {
            let piece = (position < end).then(|| self.piece(position, end))?;
            position += piece.len() as u64;
            Some(piece)
        })
    }

    /// Reads up to `len` bytes from `position`. Returns fewer only at the end.
    pub(crate) fn read(&self, position: u64, len: usize) -> Bytes {
        let end = position.saturating_add(len as u64).min(self.len());
        if position >= end {
            return Bytes::new();
        }
        let first = self.piece(position, end);
        let next = position + first.len() as u64;
        if next == end {
            return first;
        }
        let mut all = BytesMut::with_capacity((end - position) as usize);
        for piece in std::iter::once(first).chain(self.pieces(next, end)) {
            all.extend_from_slice(&piece);
        }
        all.freeze()
    }

    /// Truncates to `len`, or extends to it with zeros.
    pub(crate) fn set_len(&mut self, len: u64) {
        self.digest = None;
        let mut missing = len.saturating_sub(self.len());
        while missing > 0 {
            let step = missing.min(ZEROS.len() as u64);
            self.seal();
            self.push(Bytes::from_static(&ZEROS[..step as usize]).into());
            missing -= step;
        }
        if len >= self.tail_at {
            self.tail.truncate((len - self.tail_at) as usize);
            return;
        }
        self.tail.clear();
        while let Some((at, chunk)) = self.chunks.pop() {
            if at < len {
                self.chunks.push((at, chunk.slice(0..chunk.len().min((len - at) as usize))));
                break;
            }
        }
        self.tail_at = len;
    }

    /// Writes at a position. Fills a gap between the end and `position` with zeros.
    pub(crate) fn write(&mut self, position: u64, bytes: Bytes) {
        self.digest = None;
        if bytes.is_empty() {
            return;
        }
        if position > self.len() {
            self.set_len(position);
        }
        if position == self.len() {
            return self.append(bytes);
        }
        let end = position + bytes.len() as u64;
        if position >= self.tail_at && end <= self.len() {
            let at = (position - self.tail_at) as usize;
            self.tail[at..at + bytes.len()].copy_from_slice(&bytes);
            return;
        }
        // A database overwrites pages of large files, so the chunks behind them stay as they are.
        if end <= self.tail_at {
            let (first, last) = (self.chunk_at(position), self.chunk_at(end - 1));
            let ((start, before), (last_start, after)) = (&self.chunks[first], &self.chunks[last]);
            let before = (*start, before.slice(0..(position - start) as usize));
            let after = (end, after.slice((end - last_start) as usize..after.len()));
            let parts = [before, (position, bytes.into()), after].into_iter().filter(|(_, part)| part.len() > 0);
            self.chunks.splice(first..=last, parts);
            return;
        }
        let rest = Vec::from_iter(self.pieces(end, self.len()));
        self.set_len(position);
        self.append(bytes);
        for piece in rest {
            self.append(piece);
        }
    }

    /// The first `len` bytes. Shares the buffers.
    pub(crate) fn prefix(&self, len: u64) -> Rope {
        let mut prefix = Rope::default();
        if len >= self.tail_at {
            prefix = self.clone();
        } else if len > 0 {
            let last = self.chunk_at(len - 1);
            prefix.chunks = self.chunks[..=last].to_vec();
            prefix.tail_at = prefix.chunks.last().map_or(0, |(at, chunk)| at + chunk.len() as u64);
        }
        prefix.set_len(len.min(prefix.len()));
        prefix
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Debug)]
    enum Op {
        Append(usize),
        Write(u64, usize),
        SetLen(u64),
        Prefix(u64),
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            3 => prop_oneof![0_usize..600, 3_000_usize..9_000].prop_map(Op::Append),
            1 => (0_u64..1 << 17, 0_usize..9_000).prop_map(|(at, len)| Op::Write(at, len)),
            1 => (0_u64..1 << 17).prop_map(Op::SetLen),
            1 => (0_u64..1 << 17).prop_map(Op::Prefix),
        ]
    }

    proptest! {
        #[test]
        fn a_rope_holds_what_a_vector_would(ops in proptest::collection::vec(op(), 1..60)) {
            let (mut rope, mut model) = (Rope::default(), Vec::<u8>::new());
            for (index, op) in ops.into_iter().enumerate() {
                let fill = |len: usize| (0..len).map(|at| (index * 31 + at) as u8).collect::<Vec<u8>>();
                match op {
                    Op::Append(len) => {
                        rope.append(Bytes::from(fill(len)));
                        model.extend(fill(len));
                    }
                    Op::Write(at, len) => {
                        rope.write(at, Bytes::from(fill(len)));
                        let end = at as usize + len;
                        if len > 0 {
                            model.resize(model.len().max(end), 0);
                            model[at as usize..end].copy_from_slice(&fill(len));
                        }
                    }
                    Op::SetLen(len) => {
                        rope.set_len(len);
                        model.resize(len as usize, 0);
                    }
                    Op::Prefix(len) => {
                        rope = rope.prefix(len);
                        model.truncate(len as usize);
                    }
                }
                prop_assert_eq!(rope.len(), model.len() as u64);
                prop_assert_eq!(&rope.read(0, usize::MAX)[..], &model[..]);
                let middle = model.len() / 3;
                prop_assert_eq!(&rope.read(middle as u64, middle)[..], &model[middle..2 * middle]);
            }
        }
    }

    #[test]
    fn equal_files_share_their_bytes_however_they_were_written() {
        let content = Bytes::from_iter((0..40_000).map(|at| (at % 251) as u8));
        let [first, second] = [700, 9_000].map(|size| {
            let mut rope = Rope::default();
            content.chunks(size).for_each(|part| rope.append(Bytes::copy_from_slice(part)));
            rope
        });
        assert_eq!(first.read(20_000, 100).as_ptr(), second.read(20_000, 100).as_ptr());
    }
}
