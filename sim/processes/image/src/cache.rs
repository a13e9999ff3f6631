//! Keeps unpacked layers and images by their digests.
//!
//! Everything is built in `partial`, and gets its name when it is complete and verified. One
//! process at a time does so, and first removes what an interrupted one has left.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{self, Path, PathBuf};
use std::time::Duration;
use std::{env, thread};

use oci_spec::image::ImageConfiguration;

use crate::archive::{Archive, decompress, is_path};
use crate::digest::{Digest, Hashing};
use crate::engine::Stored;
use crate::error::{Error, MAX_IMAGE_BYTES};
use crate::image::Image;
use crate::layer::{self, Usage};
use crate::manifest::{Blob, Manifest};
use crate::progress::Progress;
use crate::tree;

const LAYERS: &str = "layers";
const ROOTS: &str = "roots";
/// The configuration of each image that an engine has exported, by its ID.
const EXPORTED: &str = "exported";
const PARTIAL: &str = "partial";
const LOCK_INTERVAL: Duration = Duration::from_millis(50);

pub struct Cache {
    directory: PathBuf,
}

/// A layer in an archive.
struct Layer<'a> {
    number: usize,
    blob: &'a Blob,
    /// The digest of its uncompressed bytes.
    digest: Digest,
}

/// Returns the directory that has all of seedlog's caches, if a variable names one.
#[must_use]
pub fn user_cache_directory() -> Option<PathBuf> {
    let path = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let general = path("XDG_CACHE_HOME").or_else(|| Some(path("HOME")?.join(".cache")));
    path("SEEDLOG_CACHE_DIR").or_else(|| Some(general?.join("seedlog")))
}

impl Cache {
    pub fn new(directory: &Path) -> Cache {
        Cache { directory: path::absolute(directory).unwrap_or_else(|_| directory.into()) }
    }

    /// Returns the cache of the user.
    ///
    /// # Errors
    /// Fails if no variable names a directory.
    pub fn of_user() -> Result<Cache, Error> {
        Ok(Cache::new(&user_cache_directory().ok_or(Error::NoCache)?.join("images")))
    }

    /// Returns the image with a name, or at a path relative to a directory.
    ///
    /// # Errors
    /// The error names the cause and the fix.
    pub fn load(
        &self,
        reference: &str,
        directory: &Path,
        progress: Progress<'_>,
    ) -> Result<Image, Error> {
        let _lock = self.lock(progress)?;
        let partial = self.directory.join(PARTIAL);
        let created = tree::remove(&partial).and_then(|()| fs::create_dir(&partial));
        created.map_err(Error::writing(&partial))?;
        let configuration = if is_path(reference, directory) {
            self.add(&directory.join(reference), progress)
        } else {
            self.export(reference, progress)
        };
        let _ = tree::remove(&partial);
        if (progress.is_interrupted)() {
            return Err(Error::Interrupted);
        }
        let configuration = configuration?;
        Ok(Image::new(self.root_of(&configuration), &configuration))
    }

    fn lock(&self, progress: Progress<'_>) -> Result<File, Error> {
        let failure = Error::writing(&self.directory);
        for name in [LAYERS, ROOTS, EXPORTED] {
            // An image may have secrets.
            let path = self.directory.join(name);
            DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(&failure)?;
        }
        let file = File::create(self.directory.join("lock")).map_err(&failure)?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::Error(error)) => return Err(failure(error)),
                Err(_) if (progress.is_interrupted)() => return Err(Error::Interrupted),
                Err(TryLockError::WouldBlock) => (progress.show)("waiting for another test"),
            }
            thread::sleep(LOCK_INTERVAL);
        }
    }

    fn partial(&self, name: &str) -> PathBuf {
        self.directory.join(PARTIAL).join(name)
    }

    fn root_of(&self, configuration: &ImageConfiguration) -> PathBuf {
        let layers = format!("{:?}", configuration.rootfs().diff_ids());
        self.directory.join(ROOTS).join(Digest::of(layers.as_bytes()).hex())
    }

    fn export(&self, name: &str, progress: Progress<'_>) -> Result<ImageConfiguration, Error> {
        let stored = Stored::find(name, &self.directory.join(PARTIAL), progress)?;
        let record = self.directory.join(EXPORTED).join(stored.id.hex());
        let known = ImageConfiguration::from_file(&record).ok();
        if let Some(configuration) = known.filter(|known| self.root_of(known).exists()) {
            return Ok(configuration);
        }
        let archive = self.partial("export.tar");
        stored.export(&archive, progress)?;
        let configuration = self.add(&archive, progress)?;
        // Without a complete record, the image is exported again.
        let _ = configuration.to_file(record);
        Ok(configuration)
    }

    fn add(&self, path: &Path, progress: Progress<'_>) -> Result<ImageConfiguration, Error> {
        let archive = Archive::open(path, &self.partial("plain.tar"), progress)?;
        let Manifest { configuration, layers } = Manifest::find(&archive)?;
        let root = self.root_of(&configuration);
        if root.exists() {
            return Ok(configuration);
        }
        let draft = self.partial("root");
        fs::create_dir(&draft).map_err(Error::writing(&draft))?;
        let mut usage = Usage::default();
        for (index, digest) in configuration.rootfs().diff_ids().iter().enumerate() {
            let digest = Digest::parse(digest)?;
            let layer = Layer { number: index + 1, blob: &layers[index], digest };
            let directory = self.directory.join(LAYERS).join(layer.digest.hex());
            let activity = format!("unpacking layer {} of {}", layer.number, layers.len());
            if !directory.exists() {
                let file = archive.read(&layer.blob.name)?;
                let size = file.limit();
                let unpacked = self.partial("layer");
                layer.unpack(progress.watch(file, size, activity), &unpacked, &mut usage)?;
                fs::rename(unpacked, &directory).map_err(Error::writing(&directory))?;
            }
            tree::apply(&directory, &draft).map_err(Error::writing(&draft))?;
        }
        fs::rename(draft, &root).map_err(Error::writing(&root))?;
        Ok(configuration)
    }
}

impl Layer<'_> {
    fn unpack(
        &self,
        stream: impl std::io::Read,
        directory: &Path,
        usage: &mut Usage,
    ) -> Result<(), Error> {
        let failure = |source| Error::Layer { number: self.number, source };
        let mut stored = Hashing::new(stream);
        let mut plain = Hashing::new(decompress(&mut stored).map_err(failure)?);
        let unpacked = layer::unpack(&mut plain, self.number, directory, usage);
        if matches!(unpacked, Err(Error::TooLarge)) {
            return unpacked;
        }
        let plain = plain.finish(if unpacked.is_ok() { MAX_IMAGE_BYTES } else { 0 });
        // A wrong digest is the cause of any other error.
        if let Some(digest) = &self.blob.digest {
            digest.verify(&self.blob.name, &stored.finish(MAX_IMAGE_BYTES).map_err(failure)?)?;
        }
        unpacked?;
        self.digest.verify(&format!("layer {}", self.number), &plain.map_err(failure)?)
    }
}
