//! Typed addresses in the guest's memory.

use super::layouts::{Packed, Plain, bytes_of};
use super::memory;
use crate::abi::*;
use alloc::vec::Vec;
use core::marker::PhantomData;
use core::mem::MaybeUninit;

pub(crate) struct Ptr<T>(pub(crate) u64, PhantomData<T>);

impl<T> Clone for Ptr<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Ptr<T> {}

impl<T> Ptr<T> {
    pub(crate) const NULL: Self = Ptr::new(0);

    pub(crate) const fn new(address: u64) -> Self {
        Ptr(address, PhantomData)
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn cast<U>(self) -> Ptr<U> {
        Ptr::new(self.0)
    }

    /// An element of the array that begins here.
    pub(crate) fn at(self, index: u64) -> Self {
        Ptr::new(self.0.wrapping_add(index * size_of::<T>() as u64))
    }
}

impl<T: Plain> Ptr<T> {
    fn load(self, value: &mut MaybeUninit<T>) -> Answer<()> {
        // SAFETY: the callers have zeroed the value.
        memory::read_into(self.0, unsafe { core::slice::from_raw_parts_mut(value.as_mut_ptr().cast(), size_of::<T>()) })
    }

    pub(crate) fn read(self) -> Answer<T> {
        let mut value = MaybeUninit::zeroed();
        self.load(&mut value)?;
        // SAFETY: any bytes are valid.
        Ok(unsafe { value.assume_init() })
    }

    /// `None` for a null pointer.
    pub(crate) fn optional(self) -> Answer<Option<T>> {
        if self.is_null() { Ok(None) } else { self.read().map(Some) }
    }

    /// Changes single fields, and leaves the padding as the guest had it.
    pub(crate) fn update(self, change: impl FnOnce(&mut T)) -> Answer<()> {
        let mut value = MaybeUninit::zeroed();
        self.load(&mut value)?;
        // SAFETY: any bytes are valid, and all are set, because the value has not moved.
        unsafe {
            change(value.assume_init_mut());
            memory::write(self.0, core::slice::from_raw_parts(value.as_ptr().cast(), size_of::<T>()))
        }
    }
}

impl<T: Packed> Ptr<T> {
    pub(crate) fn write(self, value: T) -> Answer<()> {
        memory::write(self.0, bytes_of(&value))
    }

    /// Does nothing for a null pointer.
    pub(crate) fn write_optional(self, value: T) -> Answer<()> {
        if self.is_null() { Ok(()) } else { self.write(value) }
    }
}

impl Ptr<u8> {
    pub(crate) fn path(self) -> Answer<Vec<u8>> {
        memory::text(self.0, PATH_MAX as usize)
    }

    /// The caller bounds `length`.
    pub(crate) fn bytes(self, length: u64) -> Answer<Vec<u8>> {
        memory::read(self.0, length)
    }

    /// Returns the number of bytes.
    pub(crate) fn put(self, data: &[u8]) -> Answer {
        memory::write(self.0, data).map(|()| data.len() as u64)
    }
}
