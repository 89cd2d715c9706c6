use sim_guest::{Delays as _, DiskContent as _, End as _, Failure as _, FileStatus as _, Host as _, Inspector as _, Limit as _, LocalFiles as _, NOTES as _, Notice as _, Program as _, RealFiles as _, SharedFolder as _, Visit as _, cpu_features as _, environment as _, freeze as _, image_key as _, join_disks as _, memory_file as _, path_of_open as _, probe as _, run as _, thaw as _, written_files as _};
const _: fn() = || { use sim_guest::Delays as T; _ = |T { timers: _, stalls: _, slows_busy_threads: _, .. }: &T| (); };
const _: fn() = || { use sim_guest::FileStatus as T; _ = |T { mode: _, size: _, modified: _, target: _, .. }: &T| (); _ = T::FILE; _ = T::FOLDER; _ = T::LINK; _ = T::KIND; _ = T::kind; };
const _: fn() = || { use sim_guest::Limit as T; use T::{Threads as _, Processes as _, OpenFiles as _, Files as _, FileBytes as _, Output as _, Memory as _, Forks as _, FileSize as _, KernelMemory as _, Disk as _}; };
const _: fn() = || { use sim_guest::Notice as T; use T::{Read as _, Unsupported as _, Outside as _, Limit as _, ForcedSwitch as _, Absent as _, Listens as _, Busy as _}; };
const _: fn() = || { use sim_guest::Visit as T; use T::{Signal as _, Shell as _}; };
