//! What a guest learns about its machine and its user. It is the same on all real machines.

use crate::kernel::prelude::*;
use linux_raw_sys::system::sysinfo;

pub(crate) const RELEASE: &str = "6.1.0";
pub(crate) const FREE_MEMORY: u64 = MAX_MEMORY_BYTES / 4 * 3;

/// Allows only changes of user or group that change nothing.
pub(crate) fn keep_user(ids: &[u32]) -> Answer<()> {
    require(ids.iter().all(|id| [u32::MAX, USER].contains(id)), EPERM)
}

pub(crate) fn report_users(places: [Ptr<u32>; 3]) -> Answer<()> {
    places.into_iter().try_for_each(|to| to.write(USER))
}

pub(crate) fn report_groups(room: i32, to: Ptr<u32>) -> Answer {
    match room {
        ..0 => Err(EINVAL),
        0 => Ok(1),
        1.. => to.write(USER).map(|()| 1),
    }
}

/// `capget` and `capset`. The user has no capabilities.
pub(crate) fn capabilities(version: Ptr<u32>, sets: Ptr<u8>, changes: bool) -> Answer<()> {
    let size = size_of::<__user_cap_data_struct>()
        * match version.read()? {
            _LINUX_CAPABILITY_VERSION_1 => 1,
            _LINUX_CAPABILITY_VERSION_2 | _LINUX_CAPABILITY_VERSION_3 => 2,
            _ => return version.write(_LINUX_CAPABILITY_VERSION_3).and(require(sets.is_null() && !changes, EINVAL)),
        };
    match changes {
        true => require(sets.bytes(size as u64)? == vec![0; size], EPERM),
        false if sets.is_null() => Ok(()),
        false => sets.put(&vec![0; size]).map(drop),
    }
}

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
