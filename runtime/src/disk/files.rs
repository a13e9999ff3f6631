//! File storage with the layout of a Kafka log directory: one directory per partition, and some
//! small files.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use nix::sys::statvfs::statvfs;
use seedlog::ids::{LogId, Offset};
use seedlog::log::{decode_offset, encode_offset};
use seedlog::machine::{Effect, FileKey, Input, LogName, Survived, SurvivedLog};
use seedlog::message::LogRange;
use seedlog::message::overview::LogDirectory;

use super::RELEASE_TIMEOUT;
use super::change::Change;
use super::checkpoints::{Checkpoints, Kind, LogKey};
use super::log::{Damage, FoundLog, LogFiles};
use super::naming::{self, DELETE_SUFFIX, PARTITION};
use super::sync::{create_dir, read_if_exists, save};
use super::worker::{Job, Worker};
use crate::descriptors::retrying;
use crate::error::StorageError;
use crate::log::warn;
use crate::mailbox::{Mailbox, NodeMessage};

/// The version of the layout, stored in the file `format`. Format 1 has the checkpoints of each log
/// in its directory, and is migrated at startup.
const FORMAT: &str = "2";

/// The file that keeps the only controller from starting with an incomplete metadata log.
const INCOMPLETE_METADATA: &str = "metadata-log-incomplete";

/// The interval between attempts to take a lock.
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// The files that do not belong to a log.
const NODE_FILES: [(FileKey, &str); 5] = [
    (FileKey::MetaProperties, "meta.properties"),
    (FileKey::QuorumState, "quorum-state"),
    (FileKey::Snapshot, "metadata-snapshot"),
    (FileKey::HighWatermarks, "replication-offset-checkpoint"),
    (FileKey::CleanShutdown, ".kafka_cleanshutdown"),
];

/// The other files that a node writes in its directory, apart from `format`.
#[cfg(feature = "cli")]
const OTHER_FILES: [&str; 5] =
    [".lock", "checkpoints", "controllers", "directory-id", INCOMPLETE_METADATA];

/// A data directory, locked by this process.
pub struct Files {
    root: PathBuf,
    /// Held as long as this process uses the directory.
    _lock: File,
    has_old_format: bool,
    /// Whether this is the directory of a controller that no other can restore.
    pub is_only_voter: bool,
    /// The log whose last read has failed, so that a client's retries are not all logged.
    unreadable: Cell<Option<LogId>>,
    logs: BTreeMap<LogId, LogFiles>,
    /// The disk worker and the mailbox of the current incarnation.
    running: Option<(Sender<Job>, Mailbox)>,
}

/// Returns a function that prefixes an I/O error with the path.
fn at(path: &Path) -> impl FnOnce(io::Error) -> StorageError + '_ {
    move |error| StorageError::Io { path: path.to_path_buf(), source: error }
}

/// Locks a file exclusively, waiting briefly for another process to release it. Errors name `path`.
pub fn hold(lock: &File, path: &Path) -> Result<(), StorageError> {
    let mut held = lock.try_lock();
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    while matches!(held, Err(TryLockError::WouldBlock)) && Instant::now() < deadline {
        std::thread::sleep(LOCK_PAUSE);
        held = lock.try_lock();
    }
    held.map_err(|error| match error {
        TryLockError::WouldBlock => StorageError::Locked { path: path.to_path_buf() },
        TryLockError::Error(error) => at(path)(error),
    })
}

/// Startup.
impl Files {
    /// Returns what a node would replace or delete in a directory that no node has used yet.
    #[cfg(feature = "cli")]
    pub fn foreign_file(root: &Path) -> Option<PathBuf> {
        let read = |name| std::fs::read(root.join(name)).unwrap_or_default();
        let has_format = String::from_utf8_lossy(&read("format")).trim().parse::<u32>().is_ok();
        if has_format || seedlog::format::MetaProperties::decode(&read(NODE_FILES[0].1)).is_some() {
            return None;
        }
        let names = NODE_FILES.iter().map(|(_, name)| *name).chain(OTHER_FILES).chain(["format"]);
        let mut written = Vec::from_iter(names.map(|name| root.join(name)));
        let drafts = written.iter().map(|path| path.with_extension("new"));
        // A crash during the first start can leave the draft of `format`.
        written.extend(Vec::from_iter(drafts.filter(|path| !path.ends_with("format.new"))));
        let has_content =
            |path: &PathBuf| path.metadata().is_ok_and(|found| found.is_file() && found.len() > 0);
        let entries = std::fs::read_dir(root).ok()?.flatten().map(|entry| entry.path());
        let deleted = entries.filter(|path| path.to_string_lossy().ends_with(DELETE_SUFFIX));
        written.into_iter().find(has_content).or(deleted.min())
    }

