//! Keeps the results that many applications and profiles of a repository share.

use std::collections::BTreeMap;

use crate::detect::{self, Detected};
use crate::infra;
use crate::manifest::{Deployed, Manifest};
use crate::model::{ConfigMaps, Error, Input, Loader, MAX_BYTES, Options};

/// Parsed files by name. It is valid as long as no file changes.
#[derive(Default)]
pub struct Cache {
    parsed: BTreeMap<String, Detected>,
    /// The size of the files in `parsed`.
    bytes: usize,
    deployed: BTreeMap<Selection, Deployed>,
}

/// Everything that the content of some manifests depends on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Selection {
    files: Vec<String>,
    parts: Vec<Option<Vec<String>>>,
    profiles: Vec<String>,
    variables: BTreeMap<String, String>,
}

impl Cache {
    pub(crate) fn parse(&mut self, name: &str, bytes: &[u8]) -> Result<Detected, Error> {
        if let Some(known) = self.parsed.get(name) {
            return Ok(known.clone());
        }
        let detected = detect::file(name, bytes)?;
        self.bytes += bytes.len();
        if self.bytes > MAX_BYTES {
            self.parsed.clear();
            self.bytes = bytes.len();
        }
        self.parsed.insert(name.to_owned(), detected.clone());
        Ok(detected)
    }

    pub(crate) fn deployed(
        &mut self,
        manifests: &[Manifest],
        options: &Options,
        load: Loader<'_>,
    ) -> Result<Deployed, Error> {
        let has_profiles = manifests.iter().any(infra::has_profiles);
        let selection = Selection {
            files: manifests.iter().map(|manifest| manifest.file.to_string()).collect(),
            parts: manifests.iter().map(|manifest| manifest.parts.clone()).collect(),
            profiles: if has_profiles { options.profiles.clone() } else { Vec::new() },
            variables: options.variables.clone(),
        };
        if let Some(known) = self.deployed.get(&selection) {
            return Ok(known.clone());
        }
        let deployed = infra::read(manifests, options, load)?;
        self.deployed.insert(selection, deployed.clone());
        Ok(deployed)
    }

    /// Returns the names of the ConfigMaps and Secrets that a file defines and lacks.
    pub fn config_maps(&mut self, input: &Input) -> ConfigMaps {
        match self.parse(&input.name, &input.bytes) {
            Ok(Detected::Manifest(manifest)) => infra::config_maps(&manifest),
            Ok(Detected::Described(_) | Detected::Source(_)) | Err(_) => ConfigMaps::default(),
        }
    }
}
