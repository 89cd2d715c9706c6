//! Keeps the other users of the machine away from records and credentials.

use rustix::fs::Mode;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::OnceLock;

/// The permissions of the group and of others.
const SHARED: u32 = 0o077;
/// Marks a folder that all users write into, such as `/tmp`.
const STICKY: u32 = 0o1000;

static INHERITED_UMASK: OnceLock<Mode> = OnceLock::new();

/// Makes all that this process creates private. Only the umask reaches the library that writes the store's folder.
pub(super) fn restrict_umask() {
    let inherited = rustix::process::umask(Mode::RWXG | Mode::RWXO);
    INHERITED_UMASK.get_or_init(|| inherited);
}

/// Starts a user's command with the umask of the user's shell.
pub(super) fn with_inherited_umask<T>(spawn: impl FnOnce() -> T) -> T {
    if let Some(inherited) = INHERITED_UMASK.get() {
        rustix::process::umask(*inherited);
    }
    let spawned = spawn();
    restrict_umask();
    spawned
}

/// Returns whether the path is private now.
fn make_private(path: &Path) -> bool {
    let Ok(mode) = path.metadata().map(|metadata| metadata.permissions().mode()) else { return false };
    let change = || fs::set_permissions(path, Permissions::from_mode(mode & !SHARED)).is_ok();
    mode & SHARED == 0 || mode & STICKY == 0 && change()
}

/// Protects a folder that an operator or an earlier release has created.
///
/// The root of a mounted volume often belongs to another user. The broker's own entries in it are then protected.
pub(super) fn protect(folder: &Path) {
    if make_private(folder) {
        return;
    }
    let is_of_partition = |name: &str| name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
    for entry in folder.read_dir().into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && is_of_partition(&entry.file_name().to_string_lossy()) {
            make_private(&entry.path());
        }
    }
}
