//! What a campaign knows about its runs.

pub(crate) mod done;
pub mod fix_test;
pub(crate) mod record;
pub(crate) mod reduction;
mod requirements;
pub(crate) mod summary;
mod variant_file;
