//! How types are written. The wire's -1 is `None` here.

use super::{Field, Reader, RecordError, Struct, Writer};
use crate::spliced::PutKafka;
use broker_types::{
    BrokerEpoch, GroupId, LeaderEpoch, MemberId, NodeId, Offset, PartitionEpoch, ProducerEpoch, ProducerId, TopicName,
    TransactionalId, Uuid, WallTime,
};
use bytes::{BufMut, Bytes};
use std::sync::Arc;
use std::time::Duration;

macro_rules! integers {
    ($($type:ident)*) => {$(
        impl Field for $type {
            const MIN_SIZE: usize = size_of::<$type>();

            fn write(&self, to: &mut Writer<'_>) {
                to.out.put_slice(&self.to_be_bytes());
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                from.fixed().map($type::from_be_bytes)
            }
        }
    )*};
}

integers! { i8 i16 u16 i32 i64 u128 }

impl Field for bool {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        to.out.put_u8(u8::from(*self));
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        match from.fixed()? {
            [0] => Ok(false),
            [1] => Ok(true),
            _ => Err(from.invalid()),
        }
    }
}

/// Numbers that are never negative, except for the -1 of `None`.
macro_rules! ids {
    ($($type:ident($inner:ident))*) => {$(
        impl Field for $type {
            const MIN_SIZE: usize = size_of::<$inner>();

            fn write(&self, to: &mut Writer<'_>) {
                self.0.write(to);
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                match $inner::read(from)? {
                    ..0 if from.is_record => Err(from.invalid()),
                    id => Ok($type(id)),
                }
            }
        }

        impl Field for Option<$type> {
            const MIN_SIZE: usize = size_of::<$inner>();

            fn write(&self, to: &mut Writer<'_>) {
                self.map_or(-1, |id| id.0).write(to);
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                match $inner::read(from)? {
                    ..-1 if from.is_record => Err(from.invalid()),
                    ..0 => Ok(None),
                    id => Ok(Some($type(id))),
                }
            }
        }
    )*};
}

ids! {
    NodeId(i32) LeaderEpoch(i32) PartitionEpoch(i32) BrokerEpoch(i64) ProducerId(i64) ProducerEpoch(i16)
}

impl Field for Offset {
    const MIN_SIZE: usize = 8;

    fn write(&self, to: &mut Writer<'_>) {
        self.0.write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Option::read(from)?.ok_or(from.invalid())
    }
}

/// The type of a `[signed]` field: a committed offset, which can be any number. kafkajs commits -2 to start over from the first
/// offset.
pub(crate) trait SignedOffset {
    fn new(offset: i64) -> Self;
}

impl SignedOffset for Offset {
    fn new(offset: i64) -> Self {
        Offset(offset)
    }
}

/// Only -1 is `None`.
impl SignedOffset for Option<Offset> {
    fn new(offset: i64) -> Self {
        (offset != -1).then_some(Offset(offset))
    }
}

/// Any negative number is `None`.
impl Field for Option<Offset> {
    const MIN_SIZE: usize = 8;

    fn write(&self, to: &mut Writer<'_>) {
        self.map_or(-1, |offset| offset.0).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Ok(Some(Offset(i64::read(from)?)).filter(|offset| *offset >= Offset::ZERO))
    }
}

impl Field for Uuid {
    const MIN_SIZE: usize = 16;

    fn write(&self, to: &mut Writer<'_>) {
        { self.0 }.write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        u128::read(from).map(Uuid)
    }
}

/// Zero is `None`.
impl Field for Option<Uuid> {
    const MIN_SIZE: usize = 16;

    fn write(&self, to: &mut Writer<'_>) {
        self.unwrap_or(Uuid::ZERO).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Ok(Some(Uuid::read(from)?).filter(|id| *id != Uuid::ZERO))
    }
}

macro_rules! optional_integers {
    ($($type:ident)*) => {$(
        impl Field for Option<$type> {
            const MIN_SIZE: usize = size_of::<$type>();

            fn write(&self, to: &mut Writer<'_>) {
                self.unwrap_or(-1).write(to);
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                Ok(Some($type::read(from)?).filter(|number| *number != -1))
            }
        }
    )*};
}

optional_integers! { i32 i64 }

/// Milliseconds since the Unix epoch.
impl Field for WallTime {
    const MIN_SIZE: usize = 8;

    fn write(&self, to: &mut Writer<'_>) {
        self.0.write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        i64::read(from).map(WallTime)
    }
}

impl Field for Option<WallTime> {
    const MIN_SIZE: usize = 8;

    fn write(&self, to: &mut Writer<'_>) {
        self.map(|time| time.0).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Ok(Option::read(from)?.map(WallTime))
    }
}

/// Milliseconds in an `i32`. Negative ones, which Kafka does not refuse everywhere, are read as `None`.
impl Field for Option<Duration> {
    const MIN_SIZE: usize = 4;

