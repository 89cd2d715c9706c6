//! Shows the results of the analysis: in a terminal, as JSON and as pages.

pub mod glossary;
pub mod html;
pub(crate) mod json;
pub mod lessons;
pub mod live;
pub(crate) mod origin;
pub mod playground;
pub mod terminal;
