//! What the command line has beyond clap's defaults: the layout of the help, and the flags in a system's file.

pub(crate) mod command_list;
pub(crate) mod file_flags;
pub(crate) mod help;
