//! Reads fields from bytes of a peer or a disk, with limits on time and memory.

use super::{Message, RecordError};
use bytes::{Buf, Bytes, TryGetError};
use proto_kafka::protocol::buf::{ByteBuf, NotEnoughBytesError};
use std::ops::Range;

/// Reads allowed in a request: each field costs one or a few.
pub(crate) const REQUEST_READS: usize = 1 << 21;
/// Most elements of one array in a request.
pub(crate) const REQUEST_ELEMENTS: usize = 1 << 17;
/// Reads allowed in a response, which comes from a server that we chose to talk to.
pub(crate) const RESPONSE_READS: usize = 1 << 24;
/// Most elements of one array in a response.
pub(crate) const RESPONSE_ELEMENTS: usize = 1 << 20;

/// The unread bytes of a message or record, with a budget of reads and a limit on the length of arrays.
///
/// Both our schemas and the codec crate read from it. The codec crate compares an array's claimed length with
/// [`Buf::remaining`] and then allocates that many elements at once, so that a hundred megabytes of zeros would cost
/// tens of gigabytes of structs. Therefore `remaining` never returns more than `max_elements`, and returns 0 once the
/// reads are used up, which the crate takes for the end of the frame. Byte strings and records are slices of the frame
/// and need no such limit: [`ByteBuf::try_get_bytes`] compares with the true number of bytes.
pub(crate) struct Reader {
    bytes: Bytes,
    /// Length of the whole input, for error messages.
    len: usize,
    reads_left: usize,
    max_elements: usize,
    /// It reads a stored record, whose ids cannot be negative. Those of a message are left to its handler.
    pub(crate) is_record: bool,
    /// The version of the message being read.
    pub(crate) version: i16,
    /// The version has compact lengths and tagged fields (KIP-482).
    pub(crate) flexible: bool,
    /// The field being read, for error messages.
    pub(crate) field: &'static str,
}

impl Reader {
    /// Reads a record: its size is limited by that of its batch.
    pub(crate) fn record(bytes: Bytes) -> Self {
        Reader { is_record: true, ..Reader::new(bytes, usize::MAX, usize::MAX) }
    }

    pub(crate) fn request(bytes: Bytes) -> Self {
        Reader::new(bytes, REQUEST_READS, REQUEST_ELEMENTS)
    }

    pub(crate) fn response(bytes: Bytes) -> Self {
        Reader::new(bytes, RESPONSE_READS, RESPONSE_ELEMENTS)
    }

    fn new(bytes: Bytes, reads_left: usize, max_elements: usize) -> Self {
        Reader {
            len: bytes.len(),
            bytes,
            reads_left,
            max_elements,
            is_record: false,
            version: 0,
            flexible: false,
            field: "header",
        }
    }

    /// The number of unread bytes.
    pub(crate) fn left(&self) -> usize {
        self.bytes.len()
    }

    /// Whether the budget of reads is used up.
    pub(crate) fn is_spent(&self) -> bool {
        self.reads_left == 0
    }

    /// Reads the fields of a message at `version`. Bytes after them stay unread.
    pub(crate) fn message<M: Message>(&mut self, version: i16) -> Result<M, RecordError> {
        if !M::VERSIONS.contains(&version) {
            return Err(RecordError::UnknownVersion { record: M::NAME, version });
        }
        (self.version, self.flexible) = (version, version >= M::FLEXIBLE);
        M::read(self)
    }

    pub(crate) fn invalid(&self) -> RecordError {
        RecordError::InvalidField(self.field)
    }

    fn check(&self, need: usize) -> Result<(), RecordError> {
        match need.saturating_sub(self.bytes.len()) {
            0 if !self.is_spent() => Ok(()),
            missing => Err(RecordError::Truncated { have: self.len, need: missing }),
        }
    }

