//! What a guest learns about its machine and its user. It is the same on all real machines.

use super::Kernel;
use super::state::STACK_SIZE;
use crate::abi::{Answer, EINVAL, EPERM, SECOND, USER, int};
use crate::protocol::{MAX_MEMORY_BYTES, MAX_OPEN_FILES};
use crate::real::{clock, memory};

impl Kernel {
    /// Allows only changes of user or group that change nothing.
    pub(super) fn keep_user(ids: &[u64]) -> Answer {
        if ids.iter().all(|id| [-1, USER as i32].contains(&int(*id))) { Ok(0) } else { Err(EPERM) }
    }

    pub(super) fn uname(&self, to: u64) -> Answer {
        let mut fields = [[0; 65]; 6];
        for (field, text) in
            fields.iter_mut().zip([b"Linux", &self.host_name[..], b"6.1.0", b"#1", b"x86_64", b"(none)"])
        {
            let length = text.len().min(64);
            field[..length].copy_from_slice(&text[..length]);
        }
        memory::write(to, fields.as_flattened()).map(|()| 0)
    }

    pub(super) fn sysinfo(to: u64) -> Answer {
        let (uptime, free) = ((clock::now() + clock::UPTIME) / SECOND, MAX_MEMORY_BYTES / 4 * 3);
        memory::put_words(to, [uptime, 0, 0, 0, MAX_MEMORY_BYTES, free, 0, 0, 0, 0, 1, 0, 0, 1]).map(|()| 0)
    }

    pub(super) fn report_limit(resource: u64, to: u64) -> Answer {
        const STACK: i32 = 3;
        const CORE: i32 = 4;
        const OPEN_FILES: i32 = 7;
        let limit = match int(resource) {
            STACK => STACK_SIZE,
            CORE => 0,
            OPEN_FILES => MAX_OPEN_FILES as u64,
            0..16 => u64::MAX,
            _ => return Err(EINVAL),
        };
        memory::put_optional_words(to, [limit, limit]).map(|()| 0)
    }
}
