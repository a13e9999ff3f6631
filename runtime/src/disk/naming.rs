//! The names of log directories, and the file that identifies the log in each.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use seedlog::ids::{PartitionId, Uuid};
use seedlog::machine::LogName;

use super::checkpoints::LogKey;
use crate::descriptors::retrying;
use crate::entropy::random_bytes;
use crate::error::StorageError;

const METADATA: &str = "__cluster_metadata-0";

/// Kafka's file for the topic ID of a partition. seedlog adds the topic's name and the log's key.
pub const PARTITION: &str = "partition.metadata";

/// The suffix of a directory that is waiting to be deleted.
pub const DELETE_SUFFIX: &str = "-delete";

/// The longest file name on common file systems, and how much of it a shortened name keeps.
const MAX_NAME_BYTES: usize = 255;
const PREFIX_BYTES: usize = 100;

/// Returns the start of a name, which consists of ASCII characters.
fn prefix(name: &str) -> &str {
    &name[..name.floor_char_boundary(PREFIX_BYTES)]
}

/// Returns Kafka's name for the directory of a log, or a name with the topic ID if that is too long
/// or reserved. No topic name contains `~`.
pub fn directory_name(name: &LogName) -> String {
    let LogName::Partition { topic, id } = name else { return METADATA.to_owned() };
    let plain = format!("{topic}-{}", id.partition);
    if plain.len() <= MAX_NAME_BYTES && plain != METADATA {
        return plain;
    }
    format!("{}~{}-{}", prefix(topic), id.topic, id.partition)
}

/// Returns a unique name for a log directory that is to be deleted.
pub fn deleted_name(name: &LogName) -> String {
    let unique = u128::from_be_bytes(random_bytes());
    format!("{}.{unique:032x}{DELETE_SUFFIX}", prefix(&directory_name(name)))
}

/// Identifies a new log in its directory, and returns its key.
pub fn write_identity(dir: &Path, name: &LogName) -> io::Result<LogKey> {
    let LogName::Partition { topic, id } = name else { return Ok(0) };
    let id = BASE64.encode(id.topic.to_bytes());
    let key = LogKey::from_be_bytes(random_bytes());
    let text = format!("version: 0\ntopic_id: {id}\ntopic: {topic}\nlog_key: {key:032x}\n");
    retrying(|| std::fs::write(dir.join(PARTITION), &text))?;
    Ok(key)
}

/// Identifies the log in the directory `path`, whose name is `dir`.
pub fn read_identity(path: &Path, dir: &str) -> Result<(LogName, LogKey), StorageError> {
    if dir == METADATA {
        return Ok((LogName::Metadata, 0));
    }
    let file = path.join(PARTITION);
    let text = retrying(|| std::fs::read_to_string(&file));
    let text = text.or_else(|error| {
        if error.kind() == io::ErrorKind::NotFound { Ok(String::new()) } else { Err(error) }
    });
    let text =
        text.map_err(|error| StorageError::Io { path: file.to_path_buf(), source: error })?;
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let id = field("topic_id: ").and_then(|id| BASE64.decode(id).ok()?.try_into().ok());
    let named = dir.rsplit_once('-').and_then(|(name, number)| Some((name, number.parse().ok()?)));
    let (Some(id), Some((name, partition))) = (id, named) else {
        return Err(StorageError::NotAPartition { path: path.to_path_buf() });
    };
    let topic = field("topic: ").filter(|_| name.contains('~')).unwrap_or(name).into();
    // A directory of format 1 has no key.
    let key = field("log_key: ").and_then(|key| LogKey::from_str_radix(key, 16).ok());
    let key =
        key.unwrap_or(LogKey::from_be_bytes(id) ^ LogKey::from(i32::cast_unsigned(partition)));
    let id = PartitionId { topic: Uuid::from_bytes(id), partition };
    Ok((LogName::Partition { topic, id }, key))
}

/// Returns whether a log directory has no data, because a crash or a full disk interrupted its
/// creation. Such a directory is reused.
pub fn is_unfinished(dir: &Path) -> bool {
    let files = retrying(|| std::fs::read_dir(dir));
    files.is_ok_and(|mut files| {
        files.all(|file| file.is_ok_and(|file| file.file_name() == PARTITION))
    })
}
