//! Limits what the first build compiles. Crates and bytes are counted, because times depend on the machine.

use crate::run::{cargo, output_of};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

const FILE: &str = ".ci/budget.toml";

/// `trial` is the program that `cargo trial` runs.
pub(crate) fn check(root: &Path, trial: &Path) -> Result<()> {
    let tree = output_of(cargo(root, &["tree", "-p", "scenarios", "--edges", "normal,build", "--prefix", "none"]))?;
    let crates = crates(&tree);
    ensure!(
        crates.iter().all(|(name, _)| *name != "object_store"),
        "`trial` depends on object_store; use broker-node, and not broker-server"
    );

    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        eprintln!("    the size was NOT checked: {FILE} is for Linux on x86-64");
        return Ok(());
    }
    let mut sections = Command::new("size");
    sections.args(["-A", "-d"]).arg(trial);
    let code_bytes = code_bytes(&output_of(sections)?).context("`size` did not list the section .text")?;

    let budget = std::fs::read_to_string(root.join(FILE)).context(FILE)?.parse().context(FILE)?;
    within(&budget, "crates", crates.len().try_into()?)?;
    within(&budget, "code-bytes", code_bytes)
}

/// The names and versions in the output of `cargo tree`.
fn crates(tree: &str) -> BTreeSet<(&str, &str)> {
    tree.lines().map(str::split_whitespace).filter_map(|mut words| words.next().zip(words.next())).collect()
}

fn code_bytes(sections: &str) -> Option<i64> {
    sections.lines().find_map(|line| line.strip_prefix(".text "))?.split_whitespace().next()?.parse().ok()
}

fn within(budget: &toml::Table, key: &str, count: i64) -> Result<()> {
    let limit = budget.get(key).and_then(toml::Value::as_integer);
    let limit = limit.with_context(|| format!("{FILE} has no number for `{key}`"))?;
    ensure!(
        count <= limit,
        "`{key}` of trial is {count}, and {FILE} allows {limit}; see \"Build time\" in CONTRIBUTING.md"
    );
    eprintln!("    {key}: {count} of {limit}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_of_a_crate_counts_once() {
        assert_eq!(crates("syn v2.0.1\nsyn v3.0.9\nsyn v3.0.9 (*)\n\nsim v0.4.0 (sim)\n").len(), 3);
    }

    #[test]
    fn only_the_section_with_code_counts() {
        assert_eq!(code_bytes("section size addr\n.rodata 5 100\n.text    70 200\nTotal 75\n"), Some(70));
        assert_eq!(code_bytes("Total 0\n"), None);
    }

    #[test]
    fn a_count_fails_above_its_limit_and_without_one() {
        let budget = "crates = 3".parse().unwrap();
        assert!(within(&budget, "crates", 3).is_ok());
        assert!(within(&budget, "crates", 4).unwrap_err().to_string().contains("is 4"));
        assert!(within(&budget, "code-bytes", 0).is_err());
    }
}
