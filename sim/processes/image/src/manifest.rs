//! Finds the configuration and the layers of the image for this machine.

use std::io::Read as _;
use std::path::Path;

use oci_spec::image::{Arch, Descriptor, ImageConfiguration, ImageIndex, ImageManifest, Os};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::archive::Archive;
use crate::digest::Digest;
use crate::error::Error;

const DOCKER_MANIFEST: &str = "manifest.json";
const OCI_INDEX: &str = "index.json";
const INDEX_TYPES: [&str; 2] = [
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
];
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;
const MAX_DESCRIPTORS: usize = 1_000;

/// A file of an image.
#[derive(Clone, PartialEq, Eq)]
pub struct Blob {
    pub name: String,
    /// Older archives have none for a layer.
    pub digest: Option<Digest>,
}

impl Blob {
    fn described_by(descriptor: &Descriptor) -> Result<Blob, Error> {
        let digest = Digest::parse(descriptor.digest().as_ref())?;
        Ok(Blob { name: format!("blobs/sha256/{}", digest.hex()), digest: Some(digest) })
    }

    fn named(name: &str) -> Blob {
        let is_by_digest = name.starts_with("blobs/") || name.ends_with(".json");
        let stem = Path::new(name).file_stem().and_then(|stem| stem.to_str());
        Blob { name: name.into(), digest: stem.and_then(Digest::from_hex).filter(|_| is_by_digest) }
    }

    fn parse<T: DeserializeOwned>(&self, archive: &Archive) -> Result<T, Error> {
        let mut bytes = Vec::new();
        let mut file = archive.read(&self.name)?.take(MAX_DOCUMENT_BYTES);
        file.read_to_end(&mut bytes).map_err(Error::Read)?;
        if let Some(digest) = &self.digest {
            digest.verify(&self.name, &Digest::of(&bytes))?;
        }
        serde_json::from_slice(&bytes)
            .map_err(|source| Error::Json { name: self.name.clone(), source })
    }
}

/// An entry of the `manifest.json` of `docker save`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    layers: Option<Vec<String>>,
}

pub struct Manifest {
    pub configuration: ImageConfiguration,
    pub layers: Vec<Blob>,
}

fn platform(os: &Os, architecture: &Arch) -> String {
    format!("{os}/{architecture}").escape_debug().to_string()
}

fn own_platform() -> String {
    platform(&Os::Linux, &Arch::default())
}

fn saved_by_docker(archive: &Archive) -> Result<Vec<Manifest>, Error> {
    let saved: Vec<Saved> = Blob::named(DOCKER_MANIFEST).parse(archive)?;
    let manifests = saved.into_iter().take(MAX_DESCRIPTORS).map(|Saved { config, layers }| {
        let layers = layers.iter().flatten().map(|name| Blob::named(name)).collect();
        Ok(Manifest { configuration: Blob::named(&config).parse(archive)?, layers })
    });
    manifests.collect()
}

/// Adds the platforms that it passes over to `others`. Their files need not be present.
fn in_layout(archive: &Archive, others: &mut Vec<String>) -> Result<Vec<Manifest>, Error> {
    let mut waiting = Blob::named(OCI_INDEX).parse::<ImageIndex>(archive)?.manifests().clone();
    let mut seen = Vec::new();
    let mut manifests = Vec::new();
    while let Some(descriptor) = waiting.pop()
        && seen.len() < MAX_DESCRIPTORS
    {
        let blob = Blob::described_by(&descriptor)?;
        let given = descriptor.platform().as_ref();
        let given = given.map(|given| platform(given.os(), given.architecture()));
        if let Some(other) = given.filter(|given| *given != own_platform()) {
            others.push(other);
            continue;
        } else if seen.contains(&blob) {
            continue;
        } else if INDEX_TYPES.contains(&descriptor.media_type().as_ref()) {
            waiting.extend_from_slice(blob.parse::<ImageIndex>(archive)?.manifests());
        } else {
            let manifest: ImageManifest = blob.parse(archive)?;
            manifests.push(Manifest {
                configuration: Blob::described_by(manifest.config())?.parse(archive)?,
                layers: manifest
                    .layers()
                    .iter()
                    .map(Blob::described_by)
                    .collect::<Result<_, _>>()?,
            });
        }
        seen.push(blob);
    }
    Ok(manifests)
}

impl Manifest {
    pub fn find(archive: &Archive) -> Result<Manifest, Error> {
        let mut others = Vec::new();
        let mut manifests = if archive.has(DOCKER_MANIFEST) {
            saved_by_docker(archive)?
        } else if archive.has(OCI_INDEX) {
            in_layout(archive, &mut others)?
        } else {
            return Err(Error::Format);
        };
        let is_other = |manifest: &mut Manifest| manifest.platform() != own_platform();
        others.extend(manifests.extract_if(.., is_other).map(|manifest| manifest.platform()));
        // An attestation has this platform.
        others.retain(|platform| platform != "unknown/unknown");
        if manifests.is_empty() && !others.is_empty() {
            return Err(Error::Platform { found: others.join(" and "), own: own_platform() });
        }
        let [manifest] = <[Manifest; 1]>::try_from(manifests)
            .map_err(|manifests| Error::ImageCount(manifests.len()))?;
        let configuration = manifest.configuration.rootfs().diff_ids().len();
        if configuration != manifest.layers.len() {
            return Err(Error::LayerCount { manifest: manifest.layers.len(), configuration });
        }
        Ok(manifest)
    }

    fn platform(&self) -> String {
        platform(self.configuration.os(), self.configuration.architecture())
    }
}
