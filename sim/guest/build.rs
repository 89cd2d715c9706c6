//! Compiles `sim/loader` as a program, which `src/process.rs` embeds.
//!
//! That takes a second Cargo: this build unwinds and links libc, and the loader may do neither.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

/// `CODE` in the loader. lld and newer GNU linkers take the first option, older ones the second.
const PLACES: [&str; 2] = ["--image-base=0x1f0000000000", "-Ttext-segment=0x1f0000000000"];

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}

fn cargo(place: &str, is_offline: bool) -> Command {
    let mut cargo = Command::new(variable("CARGO"));
    cargo.args([
        "rustc",
        "--manifest-path=../loader/Cargo.toml",
        "--bin=loader",
        "--features=program",
        "--profile=loader",
    ]);
    cargo.args(["--quiet", "--target", &variable("TARGET")]).args(is_offline.then_some("--offline"));
    cargo.args(["--", &format!("-Clink-args=-nostdlib -static -no-pie -Wl,{place},--no-relax")]);

    // `cargo xtask dist` links with zig to get an older libc. The loader has none, and zig lacks these options.
    let linker = env::var("RUSTC_LINKER").map(|linker| if linker.contains("zigcc") { "cc".to_owned() } else { linker });
    cargo.args(linker.map(|linker| format!("-Clinker={linker}")));

    // The first Cargo has locked its own folders. Its flags, such as those for coverage, would need libc.
    cargo.envs(["CARGO_TARGET_DIR", "CARGO_BUILD_BUILD_DIR"].map(|name| (name, variable("OUT_DIR") + "/build")));
    cargo.envs(["CARGO_ENCODED_RUSTFLAGS", "RUSTC_WRAPPER", "RUSTC_WORKSPACE_WRAPPER"].map(|name| (name, "")));
    cargo
}

fn main() -> std::io::Result<()> {
    println!("cargo::rerun-if-changed=../loader");
    println!("cargo::rustc-check-cfg=cfg(has_guests)");
    if variable("CARGO_CFG_TARGET_OS") != "linux" || variable("CARGO_CFG_TARGET_ARCH") != "x86_64" {
        return Ok(());
    }

    // `cargo install` without `--locked` may have downloaded other versions than those of Cargo.lock.
    let (out, mut errors) = (PathBuf::from(variable("OUT_DIR")), Vec::new());
    for mut attempt in [true, false].into_iter().flat_map(|is_offline| PLACES.map(|place| cargo(place, is_offline))) {
        let output = attempt.output()?;
        if output.status.success() {
            println!("cargo::rustc-cfg=has_guests");
            return fs::copy(out.join("build").join(variable("TARGET")).join("loader/loader"), out.join("loader"))
                .map(drop);
        }
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        errors.extend((!errors.contains(&error)).then_some(error));
    }
    eprintln!("the loader does not compile:\n{}", errors.concat());
    std::process::exit(1)
}
