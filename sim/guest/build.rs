//! Compiles `sim/loader`, which `src/process.rs` embeds.
//!
//! Cargo cannot: the workspace unwinds and links libc, and the loader may do neither.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

/// `CODE` in the loader. lld and newer GNU linkers take the first option, older ones the second.
const PLACES: [&str; 2] = ["--image-base=0x1f0000000000", "-Ttext-segment=0x1f0000000000"];

fn main() {
    let variable = |name: &str| env::var(name).unwrap_or_default();
    println!("cargo::rerun-if-changed=../loader/src");
    println!("cargo::rustc-check-cfg=cfg(has_guests)");
    if variable("CARGO_CFG_TARGET_OS") != "linux" || variable("CARGO_CFG_TARGET_ARCH") != "x86_64" {
        return;
    }
    let loader = PathBuf::from(variable("OUT_DIR")).join("loader");
    let mut errors = Vec::new();
    for place in PLACES {
        let mut rustc = Command::new(variable("RUSTC"));
        rustc.args(["../loader/src/main.rs", "--crate-name=loader", "--edition=2024", "--target", &variable("TARGET")]);
        rustc.args(["-Copt-level=2", "-Ccodegen-units=1", "-Cpanic=abort", "-Cstrip=debuginfo", "-o"]).arg(&loader);
        rustc.arg(format!("-Clink-args=-nostdlib -static -no-pie -Wl,{place},--no-relax"));
        rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
        match rustc.output() {
            Ok(output) if output.status.success() => return println!("cargo::rustc-cfg=has_guests"),
            Ok(output) => errors = output.stderr,
            Err(error) => errors = error.to_string().into_bytes(),
        }
    }
    // Everything else works without guests.
    let _ = fs::remove_file(loader);
    println!("cargo::warning=the loader did not compile, so programs cannot run in the simulated world:");
    String::from_utf8_lossy(&errors).lines().take(40).for_each(|line| println!("cargo::warning={line}"));
}
