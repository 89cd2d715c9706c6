//! Message formats as tables: [`schema!`] turns a list of fields, types and versions into a struct and its codec.
//!
//! Kafka describes its messages in JSON files; a table here is such a file as a Rust struct. The records of our
//! internal logs ([`crate::records`]) use it, and the few requests whose newest versions the codec crate lacks.
//!
//! A row is `name: type`, in the order on the wire, followed by what is special about the field:
//!
//! - `[3..]`: the field exists from version 3. Older versions leave it out, and read as the type's default.
//! - `[7.., required]`: the same, but a value that is not the default cannot be encoded in an older version.
//! - `[4.., tag 0]`: the field is tagged (KIP-482): written only if it differs from the default.
//! - `[4.., tag 0 always]`: the same, but always written, because in Kafka's schema the default is not null.
//! - `[index]`: negative numbers are refused.
//! - `[signed]`: a negative offset keeps its value.
//! - `[nullable]`: null is read as an empty list.
//! - `[then unused bool 2..]`: from version 2, a `false` without meaning follows the field.
//!
//! A struct that is a whole message also has the versions that can be read, and the first with compact lengths and
//! tagged fields: `struct OffsetCommitValue [0..=4, flexible 4..]`. Types map to bytes in [`fields`].

mod fields;
mod reader;

pub use fields::Nullable;
pub(crate) use fields::SignedOffset;
pub(crate) use fields::codes;
#[cfg(test)]
pub(crate) use reader::REQUEST_ELEMENTS;
pub(crate) use reader::Reader;

use crate::spliced::PutKafka;
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::RangeInclusive;

