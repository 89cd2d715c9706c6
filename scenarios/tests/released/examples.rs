//! The examples of each release must compile unchanged. One that several releases have is listed under the first.
#![allow(dead_code, deprecated, reason = "these programs are only compiled, and never edited")]

#[path = "../../../released/154ba51/examples"]
mod release_154ba51 {
    #[path = "echo.rs"]
    mod echo;
    #[path = "group_load.rs"]
    mod group_load;
    #[path = "own_workload.rs"]
    mod own_workload;
    #[path = "round_trips.rs"]
    mod round_trips;
    #[path = "transaction_load.rs"]
    mod transaction_load;
}

#[path = "../../../released/55cbfc5/examples"]
mod release_55cbfc5 {
    #[path = "project/tests/settings.rs"]
    mod settings;
}

#[path = "../../../released/7e3fd76/examples"]
mod release_7e3fd76 {
    #[path = "one_guest.rs"]
    mod one_guest;
    #[path = "one_run.rs"]
    mod one_run;
}

#[path = "../../../released/e153dd3/examples"]
mod release_e153dd3 {
    // Each one_run.rs sets the global allocator, and a program has only one. So `command_line` compiles that of this release.
    #[path = "one_guest.rs"]
    mod one_guest;
}

#[path = "../../../released/8a84836/examples"]
mod release_8a84836 {
    #[path = "own_workload.rs"]
    mod own_workload;
}
