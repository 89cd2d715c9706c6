//! The examples of each release must compile unchanged.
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
    #[path = "echo.rs"]
    mod echo;
    #[path = "group_load.rs"]
    mod group_load;
    #[path = "own_workload.rs"]
    mod own_workload;
    #[path = "round_trips.rs"]
    mod round_trips;
    #[path = "project/tests/settings.rs"]
    mod settings;
    #[path = "transaction_load.rs"]
    mod transaction_load;
}

#[path = "../../../released/7e3fd76/examples"]
mod release_7e3fd76 {
    #[path = "echo.rs"]
    mod echo;
    #[path = "group_load.rs"]
    mod group_load;
    #[path = "one_guest.rs"]
    mod one_guest;
    #[path = "one_run.rs"]
    mod one_run;
    #[path = "own_workload.rs"]
    mod own_workload;
    #[path = "round_trips.rs"]
    mod round_trips;
    #[path = "project/tests/settings.rs"]
    mod settings;
    #[path = "transaction_load.rs"]
    mod transaction_load;
}