    pub(crate) fn fixed<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        self.check(N)?;
        let value = *self.bytes.first_chunk().expect("its length was checked");
        self.advance(N);
        Ok(value)
    }

    pub(crate) fn take(&mut self, len: usize) -> Result<Bytes, RecordError> {
        self.check(len)?;
        Ok(self.get_bytes(len))
    }

    /// An unsigned varint: seven bits a byte, lowest first.
    pub(crate) fn uvarint(&mut self) -> Result<u32, RecordError> {
        let mut value: u32 = 0;
        for shift in (0..35).step_by(7) {
            let [byte] = self.fixed()?;
            let bits = u32::from(byte & 0x7f);
            if shift == 28 && bits > 0xf {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(self.invalid())
    }

    /// The length of a string. `None` is null.
    pub(crate) fn string_len(&mut self) -> Result<Option<usize>, RecordError> {
        if self.flexible {
            return Ok(self.uvarint()?.checked_sub(1).map(|len| len as usize));
        }
        let len = i16::from_be_bytes(self.fixed()?);
        self.old_len(len.into())
    }

    /// The length of an array or of a byte string. `None` is null.
    pub(crate) fn array_len(&mut self) -> Result<Option<usize>, RecordError> {
        if self.flexible {
            return self.string_len();
        }
        let len = i32::from_be_bytes(self.fixed()?);
        self.old_len(len)
    }

    fn old_len(&self, len: i32) -> Result<Option<usize>, RecordError> {
        match len {
            -1 => Ok(None),
            _ => usize::try_from(len).map(Some).map_err(|_| self.invalid()),
        }
    }

    /// A nullable array whose elements take at least `min_size` bytes each. A claimed length that the remaining bytes
    /// cannot hold is refused before memory is allocated.
    pub(crate) fn array<T>(
        &mut self,
        min_size: usize,
        read: fn(&mut Self) -> Result<T, RecordError>,
    ) -> Result<Option<Vec<T>>, RecordError> {
        let Some(len) = self.array_len()? else { return Ok(None) };
        self.check(len.saturating_mul(min_size.max(1)))?;
        if len > self.max_elements {
            return Err(self.invalid());
        }
        let mut elements = Vec::with_capacity(len);
        for _ in 0..len {
            elements.push(read(self)?);
        }
        Ok(Some(elements))
    }

    /// The number of tagged fields that follow; 0 in versions without them.
    pub(crate) fn tag_count(&mut self) -> Result<u32, RecordError> {
        self.field = "tags";
        if self.flexible { self.uvarint() } else { Ok(0) }
    }

    /// The next tag, and how many bytes are left after its field. Tags must ascend.
    pub(crate) fn tag(&mut self, last: &mut Option<u32>) -> Result<(u32, usize), RecordError> {
        self.field = "tag";
        let tag = self.uvarint()?;
        if last.is_some_and(|last| last >= tag) {
            return Err(self.invalid());
        }
        *last = Some(tag);
        let len = self.uvarint()? as usize;
        self.check(len)?;
        Ok((tag, self.left() - len))
    }

    /// Reads a tagged field, which must end where its length says.
    pub(crate) fn tagged<T>(
        &mut self,
        left_after: usize,
        read: fn(&mut Self) -> Result<T, RecordError>,
    ) -> Result<T, RecordError> {
        let value = read(self)?;
        if self.left() == left_after { Ok(value) } else { Err(self.invalid()) }
    }

    /// Skips the rest of a tagged field.
    pub(crate) fn skip_to(&mut self, left_after: usize) {
        self.advance(self.left() - left_after);
    }
}

/// The defaults of these methods are slower, because they also handle a number that spans several chunks.
macro_rules! numbers {
    ($($method:ident: $type:ty),*) => {$(
        #[inline]
        fn $method(&mut self) -> Result<$type, TryGetError> {
            match self.bytes.first_chunk().copied() {
                Some(bytes) if !self.is_spent() => {
                    self.reads_left -= 1;
                    self.bytes.advance(bytes.len());
                    Ok(<$type>::from_be_bytes(bytes))
                }
                _ => Err(TryGetError { requested: size_of::<$type>(), available: self.remaining() }),
            }
        }
    )*};
}

impl Buf for Reader {
    numbers!(try_get_u8: u8, try_get_i8: i8, try_get_i16: i16, try_get_i32: i32, try_get_i64: i64);

    fn remaining(&self) -> usize {
        if self.is_spent() { 0 } else { self.bytes.len().min(self.max_elements) }
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes[..self.remaining()]
    }

    fn advance(&mut self, count: usize) {
        self.reads_left = self.reads_left.saturating_sub(1);
        self.bytes.advance(count);
    }
}

impl ByteBuf for Reader {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.reads_left = self.reads_left.saturating_sub(1);
        self.bytes.split_to(size)
    }

    fn try_peek_bytes(&mut self, range: Range<usize>) -> Result<Bytes, NotEnoughBytesError> {
        if self.bytes.len() < range.end { Err(NotEnoughBytesError) } else { Ok(self.peek_bytes(range)) }
    }

    fn try_get_bytes(&mut self, size: usize) -> Result<Bytes, NotEnoughBytesError> {
        if self.is_spent() || self.bytes.len() < size { Err(NotEnoughBytesError) } else { Ok(self.get_bytes(size)) }
    }
}