    fn write(&self, to: &mut Writer<'_>) {
        self.map_or(-1, |time| i32::try_from(time.as_millis()).unwrap_or(i32::MAX)).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Ok(u64::try_from(i32::read(from)?).ok().map(Duration::from_millis))
    }
}

/// Milliseconds in an `i32`. Negative ones are read as zero.
impl Field for Duration {
    const MIN_SIZE: usize = 4;

    fn write(&self, to: &mut Writer<'_>) {
        Some(*self).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Option::read(from).map(Option::unwrap_or_default)
    }
}

macro_rules! strings {
    ($($type:ty: |$value:ident| $text:expr;)*) => {$(
        impl Field for $type {
            const MIN_SIZE: usize = 1;

            fn write(&self, to: &mut Writer<'_>) {
                let $value = self;
                to.string(Some($text));
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                Option::read(from)?.ok_or(from.invalid())
            }
        }

        impl Field for Option<$type> {
            const MIN_SIZE: usize = 1;

            fn write(&self, to: &mut Writer<'_>) {
                to.string(self.as_ref().map(|$value| $text));
            }

            fn read(from: &mut Reader) -> Result<Self, RecordError> {
                let Some(len) = from.string_len()? else { return Ok(None) };
                // Kafka refuses longer strings in every encoding.
                if len > i16::MAX as usize {
                    return Err(from.invalid());
                }
                let text = from.take(len)?;
                std::str::from_utf8(&text).map(|text| Some(text.into())).map_err(|_| from.invalid())
            }
        }
    )*};
}

strings! {
    Arc<str>: |text| &**text;
    TopicName: |name| name.as_str();
    GroupId: |id| id.as_str();
    MemberId: |id| id.as_str();
    TransactionalId: |id| id.as_str();
}

/// Copied, because a record outlives the buffer that it was read from.
impl Field for Bytes {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        to.out.put_array_len(self.len(), to.flexible);
        to.out.put_slice(self);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Option::read(from)?.ok_or(from.invalid())
    }
}

impl Field for Option<Bytes> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match self {
            Some(bytes) => bytes.write(to),
            None if to.flexible => to.out.put_u8(0),
            None => to.out.put_i32(-1),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        let Some(len) = from.array_len()? else { return Ok(None) };
        from.take(len).map(|bytes| Some(Bytes::copy_from_slice(&bytes)))
    }
}

impl<T: Field> Field for Vec<T> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        to.out.put_array_len(self.len(), to.flexible);
        self.iter().for_each(|element| element.write(to));
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        Option::read(from)?.ok_or(from.invalid())
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match self {
            Some(elements) => elements.write(to),
            None if to.flexible => to.out.put_u8(0),
            None => to.out.put_i32(-1),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        from.array(T::MIN_SIZE, T::read)
    }
}

/// Only for tagged fields, where 0 is null and 1 precedes a struct. For others, see [`Nullable`].
impl<T: Struct> Field for Option<T> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        to.out.put_u8(u8::from(self.is_some()));
        if let Some(value) = self {
            value.write(to);
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if bool::read(from)? { T::read(from).map(Some) } else { Ok(None) }
    }
}

/// A struct that may be null, outside of tagged fields.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Nullable<T>(pub Option<T>);

impl<T> Default for Nullable<T> {
    fn default() -> Self {
        Nullable(None)
    }
}

impl<T: Struct> Field for Nullable<T> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0 {
            None => (-1_i8).write(to),
            Some(value) => {
                1_i8.write(to);
                value.write(to);
            }
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if i8::read(from)? < 0 { Ok(Nullable(None)) } else { T::read(from).map(|value| Nullable(Some(value))) }
    }
}

/// Enums that Kafka stores as an `i8`. -1 is `None`.
macro_rules! codes {
    ($($type:ident { $($variant:ident = $code:literal)* })*) => {$(
        impl $crate::schema::Field for $type {
            const MIN_SIZE: usize = 1;

            fn write(&self, to: &mut $crate::schema::Writer<'_>) {
                Some(*self).write(to);
            }

            fn read(from: &mut $crate::schema::Reader) -> Result<Self, $crate::schema::RecordError> {
                Option::read(from)?.ok_or(from.invalid())
            }
        }

        impl $crate::schema::Field for Option<$type> {
            const MIN_SIZE: usize = 1;

            fn write(&self, to: &mut $crate::schema::Writer<'_>) {
                let code: i8 = match self {
                    None => -1,
                    $(Some($type::$variant) => $code,)*
                };
                code.write(to);
            }

            fn read(from: &mut $crate::schema::Reader) -> Result<Self, $crate::schema::RecordError> {
                match i8::read(from)? {
                    -1 => Ok(None),
                    $($code => Ok(Some($type::$variant)),)*
                    _ => Err(from.invalid()),
                }
            }
        }
    )*};
}

pub(crate) use codes;
