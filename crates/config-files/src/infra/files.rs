//! Finds the files that a manifest refers to, and limits the work that references cause.

use std::cell::Cell;

use crate::manifest::Manifest;
use crate::model::{Error, Loader, Options};
use crate::{MAX_BYTES, text};

pub struct Files<'a> {
    pub manifests: &'a [Manifest],
    pub options: &'a Options,
    load: Loader<'a>,
    used_bytes: Cell<usize>,
}

impl<'a> Files<'a> {
    pub fn new(manifests: &'a [Manifest], options: &'a Options, load: Loader<'a>) -> Self {
        Self { manifests, options, load, used_bytes: Cell::new(0) }
    }

    pub fn manifest(&self, file: &str) -> Option<&'a Manifest> {
        self.manifests.iter().find(|it| &*it.file == file)
    }

    /// Returns whether the caller selected this container or cluster.
    pub fn selects(&self, file: &str, part: Option<&String>) -> bool {
        let parts = self.manifest(file).and_then(|it| it.parts.as_ref());
        parts.zip(part).is_none_or(|(parts, part)| parts.contains(part))
    }

    pub fn text(&self, file: &str) -> Result<Option<String>, Error> {
        let text = match self.manifest(file) {
            Some(manifest) => Some(manifest.text.clone()),
            None => (self.load)(file)?
                .map(|bytes| text::decode(&bytes).map_err(|it| it.in_file(file)))
                .transpose()?,
        };
        self.consume(file, text.as_ref().map_or(0, String::len))?;
        Ok(text)
    }

    /// Counts a value of this size that a reference copies.
    pub fn consume(&self, file: &str, bytes: usize) -> Result<(), Error> {
        self.used_bytes.set(self.used_bytes.get().saturating_add(bytes + 128));
        if self.used_bytes.get() <= 2 * MAX_BYTES {
            return Ok(());
        }
        let message = "the file is too large with its references expanded";
        Err(Error::new(None, message, "keep only the Kafka settings").in_file(file))
    }
}

/// Returns the directory of a file with its final slash, or an empty string.
pub fn directory(file: &str) -> &str {
    &file[..file.rfind('/').map_or(0, |at| at + 1)]
}

pub fn base_name(file: &str) -> &str {
    &file[directory(file).len()..]
}

/// Resolves a path against the directory of a file.
pub fn sibling_path(file: &str, path: &str) -> String {
    let directory = if path.starts_with('/') { "" } else { directory(file) };
    format!("{directory}{}", path.trim_start_matches("./"))
}
