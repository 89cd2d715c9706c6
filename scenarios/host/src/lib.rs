//! What simulated processes use of the real host: its files and variables, and container images.

pub mod images;
pub mod machine;
