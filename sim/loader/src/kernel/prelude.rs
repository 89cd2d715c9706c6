//! The names that nearly each part of the kernel uses.

pub(crate) use super::Kernel;
pub(crate) use super::descriptors::Fd;
pub(crate) use super::files::path_text::{join, last_name, parent};
pub(crate) use super::files::paths::Place;
pub(crate) use super::files::tree::{Node, Source, Status, Volume};
pub(crate) use super::objects::{Device, File, Kind};
pub(super) use super::questions;
pub(crate) use super::state::*;
pub(crate) use super::streams::{Purpose, Streams};
pub(crate) use super::time::{Span, after};
pub(crate) use super::transfer::Buffers;
pub(crate) use super::users::{Credentials, Owner};
pub(crate) use crate::abi::*;
pub(crate) use crate::protocol::*;
pub(crate) use crate::real::layouts::{bytes_of, from_bytes, zeroed};
pub(crate) use crate::real::pointer::Ptr;
pub(crate) use crate::real::{calls, clock, memory};
pub(crate) use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
pub(crate) use alloc::{boxed::Box, format, rc::Rc, string::String, vec, vec::Vec};
pub(crate) use core::ops::Range;
