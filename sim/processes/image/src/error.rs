//! Why an image cannot be used.

use std::io;
use std::path::{Path, PathBuf};

pub const MAX_IMAGE_BYTES: u64 = 16 << 30;
pub const MAX_ENTRIES: u64 = 2_000_000;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("cannot read it: {0}")]
    Read(io::Error),
    #[error(
        "it is neither an OCI layout nor an archive of `docker save`; the output of `docker \
         export` has no configuration, and cannot be used"
    )]
    Format,
    #[error("the archive is truncated; save the image again")]
    Truncated,
    #[error("it lacks {0:?}, so it is truncated or incomplete; save the image again")]
    Missing(String),
    #[error("{name:?} is invalid: {source}; save the image again")]
    Json { name: String, source: serde_json::Error },
    #[error("the digest {0:?} is not a SHA-256 digest")]
    Algorithm(String),
    #[error("{name:?} has the digest {found}, and not {expected}; save the image again")]
    Digest { name: String, expected: String, found: String },
    #[error("it has {0} images for this platform; save only one")]
    ImageCount(usize),
    #[error("it is for {found}, and this machine is {own}; build it with `--platform {own}`")]
    Platform { found: String, own: String },
    #[error("its manifest has {manifest} layers, and its configuration {configuration}")]
    LayerCount { manifest: usize, configuration: usize },
    #[error("it is above the limit of {} GiB or {MAX_ENTRIES} files", MAX_IMAGE_BYTES >> 30)]
    TooLarge,
    #[error("layer {number} has the entry {path:?}, which may lead outside that layer")]
    Outside { number: usize, path: PathBuf },
    #[error("cannot unpack layer {number}: {source}")]
    Layer { number: usize, source: io::Error },
    #[error("cannot write {}: {source}; set SEEDLOG_CACHE_DIR", path.display())]
    Cache { path: PathBuf, source: io::Error },
    #[error("there is no directory for its layers; set SEEDLOG_CACHE_DIR")]
    NoCache,
    #[error(
        "it is not the path of an archive, and neither docker nor podman is installed to export \
         it; pass the file of `docker save`, as in ./app.tar"
    )]
    NoEngine,
    #[error("{0}; build or pull it first, or pass the file of `docker save`, as in ./app.tar")]
    NotFound(String),
    #[error("`{engine} save` failed: {message}")]
    Export { engine: &'static str, message: String },
    #[error("its {file} has no entry for {name:?}; pass a number to --user")]
    UnknownUser { file: &'static str, name: String },
    #[error("the test was interrupted")]
    Interrupted,
}

impl Error {
    pub(crate) fn writing(path: &Path) -> impl Fn(io::Error) -> Error {
        |source| Error::Cache { path: path.into(), source }
    }
}
