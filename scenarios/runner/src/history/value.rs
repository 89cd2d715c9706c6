//! Values that identify themselves, so that a record can be recognized when it is read.

use broker_wire::record_batch::RecordHeader;
use bytes::{BufMut, Bytes, BytesMut};
use checker::ValueId;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The first bytes of every value that a workload creates.
const MAGIC: u32 = 0x7472_6961;
/// Size of magic and id.
const HEADER: usize = 12;

/// A value of `size` bytes, at least 12, that contains its id.
#[must_use]
pub fn value_bytes(id: ValueId, size: usize) -> Bytes {
    let mut bytes = BytesMut::with_capacity(size.max(HEADER));
    bytes.put_u32(MAGIC);
    bytes.put_u64(id.0);
    // The filler depends on the id, so that bytes from another record are noticed.
    let filler = (id.0 as u8) | 1;
    bytes.resize(size.max(HEADER), filler);
    bytes.freeze()
}

/// The id in a value; `None` if no workload created it.
#[must_use]
pub(crate) fn value_id(value: Option<&[u8]>) -> Option<ValueId> {
    let value = value?;
    let (magic, rest) = value.split_first_chunk::<4>()?;
    let (id, _) = rest.split_first_chunk::<8>()?;
    (u32::from_be_bytes(*magic) == MAGIC).then(|| ValueId(u64::from_be_bytes(*id)))
}

/// A tombstone or an empty value has no room for an id, so the id is in this header.
pub(crate) fn tombstone_header(id: ValueId) -> RecordHeader {
    RecordHeader { key: Bytes::from_static(b"id"), value: Some(value_bytes(id, HEADER)) }
}

/// The id of a record or a tombstone.
pub(crate) fn record_id(value: Option<&[u8]>, headers: &[RecordHeader]) -> Option<ValueId> {
    value_id(value.filter(|value| !value.is_empty()).or_else(|| headers.first()?.value.as_deref()))
}

/// The number in `key-7`, or else a hash that no such number equals.
pub(super) fn key_id(key: &[u8]) -> u64 {
    let number = key.strip_prefix(b"key-").and_then(|digits| str::from_utf8(digits).ok()?.parse::<u32>().ok());
    number.map_or_else(|| xxh3_64(key) | 1 << 63, u64::from)
}

/// A hash of everything that a client sets in a record.
#[must_use]
pub fn digest<'a>(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    timestamp: i64,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> u64 {
    let mut hash = 0_u64;
    let mut part = |bytes: Option<&[u8]>| {
        hash = xxh3_64_with_seed(&bytes.map_or(0, xxh3_64).to_le_bytes(), hash);
    };
    part(key);
    part(value);
    part(Some(&timestamp.to_le_bytes()));
    for (key, value) in headers {
        part(Some(key));
        part(value);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::lean::LeanSet;

    #[test]
    fn the_digest_depends_on_each_part_and_its_place() {
        let parts = [None, Some(&b""[..]), Some(b"a"), Some(b"aa")];
        let digests = (0..256_usize).map(|n| {
            let [key, value, header] = [n % 4, n / 4 % 4, n / 16 % 4].map(|at| parts[at]);
            digest(key, value, n as i64 / 64, header.map(|name| (name, None)).into_iter())
        });
        assert_eq!(digests.collect::<LeanSet<_>>().len(), 256);
    }
}
