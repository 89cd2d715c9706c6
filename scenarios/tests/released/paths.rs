//! Each public path of a release must still exist, and each B-tree in its signatures. released/public_paths.py has written
//! these files. A release has only the lines that the earlier ones lack.
#![allow(
    unused_imports,
    deprecated,
    irrefutable_let_patterns,
    clippy::all,
    reason = "these files are only compiled, and never edited"
)]

/// Stands for an argument of any type.
fn any<T>() -> T {
    unreachable!("these files never run")
}

macro_rules! paths {
    ($release:literal: $($name:ident)*) => {$(
        mod $name {
            use crate::paths::any;
            use std::collections::{BTreeMap, BTreeSet};

            include!(concat!("../../../released/", $release, "/paths/", stringify!($name), ".rs"));
        }
    )*};
}

mod release_7e3fd76 {
    paths!("7e3fd76": broker_client broker_core broker_env broker_security broker_server broker_types broker_wire);
    paths!("7e3fd76": checker checker_histories commit reports scenarios sim sim_guest);
}

mod release_e153dd3 {
    paths!("e153dd3": broker_client broker_core broker_env broker_security broker_server broker_types);
    paths!("e153dd3": checker checker_histories reports scenarios sim sim_guest sim_loader);
}

mod release_8a84836 {
    paths!("8a84836": broker_client broker_types checker checker_histories reports scenarios sim);
}
