//! What guests see of the real machine. A run records it, and a replay shows it again: from the files of another checkout, or from
//! a bundle. docs/REPLAY.md is the manual.

pub mod bundle;
mod cpu;
mod dependencies;
mod local;
pub mod origin;
mod os_text;
mod path_mapping;
mod python_caches;
mod record;
mod recorder;
mod restored;
mod result_folders;
pub mod secrets;
mod slow_hash;
mod stored;
pub mod variables;

pub use cpu::Cpu;
pub use dependencies::{Change, Dependencies, Dependency};
pub(crate) use local::in_memory;
pub use os_text::Text;
pub use path_mapping::Places;
pub use record::WITHHELD;
pub use record::{Files, MACHINE, Place, Record};
pub use recorder::{Inspectors, Machine};
pub use restored::{Differences, Restored};
pub use result_folders::is_shard;
pub use slow_hash::publishable_hash;
