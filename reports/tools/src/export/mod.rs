//! Runs in the formats of other tools.

mod perfetto;
mod shiviz;

pub use perfetto::perfetto;
pub use shiviz::shiviz;
