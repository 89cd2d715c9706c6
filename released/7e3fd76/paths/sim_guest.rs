use sim_guest::{End as _, Failure as _, Host as _, Limit as _, Notice as _, Program as _, SharedFolder as _, cpu_features as _, environment as _, freeze as _, image_key as _, probe as _, run as _, thaw as _};
const _: fn() = || { use sim_guest::End as T; use T::{Exited as _, Signaled as _, Frozen as _, Failed as _}; };
const _: fn() = || { use sim_guest::Failure as T; use T::{Machine as _, CannotStart as _, EndlessLoop as _, Limit as _, Lost as _, Disk as _}; };
const _: fn() = || { use sim_guest::Limit as T; use T::{Threads as _, Processes as _, OpenFiles as _, Files as _, FileBytes as _, Output as _, Memory as _}; };
const _: fn() = || { use sim_guest::Notice as T; use T::{Read as _, Unsupported as _, Outside as _, Limit as _, ForcedSwitch as _}; };
const _: fn() = || { use sim_guest::Program as T; _ = |T { command: _, environment: _, folder: _, host: _, names: _, files: _, empty_folders: _, disk_folders: _, .. }: &T| (); };
