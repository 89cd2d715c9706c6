//! What a guest learns about its machine. That is the same on all real machines.

use crate::kernel::prelude::*;
use linux_raw_sys::system::sysinfo;

pub(crate) const RELEASE: &str = "6.1.0";
pub(crate) const FREE_MEMORY: u64 = MAX_MEMORY_BYTES / 4 * 3;

impl Kernel {
    pub(crate) fn uname(&self, to: Ptr<[[u8; 65]; 6]>) -> Answer<()> {
        let texts = [b"Linux", &self.host_name[..], RELEASE.as_bytes(), b"#1", b"x86_64", b"(none)"];
        to.write(texts.map(|text| core::array::from_fn(|at| text.get(at).copied().filter(|_| at < 64).unwrap_or(0))))
    }

    pub(crate) fn sysinfo(&self, to: Ptr<sysinfo>) -> Answer<()> {
        to.cast().put(&[0; size_of::<sysinfo>()])?;
        to.update(|info| {
            info.uptime = ((clock::now() + clock::UPTIME) / SECOND) as i64;
            (info.totalram, info.freeram, info.mem_unit) = (MAX_MEMORY_BYTES, FREE_MEMORY, 1);
            info.procs = self.threads.len() as u16;
        })
    }

    pub(crate) fn random_bytes(&mut self, to: Ptr<u8>, count: u64, flags: u32) -> Answer {
        only(flags, GRND_NONBLOCK | GRND_RANDOM | GRND_INSECURE)?;
        to.put(&self.random(Purpose::Entropy).bytes(count.min(1 << 25)))
    }
}