    /// Locks and opens a data directory, creating it if needed.
    pub fn open(root: &Path) -> Result<Files, StorageError> {
        create_dir(root).map_err(at(root))?;
        let path = root.join(".lock");
        let lock = retrying(|| File::create(&path)).map_err(at(&path))?;
        hold(&lock, root)?;
        let path = root.join("format");
        let found = read_if_exists(&path).map_err(at(&path))?;
        let found = found.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
        let has_old_format = found.as_deref() == Some("1");
        let files = Files {
            root: root.to_owned(),
            _lock: lock,
            has_old_format,
            is_only_voter: false,
            unreadable: Cell::new(None),
            logs: BTreeMap::new(),
            running: None,
        };
        match found.as_deref() {
            None => files.save_format().map(|()| files),
            Some("1" | FORMAT) => Ok(files),
            Some(found) => Err(StorageError::NewerFormat {
                path: root.to_path_buf(),
                found: found.to_string(),
                supported: FORMAT,
            }),
        }
    }

    fn save_format(&self) -> Result<(), StorageError> {
        let path = self.root.join("format");
        save(&path, format!("{FORMAT}\n").as_bytes()).map_err(at(&path))
    }

    /// Reads the state that the previous incarnation left.
    pub fn recover(&mut self, mailbox: &Mailbox) -> Result<Survived, StorageError> {
        // Finish the jobs of the previous incarnation first.
        self.wait_for_worker();
        self.running = None;
        self.logs.clear();
        let mut disk_state = Survived::default();
        for (file, name) in NODE_FILES {
            let path = self.root.join(name);
            let value = read_if_exists(&path).map_err(at(&path))?;
            disk_state.files.extend(value.map(|value| (file, value.into())));
        }
        let (directories, deleted) = self.directories()?;
        let had_file = !self.has_old_format;
        let (mut checkpoints, is_whole) = self.checkpoints(&directories)?;
        let mut is_clean = disk_state.file(FileKey::CleanShutdown).is_some();
        if is_clean && had_file && directories.len() > 1 && checkpoints.is_empty() {
            mark_incomplete(&directories, &mut checkpoints);
        } else if is_clean && !is_whole {
            let path = checkpoints.path.display();
            warn(format_args!("{path}: the file is corrupt; recovering as after a crash"));
            let marker = self.root.join(NODE_FILES[4].1);
            std::fs::remove_file(&marker).map_err(at(&marker))?;
            disk_state.files.retain(|(file, _)| *file != FileKey::CleanShutdown);
            is_clean = false;
        }
        let mut ids = (1..).map(LogId);
        for (dir, name, key) in directories {
            let id = if name == LogName::Metadata { Some(LogId(0)) } else { ids.next() };
            let id = id.expect("the range is endless");
            let name = Arc::new(name);
            let mut log = LogFiles::new(Arc::clone(&name), key, dir.clone());
            let segments = checkpoints.get(key, Kind::SEGMENTS).filter(|_| is_clean);
            let start = match disk_state.file(FileKey::Snapshot).filter(|_| id == LogId(0)) {
                Some(_) => Some(Offset::MAX),
                None => {
                    checkpoints.get(key, Kind::LOG_START).and_then(|bytes| decode_offset(bytes))
                }
            };
            let found = log.open(segments.map_or(&[], |list| list), start.unwrap_or_default());
            let FoundLog { headers, chunks, damage } = found.map_err(at(&dir))?;
            if id == LogId(0) && self.is_only_voter {
                self.check_metadata(&dir, damage.as_ref())?;
            }
            for (file, (_, kind)) in
                FileKey::of_log(id).into_iter().filter_map(|file| Some((file, Kind::of(file)?)))
            {
                if let (FileKey::Incomplete(_), Some(damage)) = (file, &damage) {
                    warn(format_args!("{}: {}", dir.display(), damage.message));
                    checkpoints.set(key, kind, (id != LogId(0)).then(|| encode_offset(damage.gap)));
                }
                disk_state
                    .files
                    .extend(checkpoints.get(key, kind).map(|value| (file, value.clone())));
            }
            disk_state.logs.push(SurvivedLog { log: id, name, headers, chunks });
            self.logs.insert(id, log);
        }
        disk_state.logs.sort_by_key(|log| log.log);
        disk_state.files.sort_by_key(|(file, _)| *file);
        checkpoints.commit().map_err(at(&checkpoints.path))?;
        let root = retrying(|| File::open(&self.root)).map_err(at(&self.root))?;
        self.running = Some((Worker::start(root, checkpoints, mailbox.clone()), mailbox.clone()));
        deleted.into_iter().for_each(|path| self.job(Job::Remove(path)));
        Ok(disk_state)
    }

