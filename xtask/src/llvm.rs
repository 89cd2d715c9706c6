//! The tools of LLVM that read the counters of an instrumented build.

use crate::run::code_and_output_of;
use anyhow::{Context, Result, bail};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Finds a tool with the compiler's major version of LLVM: in `variable`, or else in the toolchain or on the PATH.
pub(crate) fn llvm_tool(root: &Path, name: &str, variable: &str) -> Result<PathBuf> {
    let ask = |program: &Path, word: &str| {
        let mut command = Command::new(program);
        command.current_dir(root).arg(word);
        code_and_output_of(command).map(|(_, text)| text)
    };
    let rustc = PathBuf::from(std::env::var_os("RUSTC").unwrap_or_else(|| OsString::from("rustc")));
    let wanted = llvm_major(&ask(&rustc, "-vV")?).context("rustc does not print its version of LLVM")?;
    let candidates: Vec<PathBuf> = match std::env::var_os(variable) {
        Some(path) => vec![std::fs::canonicalize(&path).unwrap_or_else(|_| path.into())],
        None => {
            let own = Path::new(ask(&rustc, "--print=target-libdir")?.trim()).with_file_name("bin").join(name);
            vec![own, format!("{name}-{wanted}").into(), name.into()]
        }
    };
    match candidates.iter().find(|tool| ask(tool, "--version").is_ok_and(|text| llvm_major(&text) == Some(wanted))) {
        Some(tool) => Ok(tool.clone()),
        None => bail!(
            "found no {name} of LLVM {wanted} among {candidates:?}; run `rustup component add llvm-tools`, or set {variable}"
        ),
    }
}

fn llvm_major(text: &str) -> Option<u32> {
    text.split_once("LLVM version")?.1.trim_start_matches([':', ' ']).split('.').next()?.parse().ok()
}
