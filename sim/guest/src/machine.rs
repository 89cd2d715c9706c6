//! What a guest sees of its machine besides the real files: variables, names and the CPU.

use crate::Container;
use crate::api::Program;
use crate::mounts::{Mount, Storage};
use crate::paths::bytes;
use crate::protocol::{self, Setup};
use broker_types::lean::LeanMap;
use std::ffi::{OsStr, OsString};
use std::fmt::Write;

/// These differ between terminals and logins, so a run could not be repeated from another one. A name with `*` is a prefix.
const PER_TERMINAL: &[&str] = &[
    "_",
    "OLDPWD",
    "PWD",
    "SHLVL",
    "COLUMNS",
    "LINES",
    "COLORTERM",
    "LS_COLORS",
    "PS1",
    "TERM",
    "TERM_*",
    "TERMINFO",
    "TMUX*",
    "STY",
    "WINDOW*",
    "SSH_*",
    "GPG_TTY",
    "DISPLAY",
    "WAYLAND_DISPLAY",
    "XAUTHORITY",
    "XDG_SESSION_*",
    "DBUS_*",
    "SESSION_MANAGER",
    "GNOME_TERMINAL_*",
    "KONSOLE_*",
    "KITTY_*",
    "VSCODE_*",
    "WSL_INTEROP",
    "WT_SESSION",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "SYSTEMD_EXEC_PID",
];

/// Runtimes choose code by the CPU. These settings keep them at or below AVX2, and away from its random numbers. The user's own
/// settings follow them, after the separator, and so win. Without a separator, they replace them.
const PINS: &[(&str, &str, Option<&str>)] = &[
    (
        "GLIBC_TUNABLES",
        "glibc.cpu.hwcaps=-AVX512F,-AVX512CD,-AVX512BW,-AVX512DQ,-AVX512VL,-RTM,-AVX_Fast_Unaligned_Load",
        Some(":"),
    ),
    ("GODEBUG", "cpu.avx512f=off,cpu.avx512bw=off,cpu.avx512vl=off", Some(",")),
    ("JAVA_TOOL_OPTIONS", "-XX:UseAVX=2 -XX:-UsePerfData -XX:TieredStopAtLevel=1", Some(" ")),
    // RDRAND; then RDSEED and AVX-512.
    ("OPENSSL_ia32cap", "~0x4000000000000000:~0xc0270000", None),
];

/// The variables for a guest: the given ones, sorted, without those that differ between terminals, and with those that pin the
/// CPU features of common runtimes.
pub fn environment(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<(OsString, OsString)> {
    let is_per_terminal = |name: &OsStr| {
        let name = name.to_string_lossy();
        PER_TERMINAL
            .iter()
            .any(|known| known.strip_suffix('*').map_or(name == *known, |prefix| name.starts_with(prefix)))
    };
    let mut all: LeanMap<_, _> = variables.into_iter().filter(|(name, _)| !is_per_terminal(name)).collect();
    for (name, pin, separator) in PINS {
        let value = match (all.remove(OsStr::new(name)).filter(|own| !own.is_empty()), separator) {
            (None, _) => pin.into(),
            (Some(own), None) => own,
            (Some(own), Some(separator)) => [OsStr::new(pin), &own].join(OsStr::new(separator)),
        };
        all.insert(name.into(), value);
    }
    all.into_iter().collect()
}

/// The features of this CPU that runtimes choose their code by, sorted.
#[must_use]
pub fn cpu_features() -> Vec<&'static str> {
    #[cfg(target_arch = "x86_64")]
    {
        macro_rules! present {
            ($($name:tt)*) => { [$(std::arch::is_x86_feature_detected!($name).then_some($name)),*] };
        }
        let all = present!("adx" "aes" "avx" "avx2" "avx512bw" "avx512f" "avx512vl" "bmi1" "bmi2" "ermsb" "fma" "gfni" "lzcnt"
            "pclmulqdq" "popcnt" "rdrand" "rdseed" "sha" "sse4.2" "vaes" "vpclmulqdq" "xsavec");
        all.into_iter().flatten().collect()
    }
    #[cfg(not(target_arch = "x86_64"))]
    Vec::new()
}

fn describe_mount(mount: &Mount) -> Setup {
    let storage = match mount.storage {
        Storage::Disk => protocol::Storage::Disk,
        Storage::Memory => protocol::Storage::Memory,
        Storage::Shared { .. } => protocol::Storage::Shared,
    };
    let path = if mount.path.parent().is_some() { bytes(&mount.path) } else { Vec::new() };
    Setup::Mount { path, storage, is_read_only: mount.is_read_only, is_executable: mount.is_executable }
}

/// The messages that describe a program, with the files by which it finds hosts and its user.
pub(crate) fn describe(program: &Program, container: Option<&Container>) -> Vec<Setup> {
    let mut hosts = String::from("127.0.0.1 localhost\n");
    for (name, address) in std::iter::once(&program.host).chain(&program.names) {
        let _ = writeln!(hosts, "{address} {name}");
    }
    let home = program.environment.iter().find(|(name, _)| name == "HOME").map(|(_, home)| home.to_string_lossy());
    let home = home.filter(|home| !home.contains([':', '\n'])).unwrap_or("/".into());
    let system_files = [
        ("/etc/hosts", hosts),
        ("/etc/hostname", format!("{}\n", program.host.0)),
        ("/etc/resolv.conf", "nameserver 127.0.0.53\n".to_owned()),
        ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n".to_owned()),
    ];
    let users = [
        ("/etc/passwd", format!("root:x:0:0::/root:/bin/sh\nguest:x:1000:1000::{home}:/bin/sh\n")),
        ("/etc/group", "root:x:0:\nguest:x:1000:\n".to_owned()),
    ];
    let mut setup = vec![Setup::WorkingFolder { path: bytes(&program.folder) }];
    setup.extend(program.mounts.iter().map(describe_mount));
    setup.extend(program.command.iter().map(|text| Setup::Argument { text: bytes(text) }));
    let folder = program
        .environment
        .iter()
        .all(|(name, _)| name != "PWD")
        .then(|| ("PWD".into(), program.folder.clone().into()));
    for (name, value) in program.environment.iter().chain(&folder) {
        setup.push(Setup::Variable { text: [bytes(name), bytes(value)].join(&b'=') });
    }
    let file = |(path, content): (&str, String)| Setup::File { path: path.into(), content: content.into() };
    setup.extend(system_files.map(file));
    match container {
        Some(container) => setup.extend(container.describe()),
        None => setup.extend(users.map(file)),
    }
    setup.extend(program.empty_folders.iter().map(|path| Setup::EmptyFolder { path: bytes(path) }));
    setup.extend(
        program.files.iter().map(|(path, content)| Setup::File { path: bytes(path), content: content.clone() }),
    );
    setup
}