    /// Fails if the metadata log has lost flushed records, which this start or an earlier one
    /// found.
    fn check_metadata(&self, dir: &Path, damage: Option<&Damage>) -> Result<(), StorageError> {
        let marker = self.root.join(INCOMPLETE_METADATA);
        if let Some(damage) = damage {
            save(&marker, damage.message.as_bytes()).map_err(at(&marker))?;
        }
        let Some(message) = read_if_exists(&marker).map_err(at(&marker))? else { return Ok(()) };
        Err(StorageError::MetadataLost {
            path: dir.to_path_buf(),
            damage: String::from_utf8_lossy(&message).to_string(),
            marker: marker.to_path_buf(),
        })
    }

    /// Returns the log directories in order, and those that are marked for deletion.
    fn directories(&self) -> Result<(Vec<Directory>, Vec<PathBuf>), StorageError> {
        let mut found = Vec::new();
        let mut deleted = Vec::new();
        for entry in retrying(|| std::fs::read_dir(&self.root)).map_err(at(&self.root))? {
            let path = entry.map_err(at(&self.root))?.path();
            let Some(dir) = path.file_name().and_then(|name| name.to_str()) else { continue };
            if dir.ends_with(DELETE_SUFFIX) {
                deleted.push(path);
            } else if path.is_dir() {
                match naming::read_identity(&path, dir) {
                    Ok((name, key)) => found.push((path, name, key)),
                    Err(_) if naming::is_unfinished(&path) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        found.sort();
        Ok((found, deleted))
    }

    /// Reads the checkpoints of these logs, and returns whether their file is intact. Migrates a
    /// directory of format 1, whose files stay valid until the new format is recorded.
    fn checkpoints(&mut self, logs: &[Directory]) -> Result<(Checkpoints, bool), StorageError> {
        let mut checkpoints = Checkpoints::new(&self.root);
        if self.has_old_format {
            for (dir, _, key) in logs {
                checkpoints.import(*key, dir).map_err(at(dir))?;
            }
            checkpoints.commit().map_err(at(&checkpoints.path))?;
            self.save_format()?;
            self.has_old_format = false;
            logs.iter().for_each(|(dir, ..)| Checkpoints::remove_imported(dir));
            return Ok((checkpoints, true));
        }
        let is_whole = checkpoints.load().map_err(at(&checkpoints.path))?;
        let keys: BTreeSet<LogKey> = logs.iter().map(|(.., key)| *key).collect();
        checkpoints.retain(|key| keys.contains(&key));
        Ok((checkpoints, is_whole))
    }
}

/// Marks every partition's log as incomplete, because nothing shows how long it was. The high
/// watermark does not: it can lag behind the committed records.
fn mark_incomplete(logs: &[Directory], checkpoints: &mut Checkpoints) {
    let path = checkpoints.path.display();
    warn(format_args!("{path}: the file is missing or empty, so any log may be incomplete"));
    let (_, kind) = Kind::of(FileKey::Incomplete(LogId(1))).expect("it is a file of a log");
    for (.., key) in logs.iter().filter(|(_, name, _)| *name != LogName::Metadata) {
        checkpoints.set(*key, kind, Some(Bytes::new()));
    }
}

/// The path, name and key of a log.
type Directory = (PathBuf, LogName, LogKey);

impl Files {
    fn job(&self, job: Job) {
        let (jobs, _) = self.running.as_ref().expect("`survived` should have been called");
        jobs.send(job).expect("the disk worker should outlive its sender");
    }

    /// Waits until the worker has finished all queued jobs.
    fn wait_for_worker(&self) {
        if self.running.is_some() {
            let (done, reached) = channel();
            self.job(Job::Barrier(done));
            let _ = reached.recv();
        }
    }

    /// Returns the path of the directory and the size of its volume, if that can be determined.
    pub fn describe(&self) -> Option<LogDirectory> {
        let volume = statvfs(&self.root).ok()?;
        let bytes = |blocks| u64::try_from(u128::from(blocks) * u128::from(volume.fragment_size()));
        Some(LogDirectory {
            path: std::path::absolute(&self.root).ok()?.to_string_lossy().into(),
            total_bytes: bytes(volume.blocks()).ok()?,
            usable_bytes: bytes(volume.blocks_available()).ok()?,
        })
    }

    /// Reads the batches for a fetch response. On a disk failure, notifies the node and returns
    /// none.
    pub fn read(&self, range: LogRange) -> Vec<Bytes> {
        let Some(log) = self.logs.get(&range.log) else { return Vec::new() };
        log.read(range).unwrap_or_else(|error| {
            // A corrupt batch header fails only this read, not the whole node.
            let is_damage = error.kind() == io::ErrorKind::Other;
            if self.unreadable.replace(Some(range.log)) != Some(range.log) {
                warn(at(&log.dir)(error));
            }
            if let Some((_, mailbox)) = &self.running
                && !is_damage
            {
                let _ = mailbox.send(NodeMessage::Input(Input::Lost { log: range.log }));
            }
            Vec::new()
        })
    }

    pub fn execute(&mut self, effect: Effect) -> Result<Option<Input>, Effect> {
        let (log, done) = match effect {
            Effect::Create { log, name } => (log, self.create(log, name)),
            Effect::Append { log, base, batch } => {
                let done = self.with(log, |files| files.append(base, &batch));
                let overdue = self.logs.get_mut(&log).filter(|files| files.is_overdue());
                if let Some(dirty) = overdue.map(LogFiles::dirty) {
                    self.job(Job::Flush { log, upto: None, dirty });
                }
                (log, done)
            }
            Effect::Flush { log, upto } => {
                if let Some(dirty) = self.logs.get_mut(&log).map(LogFiles::dirty) {
                    self.job(Job::Flush { log, upto: Some(upto), dirty });
                }
                return Ok(None);
            }
            Effect::Truncate { log, to } => {
                // The worker's pending jobs need the current files. This wait is rare, because a
                // replica seldom truncates during a compaction.
                if self.logs.get(&log).is_some_and(LogFiles::is_in_use) {
                    self.wait_for_worker();
                }
                (log, self.with(log, |files| files.truncate(to)))
            }
            Effect::Trim { log, to } => (log, self.change(log, |files| Ok(files.trim(to)))),
            Effect::Rewrite { log, from, to, batches } => {
                (log, self.change(log, |files| files.rewrite(from, to, &batches)))
            }
            Effect::Roll { log } => {
                if let Some(files) = self.logs.get_mut(&log) {
                    files.roll();
                }
                return Ok(None);
            }
            Effect::Remove { log } => (log, self.remove(log)),
            Effect::Save { file, value } => return Ok(self.set_file(file, Some(value))),
            Effect::Delete { file } => return Ok(self.set_file(file, None)),
            Effect::Load { log, from, max_bytes } => {
                let max_bytes = usize::try_from(max_bytes).expect("u32 should fit in usize");
                let stored =
                    self.logs.get(&log).map_or(Ok(None), |files| files.load(from, max_bytes));
                (log, stored.map(|stored| self.job(Job::Load { log, from, stored })))
            }
            other @ (Effect::Connect { .. }
            | Effect::Close { .. }
            | Effect::Send { .. }
            | Effect::Respond { .. }
            | Effect::Served { .. }
            | Effect::Return { .. }
            | Effect::Note(_)
            | Effect::Halt) => return Err(other),
        };
        Ok(done.err().map(|error| {
            // Drop the log: a later, smaller batch might fit and would leave a gap.
            let files = self.logs.remove(&log);
            warn(at(files.as_ref().map_or(&self.root, |files| &files.dir))(error));
            Input::Lost { log }
        }))
    }

    /// Saves a small file, or deletes it if there is no value.
    fn set_file(&self, file: FileKey, value: Option<Bytes>) -> Option<Input> {
        let reply = value.as_ref().map(|_| file);
        if let Some((log, kind)) = Kind::of(file) {
            let Some(log) = self.logs.get(&log) else {
                return reply.map(|file| Input::Saved { file });
            };
            self.job(Job::Checkpoint { log: log.key, kind, value, file: reply });
            return None;
        }
        let (_, name) = NODE_FILES.into_iter().find(|(key, _)| *key == file)?;
        let path = self.root.join(name);
        let Some(value) = value else { return self.delete(file, path) };
        if file == FileKey::CleanShutdown {
            for log in self.logs.values() {
                let value = Some(log.segment_sizes()).filter(|list| !list.is_empty());
                self.job(Job::Checkpoint { log: log.key, kind: Kind::SEGMENTS, value, file: None });
            }
        }
        self.job(Job::Save { file, path, value });
        None
    }

    /// Deletes a file of the node immediately, because the clean shutdown file must not cover later
    /// appends. Deletes it again on the worker, because a queued save would recreate it.
    fn delete(&self, file: FileKey, path: PathBuf) -> Option<Input> {
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                warn(at(&path)(error));
                return Some(Input::LostFile { file });
            }
            Ok(()) | Err(_) => self.job(Job::Delete(path)),
        }
        None
    }

    fn with(
        &mut self,
        log: LogId,
        act: impl FnOnce(&mut LogFiles) -> io::Result<()>,
    ) -> io::Result<()> {
        // After a failed write, the node can send more effects before it handles the failure.
        self.logs.get_mut(&log).map_or(Ok(()), act)
    }

    /// Queues a change for the worker. Reads see the result immediately.
    fn change(
        &mut self,
        log: LogId,
        act: impl FnOnce(&mut LogFiles) -> io::Result<Change>,
    ) -> io::Result<()> {
        let Some(files) = self.logs.get_mut(&log) else { return Ok(()) };
        let change = act(files)?;
        let log_dir = Arc::clone(&files.log_dir);
        let dir = files.dir.clone();
        if !matches!(&change, Change::Trim(segments) if segments.is_empty()) {
            self.job(Job::Change { log, dir, log_dir, change });
        }
        Ok(())
    }

    fn create(&mut self, log: LogId, name: Arc<LogName>) -> io::Result<()> {
        self.remove(log)?;
        let dir = self.root.join(naming::directory_name(&name));
        if std::fs::create_dir(&dir).is_err() {
            // The topic was recreated, and the old log has not been removed yet.
            let mut all = self.logs.iter();
            let old = all.find(|(_, files)| files.dir.as_os_str() == dir.as_os_str());
            old.map(|(old, _)| *old).map_or(Ok(()), |old| self.remove(old))?;
            std::fs::create_dir_all(&dir)?;
        }
        let key = naming::write_identity(&dir, &name)?;
        // The key of the metadata log is always the same.
        self.job(Job::RemoveCheckpoints(key));
        for path in [dir.join(PARTITION), dir.clone(), self.root.clone()] {
            self.job(Job::Sync(path));
        }
        self.logs.insert(log, LogFiles::new(name, key, dir));
        Ok(())
    }

    fn remove(&mut self, log: LogId) -> io::Result<()> {
        let Some(files) = self.logs.remove(&log) else { return Ok(()) };
        files.log_dir.invalidate();
        let deleted_path = self.root.join(naming::deleted_name(&files.name));
        std::fs::rename(&files.dir, &deleted_path)?;
        self.job(Job::Sync(self.root.clone()));
        self.job(Job::RemoveCheckpoints(files.key));
        self.job(Job::Remove(deleted_path));
        Ok(())
    }
}

impl Drop for Files {
    /// Finishes all queued jobs.
    fn drop(&mut self) {
        self.wait_for_worker();
    }
}
