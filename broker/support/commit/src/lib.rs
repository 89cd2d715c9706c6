//! The git commit that a binary is built from.
//!
//! With a build script, each commit would recompile a whole package. These macros recompile only the crate that calls them,
//! so call them in `main.rs`.

use proc_macro::TokenStream;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The first 12 digits of the commit as a `&'static str`; `unknown` without git or without a repository.
#[proc_macro]
pub fn id(_: TokenStream) -> TokenStream {
    tracked(&head())
}

/// The text for `--version`: `0.1.0 (commit 0123456789ab)`.
#[proc_macro]
pub fn version(_: TokenStream) -> TokenStream {
    tracked(&format!("{} (commit {})", env!("CARGO_PKG_VERSION"), head()))
}

fn head() -> String {
    git(&["rev-parse", "--verify", "HEAD"]).map_or_else(|| "unknown".to_owned(), |id| id.chars().take(12).collect())
}

/// An expression with the value `text`. It includes the files that change with `HEAD`, so that Cargo watches them.
fn tracked(text: &str) -> TokenStream {
    let branch = git(&["symbolic-ref", "HEAD"]);
    let names = ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref());
    let files = names.filter_map(|name| git(&["rev-parse", "--git-path", name]));
    let files = files.filter(|file| Path::new(file).is_file());
    let includes: Vec<String> = files.map(|file| format!("const _: &[u8] = include_bytes!({file:?});")).collect();
    format!("{{ {} {text:?} }}", includes.concat()).parse().expect("the block is valid Rust")
}

/// The folder of this project. Cargo does not compile these macros again in a moved or copied clone, so the caller's place comes first.
fn sources() -> Option<PathBuf> {
    let caller = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    let is_ours = |folder: &&Path| {
        ["broker/support/commit/Cargo.toml", "scenarios/Cargo.toml"].iter().all(|file| folder.join(file).is_file())
    };
    caller.ancestors().find(is_ours).or(Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3)).map(Path::to_owned)
}

fn git(arguments: &[&str]) -> Option<String> {
    // Without `--git-dir`, a copy of the sources inside another repository would get the commit of that one.
    let repository = sources()?.join(".git");
    let output = Command::new("git").arg("--git-dir").arg(repository).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
