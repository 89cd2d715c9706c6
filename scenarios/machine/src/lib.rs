//! What guests see of the real machine. A run records it, and a replay shows it again: from the files of another checkout, or from
//! a bundle. docs/REPLAY.md is the manual.

pub mod bundle;
mod cpu;
mod dependencies;
mod local;
mod machine;
pub mod origin;
mod places;
mod python;
mod record;
mod restored;
pub mod secrets;
mod text;
pub mod variables;

pub use cpu::Cpu;
pub use dependencies::{Dependencies, Dependency};
pub use machine::{Inspectors, Machine};
pub use places::Places;
pub use record::WITHHELD;
pub use record::{Files, MACHINE, Place, Record, Variable};
pub use restored::{Differences, Restored};
pub use text::Text;
