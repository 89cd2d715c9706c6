//! Programs as guests. The tests compile those in `programs` with `cc`.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod guests {
    mod bad_input;
    mod containers;
    mod faults;
    mod harness;
    mod images;
    mod like_linux;
    mod mounts;
    mod repeating;
    mod shared_starts;
    mod starts;
    mod survivors;
}
