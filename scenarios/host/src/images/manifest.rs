//! Lists the images of an archive, from Docker's `manifest.json` or from the `index.json` of an OCI layout.

use super::archive::{Archive, blob, invalid};
use super::digest::Digest;
use super::reference::normalized;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

const MAX_MANIFESTS: usize = 10_000;
/// The annotations that name an image. The first one is containerd's.
const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];

/// The names and the files of an image in an archive, for a single platform.
pub(crate) struct Manifest {
    /// Normalized names, and the digests of the manifest and of the indexes above it.
    pub(crate) names: Vec<String>,
    /// The files in the archive.
    pub(crate) config: String,
    pub(crate) layers: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OfDocker {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An index has `manifests`, and a manifest has the other fields.
#[derive(Deserialize)]
struct OfOci {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    annotations: Option<BTreeMap<String, String>>,
}

impl Descriptor {
    fn file(&self) -> io::Result<String> {
        Digest::parse(&self.digest).map(blob).ok_or_else(|| invalid("it has a digest that is not SHA-256"))
    }
}

pub(crate) fn list(archive: &Archive) -> io::Result<Vec<Manifest>> {
    let of_docker = |image: OfDocker| Manifest {
        names: image.repo_tags.iter().flatten().map(|name| normalized(name)).collect(),
        config: image.config,
        layers: image.layers.unwrap_or_default(),
    };
    let [of_docker, of_oci] = [
        archive.json::<Vec<_>>("manifest.json").map(|(all, _)| all.into_iter().map(of_docker).collect()),
        of_layout(archive),
    ]
    .map(|found| match found {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    });
    match (of_docker?, of_oci?) {
        (None, None) => Err(invalid("it has neither manifest.json nor index.json; use `docker save`, not `export`")),
        (of_docker, of_oci) => Ok(of_docker.into_iter().chain(of_oci).flatten().collect()),
    }
}

fn of_layout(archive: &Archive) -> io::Result<Vec<Manifest>> {
    let mut found = Vec::new();
    let mut count = 0;
    let mut open = vec![(archive.json::<OfOci>("index.json")?.0, Vec::new())];
    while let Some((OfOci { manifests, config, layers }, names)) = open.pop() {
        for child in manifests.iter().flatten().rev() {
            count += 1;
            // The names grow with each level, so they also bound the depth.
            if count > MAX_MANIFESTS || names.len() > 16 {
                return Err(invalid(format!("it has more than {MAX_MANIFESTS} manifests, or its indexes form a loop")));
            }
            let own = NAMES.iter().find_map(|key| child.annotations.as_ref()?.get(*key)).map(|name| normalized(name));
            match archive.json(&child.file()?) {
                Ok((node, digest)) => {
                    open.push((node, names.iter().cloned().chain(own).chain([format!("sha256:{digest}")]).collect()));
                }
                // An engine saves only the platforms that it has pulled.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        if let Some(config) = config {
            let layers = layers.iter().flatten().map(Descriptor::file).collect::<io::Result<_>>()?;
            found.push(Manifest { names, config: config.file()?, layers });
        }
    }
    Ok(found)
}
