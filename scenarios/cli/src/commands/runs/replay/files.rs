//! `replay --files`: copies what a host has written to a real folder.

use sim::{HostId, World};
use sim_guest::FileStatus;
use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Component, Path};

/// Fails if the name exists, also as a link. Only the user can read it, because it gets the application's data.
pub(super) fn new_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// The same for a folder.
pub(super) fn new_folder(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    DirBuilder::new().mode(0o700).create(path)
}

/// Returns the number of files. A link becomes a text with its target, so that nothing in `root` leads out of it.
pub(super) fn copy(world: &World, host: HostId, root: &Path) -> io::Result<u64> {
    let (mut count, folders) = (0, |path: &Path| DirBuilder::new().mode(0o700).recursive(true).create(path));
    for sim_guest::WrittenFile { path, kind, content: bytes, .. } in
        sim_guest::written_files(scenarios_system::processes::environment::read_disk(world, host))
    {
        let mut to = root.join(world.name(host));
        to.extend(path.components().filter(|part| matches!(part, Component::Normal(_))));
        if kind == FileStatus::LINK {
            to.add_extension("symlink");
        }

        let copied = match kind {
            FileStatus::FOLDER => folders(&to),
            FileStatus::FILE | FileStatus::LINK => {
                count += 1;
                folders(to.parent().unwrap_or(root)).and_then(|()| new_file(&to)?.write_all(&bytes))
            }
            // Pipes and sockets have no content.
            _ => Ok(()),
        };
        copied.map_err(|error| io::Error::other(format!("{}: {error}", to.display())))?;
    }
    Ok(count)
}
