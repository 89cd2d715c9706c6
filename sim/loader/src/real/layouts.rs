//! The bytes of Linux's structs.

use crate::abi::*;
use linux_raw_sys::{netlink, system};

/// # Safety
/// Any bytes must be a valid value.
pub(crate) unsafe trait Plain: Sized {}

/// # Safety
/// The type must have no padding, because that would show the loader's stack to the guest.
pub(crate) unsafe trait Packed: Plain {}

macro_rules! implement {
    ($name:ident for $($type:ty),* $(,)?) => {$(
        // SAFETY: these have only numbers and raw pointers. Those with padding are listed only as `Plain`.
        unsafe impl $name for $type {}
    )*};
    ($($type:ty),* $(,)?) => {
        implement!(Plain for $($type),*);
        implement!(Packed for $($type),*);
    };
}

implement!(Plain for flock, sigaltstack, msghdr, mmsghdr, system::sysinfo);
implement! {
    u8, u16, u32, u64, i32, i64, stat, statx, statx_timestamp, statfs, timespec, timeval, rusage, rlimit, iovec, pollfd, epoll_event, inotify_event,
    robust_list_head, cmsghdr, ucred, sockaddr_in, linger, in_pktinfo, netlink::nlmsghdr, netlink::ifinfomsg, netlink::ifaddrmsg,
    netlink::rtattr, netlink::sockaddr_nl, Action, SignalInfo, SignalRecord, SignalEvent, SegmentStatus, InterfaceRequest,
}
// SAFETY: an array has only the bytes of its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}
// SAFETY: as above.
unsafe impl<T: Packed, const N: usize> Packed for [T; N] {}

pub(crate) fn zeroed<T: Plain>() -> T {
    // SAFETY: any bytes are valid.
    unsafe { core::mem::zeroed() }
}

pub(crate) fn bytes_of<T: Packed>(value: &T) -> &[u8] {
    // SAFETY: each byte belongs to a field.
    unsafe { core::slice::from_raw_parts(core::ptr::from_ref(value).cast(), size_of::<T>()) }
}

/// The value at the start of the bytes. `EINVAL` if they are too few.
pub(crate) fn from_bytes<T: Plain>(bytes: &[u8]) -> Answer<T> {
    require(bytes.len() >= size_of::<T>(), EINVAL)?;
    // SAFETY: there are enough bytes, and any are valid.
    Ok(unsafe { bytes.as_ptr().cast::<T>().read_unaligned() })
}
