//! Whole runs through the library. They share one program, because each program links all crates again.

mod allowances;
mod groups;
mod phases;
mod request_faults;
mod throttles;
