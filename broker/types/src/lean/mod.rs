//! Ordered maps and sets that compile to little code.
//!
//! Generic code is compiled again for each type that uses it, and we have hundreds of types of maps.

mod iter;
mod map;
mod set;

pub use iter::Iter;
pub use map::{Entry, LeanMap};
pub use set::LeanSet;
