//! How a read or write reaches an object of any kind.

use crate::kernel::prelude::*;

/// The most that is in the loader's memory at once while bytes are copied.
pub(crate) const CHUNK: u64 = 1 << 20;

/// Returns the bytes to write, given how many to skip and how many to take.
pub(crate) type Producer<'a> = &'a dyn Fn(&Kernel, u64, u64) -> Answer<Vec<u8>>;

/// Where and how a call reads or writes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Access {
    /// `None` for the object's own position.
    pub(crate) position: Option<u64>,
    /// Status flags that apply to this call alone.
    pub(crate) flags: u32,
}

impl Access {
    pub(crate) fn at(position: i64) -> Answer<Self> {
        Ok(Access { position: Some(u64::try_from(position).or(Err(EINVAL))?), flags: 0 })
    }

    /// For `preadv2` and `pwritev2`.
    pub(crate) fn with(position: i64, flags: u32) -> Answer<Self> {
        only(flags, RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_NOWAIT | RWF_APPEND).or(Err(EOPNOTSUPP))?;
        let meanings = [(RWF_DSYNC | RWF_SYNC, O_DSYNC), (RWF_NOWAIT, O_NONBLOCK), (RWF_APPEND, O_APPEND)];
        let flags = meanings.into_iter().map(|(given, meaning)| when(flags & given != 0, meaning)).sum();
        Ok(Access { flags, ..if position == -1 { Access::default() } else { Access::at(position)? } })
    }

    pub(crate) fn stored_at(position: Ptr<i64>) -> Answer<Self> {
        position.optional()?.map_or(Ok(Access::default()), Access::at)
    }

    pub(crate) fn message_flags(self) -> u32 {
        when(self.flags & O_NONBLOCK != 0, MSG_DONTWAIT)
    }
}

/// Splits a length into chunks, as start and length.
pub(crate) fn chunks(length: u64) -> impl Iterator<Item = (u64, u64)> {
    (0..length).step_by(CHUNK as usize).map(move |start| (start, CHUNK.min(length - start)))
}
