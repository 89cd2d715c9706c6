//! A principal as brokers send it in an envelope (KIP-590).

use crate::schema::{self, Reader, schema};
use bytes::{BufMut, Bytes, BytesMut};
use std::sync::Arc;

schema! {
    pub struct DefaultPrincipalData [0..=0, flexible 0..] {
        pub kind: Arc<str>,
        pub name: Arc<str>,
        pub has_token: bool,
        /// Our own field, which Kafka skips.
        pub former: Option<Arc<str>> [0.., tag 10000],
    }
}

/// Encodes `Type:name`.
///
/// # Panics
/// Never: flexible versions limit no string.
#[must_use]
pub fn encode(principal: &str) -> Bytes {
    encode_with_former(principal, None)
}

/// The same with the spelling of an earlier release.
///
/// # Panics
/// Never.
#[must_use]
pub fn encode_with_former(principal: &str, former: Option<Arc<str>>) -> Bytes {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    let mut out = BytesMut::new();
    out.put_i16(0);
    let data = DefaultPrincipalData { kind: kind.into(), name: name.into(), has_token: false, former };
    schema::write(&data, 0, &mut out).expect("flexible versions limit no string");
    out.freeze()
}

/// Returns `Type:name`.
#[must_use]
pub fn decode(bytes: &Bytes) -> Option<Arc<str>> {
    decode_with_former(bytes).map(|(principal, _)| principal)
}

/// The same with the spelling of an earlier release.
#[must_use]
pub fn decode_with_former(bytes: &Bytes) -> Option<(Arc<str>, Option<Arc<str>>)> {
    let version = i16::from_be_bytes(*bytes.first_chunk()?);
    let data: DefaultPrincipalData = Reader::record(bytes.slice(2..)).message(version).ok()?;
    Some((format!("{}:{}", data.kind, data.name).into(), data.former))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_has_a_version_and_compact_strings() {
        let bytes = encode("User:a:b");
        assert_eq!(&bytes[..], b"\0\0\x05User\x04a:b\0\0");
        assert_eq!(decode(&bytes).as_deref(), Some("User:a:b"));
        assert!((0..bytes.len()).all(|end| decode(&bytes.slice(..end)).is_none()));
    }
}
