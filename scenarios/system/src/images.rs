//! Gives the containers of a deployment their images.

use crate::error::{ServiceError, SystemError};
use crate::services::container::Container;
use crate::services::member::Member;
use crate::services::mount::Kind;
use broker_types::lean::LeanMap;
use scenarios_host::images::{Content, Library, Root};
use scenarios_host::machine::Machine;
use std::path::Path;
use std::sync::Arc;

impl Member {
    /// The name and the id of its image.
    pub fn image(&self) -> Option<(&str, String)> {
        let container = self.container.as_ref()?;
        Some((&container.images[0], container.resolved.as_ref()?.image.id()))
    }

    /// The files of its container, if it has one. `shared` are files of this machine that each guest finds.
    pub fn root(&self, machine: &Machine, shared: &[&str]) -> Result<Option<Arc<Root>>, ServiceError> {
        let Some(container @ Container { resolved: Some(resolved), .. }) = &self.container else { return Ok(None) };
        let image = resolved.image.load().map_err(ServiceError::ImageEvicted)?;
        let base = self.folder.as_deref().unwrap_or(Path::new("/"));
        let own = container.mounts.iter().map(|mount| (mount.target.clone(), mount.content(base)));
        let shared = shared.iter().map(|path| (path.into(), Content::Bind(path.into())));
        Ok(Some(Arc::new(Root {
            image,
            mounts: own.chain(shared).collect(),
            working_folder: container.folder.clone().unwrap_or_default().into(),
            machine: Arc::new(machine.clone()),
        })))
    }
}

/// Finds the image of each container, in the archives at `paths` or else in the user's engine.
///
/// # Errors
/// The path or the service, with the cause and the remedy.
pub fn resolve_images(members: &mut [Member], paths: &[String]) -> Result<(), SystemError> {
    if members.iter().all(|member| member.container.is_none()) {
        return if paths.is_empty() { Ok(()) } else { Err(SystemError::UnusedImages) };
    }
    let cache = scenarios_program::cache::folder("images").map_err(SystemError::ImageCache)?;
    let library = Library::open(paths, cache).map_err(SystemError::ImageArchive)?;
    // The user should learn of all missing images at once.
    let mut failures: Vec<(String, ServiceError)> = Vec::new();
    for member in members.iter_mut() {
        let service = member.service.clone().unwrap_or_default();
        if failures.iter().all(|(known, _)| *known != service) {
            failures.extend(resolve(member, &library).err().map(|why| (service, why)));
        }
    }
    let mut failures = failures.into_iter();
    let Some((service, cause)) = failures.next() else { return fill_volumes(members) };
    Err(SystemError::Image { service, cause, others: failures.map(|(service, _)| service).collect() })
}

/// An engine fills a volume from the image of the first container that has files at its mount point. All containers
/// with that volume see those files.
fn fill_volumes(members: &mut [Member]) -> Result<(), SystemError> {
    let order =
        crate::system_file::starting_order(members).map_err(|cycle| SystemError::Order { key: "after", cycle })?;
    let mut contents = LeanMap::new();
    for container in order.iter().filter_map(|index| members[*index].container.as_ref()) {
        let Some(resolved) = &container.resolved else { continue };
        let image = resolved.image.load().map_err(|error| SystemError::ImageCache(error.to_string()))?;
        for mount in &container.mounts {
            let Kind::Volume { name: Some(name), content: Content::Image } = &mount.kind else { continue };
            // An empty folder still gives the volume its owner.
            let is_filled = contents.get(name).is_some_and(|(_, has_files)| *has_files);
            if !is_filled && image.mode_of(&mount.target).is_some() {
                let content = Content::OtherImage(resolved.image.clone(), mount.target.clone());
                contents.insert(name.clone(), (content, image.has_files_in(&mount.target)));
            }
        }
    }

    for mount in members.iter_mut().flat_map(|member| &mut member.container).flat_map(|container| &mut container.mounts)
    {
        if let Kind::Volume { name: Some(name), content } = &mut mount.kind
            && let Some((filled, _)) = contents.get(name)
        {
            *content = filled.clone();
        }
    }
    Ok(())
}

fn resolve(member: &mut Member, library: &Library) -> Result<(), ServiceError> {
    let Some(container) = &mut member.container else { return Ok(()) };
    let (command, variables) = container.resolve(&*container.find(library)?, &member.name, &member.environment)?;
    if command.iter().chain(variables.keys()).chain(variables.values()).any(|text| text.contains('\0')) {
        return Err(ServiceError::ZeroByte);
    }
    (member.command, member.environment) = (command, variables.into_iter().collect());
    Ok(())
}
