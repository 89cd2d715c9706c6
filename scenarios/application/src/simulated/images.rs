//! Gives the containers of an application their images.

use crate::services::container::Container;
use crate::services::member::Member;
use reports::text::list;
use scenarios_host::images::{Bind, Library, Root};
use scenarios_host::machine::Machine;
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
            volumes: container.volumes.clone(),
            working_folder: container.folder.clone().unwrap_or_default().into(),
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
    // The user should learn of all missing images at once.
    let mut failures: Vec<(String, String)> = Vec::new();
    for member in members {
        let service = member.service.clone().unwrap_or_default();
        if failures.iter().all(|(known, _)| *known != service) {
            failures.extend(resolve(member, &library).err().map(|why| (service, why)));
        }
    }
    let Some(((service, why), others)) = failures.split_first() else { return Ok(()) };
    let others: Vec<String> = others.iter().map(|(service, _)| service.clone()).collect();
    let more = (!others.is_empty()).then(|| format!(". These services cannot start either: {}", list(&others)));
    Err(format!("service `{service}`: {why}{}", more.unwrap_or_default()))
}

fn resolve(member: &mut Member, library: &Library) -> Result<(), String> {
    let Some(container) = &mut member.container else { return Ok(()) };
    let (command, variables) = container.resolve(&*container.find(library)?, &member.name, &member.environment)?;
    if command.iter().chain(variables.keys()).chain(variables.values()).any(|text| text.contains('\0')) {
        return Err("its command or a variable has a zero byte".to_owned());
    }
    (member.command, member.environment) = (command, variables.into_iter().collect());
    Ok(())
}