/// Why a record or message cannot be decoded or encoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RecordError {
    /// The bytes end too early.
    #[error("the input ends after {have} bytes, inside a field that needs {need} more")]
    Truncated {
        /// The length of the whole input.
        have: usize,
        /// The number of missing bytes.
        need: usize,
    },
    /// Bytes are left over.
    #[error("{left} bytes follow the record")]
    TrailingBytes {
        /// The number of bytes.
        left: usize,
    },
    /// The frame version of a metadata record is not 1.
    #[error("frame version {0} is not 1")]
    FrameVersion(u32),
    /// The log may hold such records, but we do not use them. A coordinator that loads its log skips them.
    #[error("unknown record type {0}")]
    UnknownType(i64),
    /// The record was written by a newer Kafka.
    #[error("{record} has no version {version}")]
    UnknownVersion {
        /// The name of the record in Kafka's schemas.
        record: &'static str,
        /// The version in the record.
        version: i16,
    },
    /// A field holds an impossible value.
    #[error("field {0} holds an impossible value")]
    InvalidField(&'static str),
    /// A string is too long for the two bytes of its length.
    #[error("field {0} is longer than 32,767 bytes")]
    TooLong(&'static str),
    /// The version lacks a field that must not be left out.
    #[error("version {version} has no field {field}")]
    MissingInVersion { field: &'static str, version: i16 },
}

/// A value that can be part of a message.
pub(crate) trait Field: Sized {
    /// The fewest bytes that a value takes. It limits how many elements an array can claim to have.
    const MIN_SIZE: usize;

    fn write(&self, to: &mut Writer<'_>);

    fn read(from: &mut Reader) -> Result<Self, RecordError>;
}

/// A struct of a [`schema!`], as opposed to a number or a string.
pub(crate) trait Struct: Field {}

/// A struct with versions of its own.
pub(crate) trait Message: Struct {
    const NAME: &'static str;
    const VERSIONS: RangeInclusive<i16>;
    /// The first version with compact lengths and tagged fields.
    const FLEXIBLE: i16;
}

/// Appends fields to a buffer. After the first error, the rest of the output is meaningless.
pub(crate) struct Writer<'a> {
    pub(crate) out: &'a mut BytesMut,
    pub(crate) version: i16,
    pub(crate) flexible: bool,
    /// The field being written, for error messages.
    pub(crate) field: &'static str,
    error: Option<RecordError>,
}

impl Writer<'_> {
    pub(crate) fn string(&mut self, text: Option<&str>) {
        let text = if self.field.ends_with("error_message") { text.map(shortened) } else { text };
        if text.is_some_and(|text| text.len() > i16::MAX as usize) {
            return self.fail(RecordError::TooLong(self.field));
        }
        self.out.put_string(text, self.flexible);
    }

    /// Appends a tagged field: its tag, its length and its value.
    pub(crate) fn tagged(&mut self, tag: u32, value: &impl Field) {
        self.out.put_uvarint(tag);
        let start = self.out.len();
        value.write(self);
        // The length comes first, but is only known now.
        let len = self.out.len() - start;
        self.out.put_uvarint(len as u32);
        let len_size = self.out.len() - start - len;
        self.out[start..].rotate_right(len_size);
    }

    pub(crate) fn missing_in_version(&mut self) {
        self.fail(RecordError::MissingInVersion { field: self.field, version: self.version });
    }

    fn fail(&mut self, error: RecordError) {
        self.error.get_or_insert(error);
    }
}

/// Appends the fields of `message` at `version`.
pub(crate) fn write<M: Message>(message: &M, version: i16, out: &mut BytesMut) -> Result<(), RecordError> {
    write_fields(version, version >= M::FLEXIBLE, out, |to| message.write(to))
}

/// Appends whatever `fields` writes.
pub(crate) fn write_fields(
    version: i16,
    flexible: bool,
    out: &mut BytesMut,
    fields: impl FnOnce(&mut Writer<'_>),
) -> Result<(), RecordError> {
    let mut to = Writer { out, version, flexible, field: "", error: None };
    fields(&mut to);
    to.error.map_or(Ok(()), Err)
}

/// Encodes the value of a control record or of a coordinator's record: the version, then the fields.
pub(crate) fn encode_value<M: Message>(message: &M, version: i16) -> Result<Bytes, RecordError> {
    let mut out = BytesMut::new();
    out.put_i16(version);
    write(message, version, &mut out)?;
    Ok(out.freeze())
}

/// Decodes what [`encode_value`] wrote. Ignores bytes after the fields, as Kafka does.
pub(crate) fn decode_value<M: Message>(value: Bytes) -> Result<M, RecordError> {
    let mut from = Reader::record(value);
    let version = i16::from_be_bytes(from.fixed()?);
    from.message(version)
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Defines structs together with their encoding. See the [module](self) for the syntax.
macro_rules! schema {
    ($(
        $(#[$meta:meta])*
        $vis:vis struct $name:ident $([$versions:expr, flexible $flexible:literal..])? {
            $($(#[$field_meta:meta])* $field_vis:vis $field:ident: $type:ty $([$($special:tt)*])?,)*
        }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, Hash, Debug)]
        $vis struct $name {
            $($(#[$field_meta])* $field_vis $field: $type,)*
        }

        impl $crate::schema::Struct for $name {}

        impl $crate::schema::Field for $name {
            const MIN_SIZE: usize = 0 $(+ $crate::schema::field!(min_size $type $(, $($special)*)?))*;

            fn write(&self, to: &mut $crate::schema::Writer<'_>) {
                $(
                    to.field = stringify!($field);
                    $crate::schema::field!(write to, self.$field $(, $($special)*)?);
                )*
                if to.flexible {
                    let tags = 0 $(+ $crate::schema::field!(count_tag to, self.$field $(, $($special)*)?))*;
                    $crate::spliced::PutKafka::put_uvarint(to.out, tags);
                    $($crate::schema::field!(write_tag to, self.$field $(, $($special)*)?);)*
                }
            }

            #[allow(unused_variables)]
            fn read(from: &mut $crate::schema::Reader) -> Result<Self, $crate::schema::RecordError> {
                $(
                    from.field = stringify!($field);
                    $crate::schema::field!(read from, $field: $type $(, $($special)*)?);
                )*
                let mut last = None;
                for _ in 0..from.tag_count()? {
                    let (tag, left_after) = from.tag(&mut last)?;
                    $($crate::schema::field!(read_tag from, tag, left_after, $field $(, $($special)*)?);)*
                    from.skip_to(left_after);
                }
                Ok($name { $($field,)* })
            }
        }

        $(
            impl $crate::schema::Message for $name {
                const NAME: &'static str = stringify!($name);
                const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
                const FLEXIBLE: i16 = $flexible;
            }
        )?
    )*};
}

/// The code for one row of a [`schema!`] in each function that it generates.
macro_rules! field {
    (min_size $type:ty) => {
        <$type as $crate::schema::Field>::MIN_SIZE
    };
    (min_size $type:ty, $how:ident) => {
        <$type as $crate::schema::Field>::MIN_SIZE
    };
    (min_size $type:ty, then $($rest:tt)*) => {
        <$type as $crate::schema::Field>::MIN_SIZE
    };
    (min_size $type:ty, $($versions:tt)*) => {
        0
    };

    (write $to:ident, $value:expr) => {
        $crate::schema::Field::write(&$value, $to)
    };
    (write $to:ident, $value:expr, $how:ident) => {
        $crate::schema::Field::write(&$value, $to)
    };
    (write $to:ident, $value:expr, then unused bool $versions:expr) => {
        $crate::schema::Field::write(&$value, $to);
        if ($versions).contains(&$to.version) {
            $crate::schema::Field::write(&false, $to);
        }
    };
    (write $to:ident, $value:expr, $versions:expr, tag $tag:literal $(always)?) => {};
    (write $to:ident, $value:expr, $versions:expr, required) => {
        if ($versions).contains(&$to.version) {
            $crate::schema::Field::write(&$value, $to);
        } else if !$crate::schema::is_default(&$value) {
            $to.missing_in_version();
        }
    };
    (write $to:ident, $value:expr, $versions:expr) => {
        if ($versions).contains(&$to.version) {
            $crate::schema::Field::write(&$value, $to);
        }
    };

    (count_tag $to:ident, $value:expr, $versions:expr, tag $tag:literal) => {
        u32::from(($versions).contains(&$to.version) && !$crate::schema::is_default(&$value))
    };
    (count_tag $to:ident, $value:expr, $versions:expr, tag $tag:literal always) => {
        u32::from(($versions).contains(&$to.version))
    };
    (count_tag $($untagged:tt)*) => {
        0
    };

    (write_tag $to:ident, $value:expr, $versions:expr, tag $tag:literal) => {
        if ($versions).contains(&$to.version) && !$crate::schema::is_default(&$value) {
            $to.tagged($tag, &$value);
        }
    };
    (write_tag $to:ident, $value:expr, $versions:expr, tag $tag:literal always) => {
        if ($versions).contains(&$to.version) {
            $to.tagged($tag, &$value);
        }
    };
    (write_tag $($untagged:tt)*) => {};

    (read $from:ident, $field:ident: $type:ty) => {
        let $field = <$type as $crate::schema::Field>::read($from)?;
    };
    (read $from:ident, $field:ident: $type:ty, index) => {
        let $field = <$type as $crate::schema::Field>::read($from)?;
        if $field < 0 {
            return Err($from.invalid());
        }
    };
    (read $from:ident, $field:ident: $type:ty, signed) => {
        let $field = <$type as $crate::schema::SignedOffset>::new(<i64 as $crate::schema::Field>::read($from)?);
    };
    (read $from:ident, $field:ident: $type:ty, nullable) => {
        let $field = <Option<$type> as $crate::schema::Field>::read($from)?.unwrap_or_default();
    };
    (read $from:ident, $field:ident: $type:ty, then unused bool $versions:expr) => {
        let $field = <$type as $crate::schema::Field>::read($from)?;
        if ($versions).contains(&$from.version) {
            <bool as $crate::schema::Field>::read($from)?;
        }
    };
    (read $from:ident, $field:ident: $type:ty, $versions:expr, tag $tag:literal $(always)?) => {
        let mut $field = <$type>::default();
    };
    (read $from:ident, $field:ident: $type:ty, $versions:expr $(, required)?) => {
        let $field = match ($versions).contains(&$from.version) {
            true => <$type as $crate::schema::Field>::read($from)?,
            false => <$type>::default(),
        };
    };

    (read_tag $from:ident, $tag:ident, $left_after:ident, $field:ident, $versions:expr, tag $own:literal $(always)?) => {
        if $tag == $own && ($versions).contains(&$from.version) {
            $from.field = stringify!($field);
            $field = $from.tagged($left_after, $crate::schema::Field::read)?;
        }
    };
    (read_tag $($untagged:tt)*) => {};
}

pub(crate) use {field, schema};

/// Cuts an error message to the longest string of the protocol. It may quote a client's text, which can have that length itself.
#[must_use]
pub fn shortened(message: &str) -> &str {
    &message[..message.floor_char_boundary(i16::MAX as usize)]
}
