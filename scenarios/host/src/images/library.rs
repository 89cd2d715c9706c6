//! Finds images by name, in the user's archives or else in the user's engine, and brings them into the cache.

use super::MAX_LAYERS;
use super::archive::{Archive, invalid};
use super::cache::Cache;
use super::config::Description;
use super::digest::Digest;
use super::engine::Engine;
use super::image::{Image, Stored};
use super::layer::Layers;
use super::manifest::{self, Manifest};
use super::reference::{normalized, tagged};
use serde::de::IgnoredAny;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The archives in a folder that is not an OCI layout.
const ENDINGS: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

pub struct Library {
    cache: Cache,
    /// Without any, images come from an engine.
    archives: Vec<(Archive, Vec<Manifest>)>,
}

fn archives_at(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() || path.join("index.json").exists() {
        return Ok(vec![path.to_owned()]);
    }
    let all = path.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
    let is_archive = |path: &PathBuf| ENDINGS.iter().any(|ending| path.to_string_lossy().ends_with(ending));
    let archives: Vec<_> = all.into_iter().filter(is_archive).collect();
    if archives.is_empty() { Err(invalid("the folder has neither index.json nor a tar archive")) } else { Ok(archives) }
}

impl Library {
    /// Each path is an archive, an OCI layout, or a folder of archives.
    ///
    /// # Errors
    /// The path that cannot be read, and why.
    pub fn open(paths: &[impl AsRef<Path>], cache: PathBuf) -> Result<Self, String> {
        let mut library = Library { cache: Cache(cache), archives: Vec::new() };
        let named = |path: &Path, error: io::Error| format!("{}: {error}", path.display());
        for path in paths.iter().map(AsRef::as_ref) {
            for path in archives_at(path).map_err(|error| named(path, error))? {
                library.archives.push(library.read(&path).map_err(|error| named(&path, error))?);
            }
        }
        Ok(library)
    }

    fn read(&self, path: &Path) -> io::Result<(Archive, Vec<Manifest>)> {
        let archive = Archive::open(path, &self.cache.0)?;
        manifest::list(&archive).map(|manifests| (archive, manifests))
    }

    /// `name` must pass [`super::is_reference`].
    ///
    /// # Errors
    /// Why the image cannot run, and the remedy. The text does not repeat its name.
    pub fn find(&self, name: &str) -> Result<Arc<Image>, String> {
        if self.archives.is_empty() {
            return self.ask_engine(name);
        }
        let all =
            || self.archives.iter().flat_map(|(archive, all)| all.iter().map(move |manifest| (archive, manifest)));
        // Most archives lack the digests by which a registry knows their images.
        let tagged = tagged(name);
        for wanted in name.split_once('@').map(|(_, digest)| digest.to_owned()).into_iter().chain([normalized(&tagged)])
        {
            let found: Vec<_> = all().filter(|(_, manifest)| manifest.names.contains(&wanted)).collect();
            if !found.is_empty() {
                return self.import_any(&found);
            }
        }

        let names = all().flat_map(|(_, manifest)| &manifest.names).filter(|name| !name.starts_with("sha256:"));
        let names: Vec<&str> = BTreeSet::from_iter(names.map(String::as_str)).into_iter().collect();
        let has =
            if names.is_empty() { "no named image".to_owned() } else { format!("only {:.400}", names.join(", ")) };
        let tagging = if name.contains('@') { format!("docker tag {name} {tagged} && ") } else { String::new() };
        Err(format!("--images has {has}; add an archive from `{tagging}docker save -o FILE {tagged}`"))
    }

    fn ask_engine(&self, name: &str) -> Result<Arc<Image>, String> {
        let missing = |why| format!("{why}. Pull or build the image, or pass its archive with --images");
        let (engine, id) = Engine::with_image(name).map_err(missing)?;
        let known = std::fs::read_to_string(self.cache.alias(id)).ok().and_then(|text| Digest::parse(&text));
        if let Some(image) = self.cached(known.unwrap_or(id)) {
            return Ok(image);
        }

        let folder = tempfile::tempdir_in(&self.cache.0).map_err(|error| error.to_string())?;
        let path = folder.path().join("image.tar");
        engine.save(id, &path)?;
        let (archive, manifests) = self.read(&path).map_err(|error| format!("the saved archive: {error}"))?;
        // The id is the digest of the configuration, or with containerd's store that of a manifest or of an index.
        let has_id = |manifest: &&Manifest| {
            manifest.names.contains(&format!("sha256:{id}"))
                || archive.json::<IgnoredAny>(&manifest.config).is_ok_and(|(_, digest)| digest == id)
        };
        let found = Vec::from_iter(manifests.iter().filter(has_id).map(|manifest| (&archive, manifest)));
        if found.is_empty() {
            return Err(format!("the engine has saved an archive without the image sha256:{id}"));
        }
        let image = self.import_any(&found)?;
        let alias = self.cache.write(&self.cache.alias(id), image.stored.id().as_bytes());
        alias.map(|()| image).map_err(|error| error.to_string())
    }

    fn stored(&self, digest: Digest) -> Stored {
        Stored { cache: self.cache.0.clone(), digest }
    }

    fn cached(&self, digest: Digest) -> Option<Arc<Image>> {
        self.stored(digest).load().ok().filter(|image| image.is_complete())
    }

    /// Takes the only image for Linux on x86-64. It can be among the candidates several times.
    fn import_any(&self, candidates: &[(&Archive, &Manifest)]) -> Result<Arc<Image>, String> {
        let mut why = "its archive lacks its configuration".to_owned();
        let mut found: Option<Arc<Image>> = None;
        for (archive, manifest) in candidates {
            match archive.json::<Description>(&manifest.config) {
                Ok((Description { os, architecture, .. }, _)) if os != "linux" || architecture != "amd64" => {
                    // Such an entry holds the attestations of a build.
                    if os != "unknown" {
                        why = format!(
                            "it is for {os:.20}/{architecture:.20}; pull or build it with --platform linux/amd64"
                        );
                    }
                }
                Ok((_, digest)) if let Some(first) = &found => {
                    if first.stored.digest != digest {
                        return Err("--images has two different images with that name; pass only the right one".into());
                    }
                }
                Ok((description, digest)) => {
                    let import = || self.import(archive, manifest, description, digest);
                    found = Some(self.cached(digest).map_or_else(import, Ok).map_err(|error| error.to_string())?);
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        found.ok_or(why)
    }

    fn import(&self, archive: &Archive, manifest: &Manifest, of: Description, id: Digest) -> io::Result<Arc<Image>> {
        let digests = of.rootfs.diff_ids.unwrap_or_default();
        let mut layers = Layers::new(&self.cache);
        if digests.len() != manifest.layers.len() {
            return Err(invalid("its manifest and its configuration list different numbers of layers"));
        } else if digests.len() > MAX_LAYERS {
            return Err(invalid(format!("it has more than {MAX_LAYERS} layers")));
        }
        for (number, (name, expected)) in (1..).zip(manifest.layers.iter().zip(digests)) {
            let digest = archive.file(name).and_then(|file| layers.apply(file));
            if Some(digest.map_err(|error| invalid(format!("layer {number}: {error:.400}")))?)
                != Digest::parse(&expected)
            {
                return Err(invalid(format!("layer {number} does not match its digest; save the image again")));
            }
        }

        let index = postcard::to_vec(&(of.config.unwrap_or_default(), layers.tree)).map_err(io::Error::other)?;
        self.cache.write(&self.cache.index(id), &index)?;
        self.stored(id).load()
    }
}
