//! Errors in data directories and recordings.

use std::io;
use std::path::PathBuf;

use seedlog::ids::NodeId;

/// Why a data directory or a recording cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{}: {source}", .path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(
        "{} was created with --controllers {found}; use the same value, or another --data \
         directory",
        .path.display()
    )]
    ControllerCountChanged { path: PathBuf, found: String },
    #[error(
        "{}: the brokers have records, but only {stored} of {controllers} controller directories \
         (controller-1, ..) exist, so starting would delete the records; restore those \
         directories, or use another --data directory",
        .path.display()
    )]
    ControllersMissing { path: PathBuf, stored: usize, controllers: u16 },
    #[error(
        "{} contains the data of {stored} brokers; start it with --brokers {stored} or more, or \
         use another --data directory",
        .path.display()
    )]
    TooFewBrokers { path: PathBuf, stored: usize },
    #[error(
        "the data directory belongs to node {owner} (meta.properties), but this is node {node}; \
         correct --data or --id"
    )]
    OtherOwner { owner: NodeId, node: NodeId },
    #[error(
        "meta.properties in the data directory is corrupt, so the owner of its records is \
         unknown; restore the file from a backup"
    )]
    CorruptMetaProperties,
    #[error(
        "{}: in use by another process; stop that process, or use another path",
        .path.display()
    )]
    Locked { path: PathBuf },
    #[error(
        "{}: has format {found:?}, but this version supports up to {supported}; use the newer \
         seedlog that wrote it",
        .path.display()
    )]
    NewerFormat { path: PathBuf, found: String, supported: &'static str },
    #[error(
        "{}: {damage}, and no other controller has a copy. Starting would delete the topics that \
         the lost part describes. Restore this directory from a backup and delete {}, or only \
         delete that file to accept the loss",
        .path.display(),
        .marker.display()
    )]
    MetadataLost { path: PathBuf, damage: String, marker: PathBuf },
    #[error(
        "{}: not a partition directory, or its partition.metadata is damaged; move it out of the \
         data directory, and the broker copies the partition from another replica",
        .path.display()
    )]
    NotAPartition { path: PathBuf },
    #[error(
        "controller {node} has a different data directory than before, so it has no metadata for \
         this broker's records; restart it with its original directory. If that is lost and the \
         records may be deleted, remove {}",
        .path.display()
    )]
    ControllerReplaced { node: NodeId, path: PathBuf },
    #[error("cannot write to {}: {source}; pass a writable path to --record", .path.display())]
    UnwritableRecording { path: PathBuf, source: io::Error },
    #[error("{} exists and is not a recording; pass another path to --record", .path.display())]
    NotARecording { path: PathBuf },
}
