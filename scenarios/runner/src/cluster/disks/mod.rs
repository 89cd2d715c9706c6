//! Changes to the disks of stopped nodes.

pub(crate) mod edited_files;
mod wipes;
