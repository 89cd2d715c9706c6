//! Cleans up after this process, however it ends. No handler runs after SIGKILL, so a shell waits for the end of a pipe from us.

use std::ffi::OsStr;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Acts only if this process ends before the guard is dropped. Without a shell, it does nothing.
pub struct Guard(Option<Child>);

impl Guard {
    /// Kills a process group that is about to start. The shell comes first, so that [`Self::watch`] takes only one write.
    pub fn of_group() -> Self {
        Self::new(r#"read -r id && [ -n "$id" ] && ! read -r _ && kill -s KILL -- "-$id""#, "sh".as_ref())
    }

    pub fn watch(&self, group: u32) {
        if let Some(mut pipe) = self.0.as_ref().and_then(|shell| shell.stdin.as_ref()) {
            let _ = pipe.write_all(format!("{group}\n").as_bytes());
        }
    }

    /// Removes a temporary file or folder. A child that is being killed can still add a file to it, hence the second try.
    pub fn of_path(path: &Path) -> Self {
        Self::new(r#"read -r _ && exit; rm -rf -- "$0"; sleep 1; rm -rf -- "$0""#, path.as_ref())
    }

    fn new(script: &str, argument: &OsStr) -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", script]).arg(argument).env("PATH", "/usr/bin:/bin");
        // In a group of its own, it outlasts Ctrl+C.
        shell.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Guard(shell.spawn().ok())
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(shell) = &mut self.0
            && let Some(mut pipe) = shell.stdin.take()
        {
            let _ = pipe.write_all(b"\n");
            let _ = shell.wait();
        }
    }
}
