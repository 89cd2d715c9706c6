//! `cargo xtask playground`: the playground as static files, with the cluster as WebAssembly.

#![allow(clippy::disallowed_methods, reason = "this program does not run in a simulated world")]

mod patches;

use crate::run::{cargo, command, stage, succeed, target_dir};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};

const TARGET: &str = "wasm32-unknown-unknown";
/// From conda-forge. ring, zstd and lz4 need clang, and libdeflate packs better than gzip.
const TOOLS: [&str; 4] = ["clang=22", "llvm-tools=22", "binaryen=121", "libdeflate=1"];
/// The stack is that of a world's thread, and the memory is 2 GiB.
const FLAGS: &str = "--cfg madsim --cfg getrandom_backend=\"unsupported\" -Ctarget-feature=+simd128 \
    -Clink-arg=-zstack-size=16777216 -Clink-arg=--max-memory=2147483648";
/// What the compiler uses beyond the first version of WebAssembly.
const FEATURES: [&str; 7] =
    ["simd", "bulk-memory", "sign-ext", "mutable-globals", "nontrapping-float-to-int", "reference-types", "multivalue"];
/// What a student has to download, and the most that it may be.
const DOWNLOAD: [&str; 5] = ["index.html", "playground.css", "playground.js", "worker.js", "cluster.bin"];
const MAX_BYTES: u64 = 5_500_000;

#[derive(clap::Args, Debug)]
pub(crate) struct PlaygroundArgs {
    /// The folder for the files. It begins at index.html, and needs a web server.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// The URL of the published lessons, to which the tour leads.
    #[arg(long, value_name = "URL")]
    lessons: Option<String>,
}

pub(crate) fn playground(root: &Path, args: &PlaygroundArgs) -> Result<()> {
    let work = target_dir(root).join("playground");
    let out = std::path::absolute(&args.out)?;
    let tools = install_tools()?;
    write_workspace(root, &work)?;
    stage("WebAssembly", || compile(root, &work, &tools))?;
    let module = shrink(&work, &tools)?;

    let mut pages = cargo(root, &["trial", "playground-files"]);
    pages.arg(&out).args(args.lessons.iter().flat_map(|url| ["--lessons", url]));
    succeed(pages)?;

    // The page unpacks it, because not each server compresses. With the ending .gz, some would let the browser do that first.
    let mut gzip = command(tools.join("libdeflate-gzip"));
    gzip.args(["-12", "-c"]).arg(module);
    gzip.stdout(fs::File::create(out.join("cluster.bin"))?);
    succeed(gzip)?;

    let sizes = DOWNLOAD.iter().map(|name| Ok(fs::metadata(out.join(name))?.len()));
    let bytes = sizes.sum::<Result<u64>>()?;
    println!("{} · the download has {bytes} bytes", out.join("index.html").display());
    ensure!(bytes <= MAX_BYTES, "that is more than its budget of {MAX_BYTES} bytes");
    Ok(())
}

/// Returns the folder of their programs.
fn install_tools() -> Result<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from);
    let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let home = variable("CI_TOOLS_HOME").or(cache.map(|cache| cache.join("kafka-trial-tools")));
    let home = home.context("HOME is not set")?.join("wasm");

    if !fs::read_to_string(home.join("wanted")).is_ok_and(|wanted| wanted == TOOLS.join(" ")) {
        let mut install = command("micromamba");
        install.args(["create", "-q", "-y", "-c", "conda-forge", "-p"]).arg(&home).args(TOOLS);
        succeed(install).context("this build installs its C compiler with micromamba")?;
        fs::write(home.join("wanted"), TOOLS.join(" "))?;
    }
    Ok(home.join("bin"))
}

fn write_workspace(root: &Path, work: &Path) -> Result<()> {
    let own = root.join("scenarios/playground");
    let at =
        |path: &Path| toml::Value::from(toml::Table::from_iter([("path".into(), (*path.to_string_lossy()).into())]));
    let patched = patches::apply(root, &work.join("patched"))?;
    let patched: toml::Table = patched.iter().map(|(name, folder)| (name.clone(), at(folder))).collect();

    let mut manifest: toml::Table = fs::read_to_string(own.join("browser/manifest.toml"))?.parse()?;
    manifest["dependencies"].as_table_mut().context("no dependencies")?.insert("scenarios-playground".into(), at(&own));
    manifest.insert("patch".into(), toml::Table::from_iter([("crates-io".into(), patched.into())]).into());

    fs::write(work.join("Cargo.toml"), manifest.to_string())?;
    fs::copy(own.join("browser/exports.rs"), work.join("exports.rs"))?;
    // The same versions as in the native program.
    fs::copy(root.join("Cargo.lock"), work.join("Cargo.lock"))?;
    Ok(())
}

fn compile(root: &Path, work: &Path, tools: &Path) -> Result<()> {
    let mut add_target = command("rustup");
    add_target.current_dir(root).args(["target", "add", TARGET]);
    succeed(add_target)?;

    let mut build = cargo(root, &[]);
    build.current_dir(work).args(["build", "--release", "--target", TARGET, "--target-dir", "target"]);
    for (variable, program) in [("TARGET_CC", "clang"), ("TARGET_AR", "llvm-ar")] {
        build.env(variable, tools.join(program));
    }
    build.env("RUSTFLAGS", FLAGS).env("CARGO_INCREMENTAL", "0");
    succeed(build)
}

/// Merges the functions that several crates have compiled, and removes the padding of the linker, whose own
/// `--compress-relocations` can write an invalid module. Returns the new module.
fn shrink(work: &Path, tools: &Path) -> Result<PathBuf> {
    let module = work.join("cluster.wasm");
    let mut optimizer = command(tools.join("wasm-opt"));
    optimizer.arg(work.join("target").join(TARGET).join("release/cluster.wasm")).arg("-o").arg(&module);
    optimizer.args(FEATURES.map(|feature| format!("--enable-{feature}")));
    optimizer.args(["--duplicate-function-elimination", "--remove-unused-module-elements"]);
    succeed(optimizer)?;
    Ok(module)
}
