//! The allocator: lists of free blocks whose sizes are powers of two, in memory that all processes share.

use super::{SHARED, SHARED_SIZE};
use crate::abi::*;
use core::alloc::{GlobalAlloc, Layout};

/// All zeros at first.
#[repr(C)]
struct Lists {
    used: u64,
    free: [*mut u8; 64],
}

/// The first half of this page has the turn.
const LISTS: *mut Lists = (SHARED + PAGE + PAGE / 2) as *mut Lists;

/// The allocator of the program.
pub struct Heap;

/// The bytes from the start of the shared memory to the end of the last block.
pub(crate) fn used() -> u64 {
    // SAFETY: as in `alloc`.
    unsafe { (*LISTS).used }
}

fn class(layout: Layout) -> usize {
    layout.size().max(layout.align()).max(16).next_power_of_two().trailing_zeros() as usize
}

// SAFETY: blocks do not overlap, and each is aligned to its size or to a page.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: `start` maps the page first, and only the process that has the turn allocates.
        let (lists, class) = (unsafe { &mut *LISTS }, class(layout));
        let block = lists.free[class];
        if !block.is_null() {
            // SAFETY: `dealloc` has stored the next free block there.
            lists.free[class] = unsafe { *block.cast() };
            return block;
        }
        let start = lists.used.max(2 * PAGE).next_multiple_of(PAGE.min(1 << class));
        if start + (1 << class) > SHARED_SIZE {
            return core::ptr::null_mut();
        }
        lists.used = start + (1 << class);
        (SHARED + start) as *mut u8
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as in `alloc`. A block has room for a pointer, and its owner has given it up.
        unsafe { *block.cast() = core::mem::replace(&mut (*LISTS).free[class(layout)], block) }
    }
}
