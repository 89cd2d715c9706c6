//! The files that a job's script sees: its mounts, a few programs of this machine, and a stand-in for all others.

use super::PROGRAM_FOLDERS;
use scenarios_host::images::{Access, Content, Image, Root};
use sim_guest::{FileStatus, LocalFiles, RealFiles};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const STAND_IN: &str = "/etc/stand-in";
/// The programs that every image has, and that have no effect outside the container.
const UTILITIES: &str = "awk basename bash cat chmod cp cut date dirname echo env expr false grep head ls mkdir mktemp \
    mv printf readlink rm sed seq sleep sort tail tee test timeout touch tr true uniq wc xargs";
/// The loader and the libraries of those programs.
const LIBRARIES: [&str; 5] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64", "/etc/ld.so.cache"];

pub(super) struct JobFiles(Root);

impl JobFiles {
    /// `mounts` are those of the job, and replace other files at the same paths.
    pub(super) fn new(mounts: Vec<(PathBuf, Content)>, working_folder: PathBuf) -> Self {
        let access = |mode| Access { mode, owner: (0, 0) };
        let mut all = mounts;
        all.push((STAND_IN.into(), Content::Text(include_str!("stand_in.sh").to_owned(), access(0o755))));
        all.push(("/tmp".into(), Content::Empty(access(0o1777))));
        all.extend(PROGRAM_FOLDERS.map(|folder| (folder.into(), Content::Empty(access(0o755)))));
        all.extend(LIBRARIES.map(|path| (path.into(), Content::Bind(path.into()))));

        // In the images of Kafka, `sh` accepts most of what Bash does.
        for (name, real) in UTILITIES.split_whitespace().map(|name| (name, name)).chain([("sh", "bash")]) {
            let folders = ["/usr/bin", "/bin"].map(Path::new);
            let Some(program) = folders.iter().find_map(|folder| folder.join(real).canonicalize().ok()) else {
                continue;
            };
            all.extend(PROGRAM_FOLDERS.map(|folder| (Path::new(folder).join(name), Content::Bind(program.clone()))));
        }
        JobFiles(Root { image: Arc::new(Image::empty()), mounts: all, working_folder, machine: Arc::new(LocalFiles) })
    }

    fn shown<'a>(&self, path: &'a Path) -> &'a Path {
        let is_program = PROGRAM_FOLDERS.iter().any(|folder| path.parent() == Some(folder.as_ref()));
        if is_program && self.0.status(path).is_err() { STAND_IN.as_ref() } else { path }
    }
}

impl RealFiles for JobFiles {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        self.0.status(self.shown(path))
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        self.0.names(path)
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        self.0.content(self.shown(path))
    }
}
