//! The files in `/dev`, `/proc` and `/sys` that never change, and what is reported about those that are missing.

use super::inotify::{MAX_EVENTS, MAX_WATCHES};
use super::tree::Tree;
use crate::kernel::identity::{FREE_MEMORY, RELEASE};
use crate::kernel::prelude::*;
use crate::kernel::sysctl::{DRAWN_PORTS, MAX_BACKLOG, MAX_PIPE_BYTES};

/// Each with its major and minor number.
const DEVICES: [(&str, Option<Device>, [u8; 2]); 8] = [
    (AGENT, Some(Device::Agent(0)), [10, 241]),
    (NOTES, Some(Device::Notes), [10, 240]),
    ("/dev/null", Some(Device::Null), [1, 3]),
    ("/dev/zero", Some(Device::Zero), [1, 5]),
    ("/dev/full", Some(Device::Full), [1, 7]),
    ("/dev/urandom", Some(Device::Random), [1, 9]),
    ("/dev/random", Some(Device::Random), [1, 8]),
    ("/dev/tty", None, [5, 0]),
];
/// What `/proc` shows for standard output.
const OUTPUT: &str = "pipe:[1]";

const LINKS: [(&str, &str); 6] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/proc/mounts", "self/mounts"),
    ("/etc/mtab", "/proc/self/mounts"),
];

const TEXTS: &[(&str, &str)] = &[
    (
        "/proc/cpuinfo",
        "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\nphysical id\t: 0\nsiblings\t: 1\ncore id\t\t: 0\ncpu cores\t: 1\n\n",
    ),
    ("/proc/diskstats", ""),
    ("/proc/filesystems", "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tdevtmpfs\n\text4\n"),
    ("/proc/swaps", "Filename\tType\tSize\tUsed\tPriority\n"),
    ("/proc/sys/fs/file-max", "1048576\n"),
    ("/proc/sys/fs/nr_open", "1048576\n"),
    ("/proc/sys/kernel/cap_last_cap", "40\n"),
    ("/proc/sys/kernel/ngroups_max", "65536\n"),
    ("/proc/sys/kernel/ostype", "Linux\n"),
    ("/proc/sys/kernel/pid_max", "4194304\n"),
    ("/proc/sys/net/ipv4/tcp_fastopen", "0\n"),
    ("/proc/sys/vm/max_map_count", "65530\n"),
    ("/proc/sys/vm/mmap_min_addr", "65536\n"),
    ("/proc/sys/vm/overcommit_memory", "0\n"),
    ("/proc/sys/vm/swappiness", "0\n"),
    ("/sys/devices/system/cpu/cpu0/online", "1\n"),
    ("/sys/devices/system/cpu/online", "0\n"),
    ("/sys/devices/system/cpu/possible", "0\n"),
    ("/sys/devices/system/cpu/present", "0\n"),
];

/// The last names of what is in `/proc` only with some options of Linux's build.
const OPTIONAL: &[&str] = &[
    "attr",
    "cgroup",
    "cgroups",
    "coredump_filter",
    "cpuset",
    "crypto",
    "if_inet6",
    "io",
    "ipv6",
    "ipv6_route",
    "loginuid",
    "ns",
    "nr_hugepages",
    "numa_maps",
    "pressure",
    "schedstat",
    "smaps",
    "smaps_rollup",
    "tcp6",
    "udp6",
    "uid_map",
    "xen",
    "vz",
    "modules",
    "vmstat",
    "zone_reclaim_mode",
];

pub(crate) fn device_at(path: &[u8]) -> Option<Device> {
    if path == OUTPUT.as_bytes() {
        Some(Device::Output)
    } else {
        DEVICES.iter().find(|(name, ..)| name.as_bytes() == path)?.1
    }
}

pub(crate) fn path_of_device(device: Device) -> &'static str {
    let device = if let Device::Agent(_) = device { Device::Agent(0) } else { device };
    DEVICES.iter().find(|(_, known, _)| *known == Some(device)).map_or(OUTPUT, |(name, ..)| name)
}

fn memory_info() -> String {
    let known = [("MemTotal", MAX_MEMORY_BYTES), ("MemFree", FREE_MEMORY), ("MemAvailable", FREE_MEMORY)];
    let unused = ["Buffers", "Cached", "SwapCached", "Active", "Inactive", "SwapTotal", "SwapFree", "Shmem", "Slab"]
        .map(|name| (name, 0));
    known.into_iter().chain(unused).map(|(name, bytes)| format!("{name}: {:>14} kB\n", bytes >> 10)).collect()
}

impl Tree {
    pub(crate) fn give_system_files(&mut self) {
        for folder in ["/dev/shm", "/proc/net", "/proc/sys/kernel/random"] {
            self.give(folder.as_bytes(), S_IFDIR, b"");
        }
        for (path, _, numbers) in DEVICES {
            self.give(path.as_bytes(), S_IFCHR, b"");
            self.status_mut(path.as_bytes()).into_iter().for_each(|status| status.device = numbers);
        }
        LINKS.iter().for_each(|(path, target)| self.give(path.as_bytes(), S_IFLNK, target.as_bytes()));
        TEXTS.iter().for_each(|(path, text)| self.give(path.as_bytes(), S_IFREG, text.as_bytes()));

        for (path, text) in [
            ("/proc/meminfo", memory_info()),
            ("/proc/version", format!("Linux version {RELEASE} (simulated) #1\n")),
            ("/proc/sys/fs/inotify/max_queued_events", format!("{MAX_EVENTS}\n")),
            ("/proc/sys/fs/inotify/max_user_watches", format!("{MAX_WATCHES}\n")),
            ("/proc/sys/fs/pipe-max-size", format!("{MAX_PIPE_BYTES}\n")),
            ("/proc/sys/kernel/osrelease", format!("{RELEASE}\n")),
            ("/proc/sys/kernel/threads-max", format!("{MAX_THREADS}\n")),
            ("/proc/sys/net/core/somaxconn", format!("{MAX_BACKLOG}\n")),
            ("/proc/sys/net/ipv4/ip_local_port_range", format!("{}\t{}\n", DRAWN_PORTS.start, DRAWN_PORTS.end - 1)),
        ] {
            self.give(path.as_bytes(), S_IFREG, text.as_bytes());
        }
    }
}

impl Kernel {
    /// Reports a name that was not found, if Linux may have it.
    pub(crate) fn note_missing(&mut self, path: &[u8]) {
        let (volume, is_number) =
            (Volume::of(path), |name: &[u8]| !name.is_empty() && name.iter().all(u8::is_ascii_digit));
        // A number is a process, a thread or a descriptor that does not exist.
        if matches!(volume, Volume::Disk | Volume::Memory) || is_number(last_name(path)) {
            return;
        }

        let names: Vec<_> =
            path.split(|byte| *byte == b'/').map(|name| if is_number(name) { b"PID" } else { name }).collect();
        let name = String::from_utf8_lossy(&names.join(&b'/')).into_owned();
        let is_usual = volume == Volume::Proc && !OPTIONAL.iter().any(|known| known.as_bytes() == last_name(path));
        let _: Answer = if is_usual || name == "/dev/ptmx" {
            self.unsupported(format_args!("open of {name}"), ENOENT)
        } else {
            self.absent(&name, ENOENT)
        };
    }
}
