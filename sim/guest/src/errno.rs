//! Linux's numbers for the errors of the simulated world.

use std::io::{Error, ErrorKind};

const EPERM: u8 = 1;
const EIO: u8 = 5;
const EXDEV: u8 = 18;
pub(crate) const ENOSPC: u8 = 28;
const EPIPE: u8 = 32;
const ENETUNREACH: u8 = 101;
const ECONNRESET: u8 = 104;
const ETIMEDOUT: u8 = 110;
const ECONNREFUSED: u8 = 111;
const EHOSTUNREACH: u8 = 113;

pub(crate) fn of_disk(error: &Error) -> u8 {
    match error.kind() {
        ErrorKind::StorageFull => ENOSPC,
        ErrorKind::CrossesDevices => EXDEV,
        ErrorKind::Unsupported => EPERM,
        _ => EIO,
    }
}

pub(crate) fn of_real_file(error: &Error) -> u8 {
    error.raw_os_error().and_then(|errno| u8::try_from(errno).ok()).filter(|errno| *errno > 0).unwrap_or(EIO)
}

pub(crate) fn of_network(error: &Error) -> u8 {
    match error.kind() {
        ErrorKind::BrokenPipe => EPIPE,
        ErrorKind::NetworkUnreachable => ENETUNREACH,
        ErrorKind::TimedOut => ETIMEDOUT,
        ErrorKind::ConnectionRefused => ECONNREFUSED,
        ErrorKind::NotFound | ErrorKind::HostUnreachable => EHOSTUNREACH,
        _ => ECONNRESET,
    }
}
