//! The final state of an application, as the rows of its destinations.

mod destination;
mod files;
mod final_state;
mod http;
mod identifiers;
mod row;
mod value;

pub use destination::{Destination, Kind};
pub use files::WrittenFile;
pub use final_state::FinalState;
pub use http::Response;
pub use identifiers::Identifiers;
pub use row::Row;
pub(crate) use row::{Field, shown};
pub(crate) use value::{Form, day, is_common, is_random_id, rounded};
