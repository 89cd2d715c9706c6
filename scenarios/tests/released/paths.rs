//! Each public path of the last release must still exist. released/public_paths.py has written these files.
#![allow(unused_imports, deprecated, clippy::all, reason = "these files are only compiled, and never edited")]

macro_rules! paths {
    ($($name:ident)*) => {$(
        mod $name {
            include!(concat!("../../../released/7e3fd76/paths/", stringify!($name), ".rs"));
        }
    )*};
}

paths!(broker_client broker_core broker_env broker_security broker_server broker_types broker_wire);
paths!(checker checker_histories commit reports scenarios sim sim_guest);
