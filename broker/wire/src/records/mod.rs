//! The records of Kafka's internal logs, byte for byte as Kafka writes them.
//!
//! Each log is a table of fields, types and versions: see `schema`.

/// Defines the record types of a coordinator's log. A row has the type's number, the fields of the key, the value, and
/// the version that we write.
macro_rules! coordinator_records {
    (
        $(#[$meta:meta])*
        pub enum $log:ident {$(
            $(#[$record_meta:meta])*
            $code:literal $record:ident { $($key:ident: $key_type:ty),* } => $value:ty, version |$v:pat_param| $version:expr;
        )*}
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, Hash, Debug)]
        pub enum $log {
            $($(#[$record_meta])* $record { $($key: $key_type,)* value: Option<$value> },)*
        }

        impl $log {
            /// Encodes the key and the value.
            ///
            /// # Errors
            /// [`RecordError::TooLong`] for a string in the key, or in a version that is not flexible, above 32,767
            /// bytes.
            pub fn encode(&self) -> Result<(Bytes, Option<Bytes>), RecordError> {
                match self {$(
                    $log::$record { $($key,)* value } => {
                        let key = super::encode_key($code, |to| {$(
                            to.field = stringify!($key);
                            $crate::schema::Field::write($key, to);
                        )*})?;
                        let version = |$v: &$value| $version;
                        let value = value.as_ref().map(|value| $crate::schema::encode_value(value, version(value)));
                        Ok((key, value.transpose()?))
                    }
                )*}
            }

            /// # Errors
            /// See [`RecordError`].
            pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Self, RecordError> {
                let mut from = $crate::schema::Reader::record(key);
                match <i16 as $crate::schema::Field>::read(&mut from)? {
                    $($code => {
                        $(
                            from.field = stringify!($key);
                            let $key = $crate::schema::Field::read(&mut from)?;
                        )*
                        let value = value.map($crate::schema::decode_value).transpose()?;
                        Ok($log::$record { $($key,)* value })
                    })*
                    other => Err(RecordError::UnknownType(other.into())),
                }
            }
        }
    };
}

pub mod control;
pub mod groups;
mod members;
pub mod metadata;
pub mod remote;
pub mod share;
pub mod streams;
#[cfg(test)]
mod tests;
pub mod transactions;

pub use crate::schema::RecordError;

use crate::schema::{Writer, write_fields};
use bytes::{BufMut, Bytes, BytesMut};

/// Encodes the key of a coordinator's record: its type, then fields that are never flexible.
fn encode_key(record_type: i16, fields: impl FnOnce(&mut Writer<'_>)) -> Result<Bytes, RecordError> {
    let mut key = BytesMut::new();
    key.put_i16(record_type);
    write_fields(0, false, &mut key, fields)?;
    Ok(key.freeze())
}
