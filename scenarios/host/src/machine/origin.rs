//! Where a file comes from. One that is neither installed nor tracked by git can be private, whatever it looks like.

use regex_lite::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

const ROOTS: &str = "/bin /sbin /lib /lib32 /lib64 /nix/store /usr/bin /usr/sbin /usr/lib /usr/lib32 /usr/lib64 /usr/libexec \
    /usr/include /usr/share /usr/local/bin /usr/local/sbin /usr/local/lib /usr/local/libexec /usr/local/include /usr/local/share";
const OF_PACKAGES: [&str; 7] = [
    "/node_modules/",
    "/gems/",
    "/.m2/repository/",
    "/.gradle/caches/",
    "/pkg/mod/",
    "/kafka-trial/kafka/",
    "/share/kafka-trial/",
];
/// One of these is in the root of a virtualenv, of a conda environment, or of Java, Python, Node or Go.
const OF_RUNTIMES: [&str; 6] = ["pyvenv.cfg", "conda-meta", "lib/jvm.cfg", "bin/pydoc3", "include/node", "pkg/tool"];
/// A project can be in the root of its virtualenv, so only these parts of it count.
const PARTS_OF_RUNTIMES: [&str; 8] = ["bin", "lib", "lib64", "share", "conf", "pkg", "pyvenv.cfg", "release"];

static OF_SYSTEM: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(concat!(
        r"^/etc/((java-[^/]*|python3[^/]*|ssl/certs|crypto-policies|fonts)/.*|ld\.so\.cache|(nsswitch|host|gai|resolv)\.conf|",
        r"ssl/openssl\.cnf|passwd|group|hosts|services|protocols|localtime|timezone|locale\.alias|mime\.types|os-release)$"
    ))
    .expect("the pattern is valid")
});

/// Whether it belongs to the system, to a runtime or to a library.
pub fn is_installed(path: &Path) -> bool {
    let name = path.to_string_lossy();
    let is_of_runtime = |part: &Path| {
        PARTS_OF_RUNTIMES.iter().any(|name| part.ends_with(name))
            && OF_RUNTIMES.iter().any(|mark| part.with_file_name(mark).exists())
    };
    ROOTS.split(' ').any(|root| path.starts_with(root))
        || super::python_caches::is_installed(path)
        || OF_PACKAGES.iter().any(|part| name.contains(part))
        || OF_SYSTEM.is_match(&name)
        || path.ancestors().any(is_of_runtime)
}

static OF_PROGRAMS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(concat!(
        r"\.(pyc?|[cm]?[jt]s|rb|pl|pm|php|lua|exs?|beam|(ba|z)?sh|java|class|jar|war|groovy|dll|wasm)$|",
        r"\.(deps|runtimeconfig)\.json$|",
        r"/(package\.json|Gemfile(\.lock)?|META-INF/(MANIFEST\.MF|services/[^/]*))$"
    ))
    .expect("the pattern is valid")
});

/// Whether a file is code, or a manifest that a runtime needs to load code. Some file systems mark every file as
/// executable, so its permissions do not count.
pub fn is_program(path: &Path, bytes: &[u8]) -> bool {
    bytes.starts_with(b"\x7fELF") || bytes.starts_with(b"#!") || OF_PROGRAMS.is_match(&path.to_string_lossy())
}

/// The names that git tracks in each folder.
#[derive(Default)]
pub struct Tracked(BTreeMap<PathBuf, BTreeSet<Vec<u8>>>);

impl Tracked {
    /// False without git, and outside a repository.
    pub fn contains(&mut self, path: &Path) -> bool {
        let Some((folder, name)) = path.parent().zip(path.file_name()) else { return false };
        let names = self.0.entry(folder.to_owned()).or_insert_with(|| {
            // A repository's own settings could start a monitor.
            let mut git = Command::new("git");
            git.args(["-c", "core.fsmonitor=false", "ls-files", "-z", "--", ":(glob)*"]).current_dir(folder);
            let listed = git.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
            listed.split(|byte| *byte == 0).map(<[u8]>::to_vec).collect()
        });
        names.contains(name.as_encoded_bytes())
    }
}
