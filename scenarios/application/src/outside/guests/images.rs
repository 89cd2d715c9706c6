//! Gives the containers of an application their images.

use crate::outside::container::Container;
use crate::outside::member::Member;
use scenarios_images::{Bind, Library, Root};
use scenarios_machine::Machine;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// Joins two paths, and removes each `..` together with the name before it.
pub(crate) fn beside(folder: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in folder.join(path).components() {
        if part == Component::ParentDir { _ = plain.pop() } else { plain.push(part) }
    }
    plain
}

impl Member {
    /// The name and the id of its image.
    pub fn image(&self) -> Option<(&str, String)> {
        let container = self.container.as_ref()?;
        Some((&container.images[0], container.resolved.as_ref()?.image.id()))
    }

    /// The files of its container, if it has one. `shared` are files of this machine that each guest finds.
    pub(crate) fn root(&self, machine: &Machine, shared: &[&str]) -> Result<Option<Arc<Root>>, String> {
        let Some(container @ Container { resolved: Some(resolved), .. }) = &self.container else { return Ok(None) };
        let image = resolved.image.load().map_err(|error| format!("its image is no longer in the cache: {error}"))?;
        let base = self.folder.as_deref().unwrap_or(Path::new("/"));
        let absolute = |bind: &Bind| Bind { source: beside(base, &bind.source), target: bind.target.clone() };
        let shared = shared.iter().map(|path| Bind { source: path.into(), target: path.into() });
        Ok(Some(Arc::new(Root {
            image,
            binds: container.binds.iter().map(absolute).chain(shared).collect(),
            folders: container.volumes.iter().cloned().chain(container.folder.iter().map(Into::into)).collect(),
            machine: Arc::new(machine.clone()),
        })))
    }
}

/// Finds the image of each container, in the archives at `paths` or else in the user's engine.
///
/// # Errors
/// The path or the service, with the cause and the remedy.
pub fn resolve_images(members: &mut [Member], paths: &[String]) -> Result<(), String> {
    if members.iter().all(|member| member.container.is_none()) {
        return if paths.is_empty() {
            Ok(())
        } else {
            Err("--images has no use, because no service has an `image`".into())
        };
    }
    let cache = scenarios_program::cache::folder("images")?;
    let library = Library::open(paths, cache).map_err(|why| format!("--images {why}"))?;
    for member in members {
        let Some(mut container) = member.container.take() else { continue };
        let resolved =
            container.find(&library).and_then(|image| container.resolve(&image, &member.name, &member.environment));
        let service = member.service.as_ref().unwrap_or(&member.name);
        let (command, variables) = resolved.map_err(|why| format!("service `{service}`: {why}"))?;
        let mut texts = command.iter().chain(variables.keys()).chain(variables.values());
        if texts.any(|text| text.contains('\0')) {
            return Err(format!("service `{service}`: its command or a variable has a zero byte"));
        }
        (member.command, member.environment) = (command, variables.into_iter().collect());
        member.container = Some(container);
    }
    Ok(())
}
