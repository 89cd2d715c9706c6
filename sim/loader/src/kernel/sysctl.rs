//! The settings of Linux that a guest can read below `/proc/sys`.

use core::ops::Range;

pub(crate) const MAX_BACKLOG: usize = 4096;
pub(crate) const DRAWN_PORTS: Range<u16> = 32768..61000;
pub(crate) const MAX_PIPE_BYTES: u32 = 1 << 20;
