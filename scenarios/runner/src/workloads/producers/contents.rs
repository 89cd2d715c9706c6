//! The keys, values and headers of a producer's records.
//!
//! Kafka treats all three as opaque bytes. With `any-bytes`, they resemble what a broker itself writes or looks for.

use crate::history::{tombstone_header, value_bytes};
use broker_wire::record_batch::{Compression, RecordBatchBuilder, RecordHeader};
use bytes::Bytes;
use checker::ValueId;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

/// The first keys with `any-bytes`. They differ only in length, equal the keys of transaction markers, or are not
/// UTF-8.
const SPECIAL_KEYS: [&[u8]; 6] = [b"", b"\0", b"\0\0\0\0", b"\0\0\0\x01", b"\xff\xfe", b"\xff\xff"];

pub(crate) struct Contents {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<RecordHeader>,
}

impl Contents {
    /// A record with a readable key. `size` is the length of the value, or `None` for a tombstone.
    pub(crate) fn plain(id: ValueId, key: Option<u32>, size: Option<usize>) -> Self {
        Contents {
            key: key.map(|key| Bytes::from(format!("key-{key}"))),
            value: size.map(|size| value_bytes(id, size)),
            headers: if size.is_none() { vec![tombstone_header(id)] } else { Vec::new() },
        }
    }

    /// A record with arbitrary bytes. The same number always gives the same key.
    pub(crate) fn with_any_bytes(id: ValueId, key: Option<u32>, size: Option<usize>, rng: &mut ChaCha8Rng) -> Self {
        let mut contents = Contents { key: key.map(binary_key), ..Contents::plain(id, None, size) };
        if let Some(size) = size {
            if rng.next_u32().is_multiple_of(8) {
                // An empty value is not a tombstone, and compaction must keep it.
                contents.value = Some(Bytes::new());
                contents.headers.push(tombstone_header(id));
            } else {
                contents.value = Some(arbitrary_value(id, size, rng));
            }
        }

        for _ in 0..rng.next_u32() % 3 {
            let key = ["", "h", "h", "é"][rng.next_u32() as usize % 4];
            let value = [None, Some(&b""[..]), Some(&b"\0\xff"[..])][rng.next_u32() as usize % 3];
            contents.headers.push(RecordHeader { key: key.into(), value: value.map(Bytes::from_static) });
        }
        contents
    }
}

fn binary_key(number: u32) -> Bytes {
    match SPECIAL_KEYS.get(number as usize) {
        Some(key) => Bytes::from_static(key),
        // Only the bytes after a long common prefix differ.
        None => [&[0x80; 17][..], &number.to_be_bytes()].concat().into(),
    }
}

/// The id, and then bytes that recovery could take for an unwritten sector or for the next batch.
fn arbitrary_value(id: ValueId, size: usize, rng: &mut ChaCha8Rng) -> Bytes {
    let mut value = value_bytes(id, 0).to_vec();
    let mut rest = vec![0; size.saturating_sub(value.len())];
    match rng.next_u32() % 4 {
        0 => {}
        1 => rest.fill(0xff),
        2 => rng.fill_bytes(&mut rest),
        _ => {
            let batch = batch_at(id.0 % 1000);
            rest.iter_mut().zip(batch.iter().cycle()).for_each(|(byte, copied)| *byte = *copied);
        }
    }
    value.extend(rest);
    value.into()
}

/// A valid batch, as a tool that mirrors or archives a log puts into a value.
fn batch_at(offset: u64) -> Vec<u8> {
    let mut builder = RecordBatchBuilder::new(Compression::None);
    builder.push(0, None, None, &[]).expect("a small record");
    let mut batch = builder.build().expect("a batch of one record").bytes().to_vec();
    // The checksum does not cover the base offset.
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::record_id;
    use broker_wire::record_batch::BatchHeader;
    use rand_core::SeedableRng;
    use std::collections::BTreeSet;

    #[test]
    fn each_record_keeps_its_id_and_each_number_has_its_own_key() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut keys = BTreeSet::new();
        let mut values = Vec::new();
        for number in 0..200 {
            let id = ValueId(number.into());
            let size = (number % 5 != 0).then_some(100);
            let contents = Contents::with_any_bytes(id, Some(number), size, &mut rng);
            assert_eq!(record_id(contents.value.as_deref(), &contents.headers), Some(id));
            assert_eq!(contents.value.is_none(), size.is_none());
            assert!(keys.insert(contents.key));
            values.extend(contents.value);
        }
        assert!(values.iter().any(Bytes::is_empty));
        assert!(values.iter().any(|value| value.get(12..).is_some_and(|rest| BatchHeader::parse(rest).is_ok())));
    }
}
