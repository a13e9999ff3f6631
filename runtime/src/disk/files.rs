//! File storage with the layout of a Kafka log directory: one directory per partition, and some
//! small files.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use bytes::Bytes;
use seedlog::ids::{LogId, PartitionId, Uuid};
use seedlog::machine::{Effect, FileKey, Input, LogName, Survived, SurvivedLog};
use seedlog::message::LogRange;

use super::RELEASE_TIMEOUT;
use super::change::Change;
use super::log::{FoundLog, LogFiles};
use super::worker::{self, Job};
use crate::log::warn;
use crate::mailbox::{Mailbox, NodeMessage};

/// The version of the layout, stored in the file `format`.
const FORMAT: &str = "1";
const METADATA: &str = "__cluster_metadata-0";
/// The suffix of a directory that is waiting to be deleted.
const DELETE_SUFFIX: &str = "-delete";

/// The interval between attempts to take a lock.
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// A data directory, locked by this process.
pub struct Files {
    root: PathBuf,
    /// Held as long as this process uses the directory.
    _lock: File,
    logs: BTreeMap<LogId, LogFiles>,
    jobs: Sender<Job>,
    mail: Option<Mailbox>,
}

/// Returns a function that prefixes an I/O error with the path.
fn at(path: &Path) -> impl FnOnce(io::Error) -> String + '_ {
    move |error| format!("{}: {error}", path.display())
}

/// Locks a file exclusively, waiting briefly for another process to release it. Errors name `what`.
pub fn hold(lock: &File, what: &Path) -> Result<(), String> {
    let mut held = lock.try_lock();
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    while matches!(held, Err(TryLockError::WouldBlock)) && Instant::now() < deadline {
        std::thread::sleep(LOCK_PAUSE);
        held = lock.try_lock();
    }
    held.map_err(|error| match error {
        TryLockError::WouldBlock => format!(
            "{}: in use by another process; stop that process, or use another path",
            what.display()
        ),
        TryLockError::Error(error) => at(what)(error),
    })
}

impl Files {
    /// Locks and opens a data directory, creating it if needed.
    pub fn open(root: &Path) -> Result<Files, String> {
        std::fs::create_dir_all(root).map_err(at(root))?;
        let path = root.join(".lock");
        let lock = File::create(&path).map_err(at(&path))?;
        hold(&lock, root)?;
        let format = root.join("format");
        match std::fs::read_to_string(&format) {
            Ok(found) if found.trim() == FORMAT => {}
            Ok(found) => {
                return Err(format!(
                    "{}: has format {:?}, but this version supports {FORMAT}; use the newer \
                     seedlog that wrote it",
                    root.display(),
                    found.trim()
                ));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                worker::save(&format, format!("{FORMAT}\n").as_bytes()).map_err(at(&format))?;
            }
            Err(error) => return Err(at(&format)(error)),
        }
        let (root, jobs) = (root.to_owned(), worker::start());
        Ok(Files { root, _lock: lock, logs: BTreeMap::new(), jobs, mail: None })
    }

    /// Reads the state that the previous incarnation left.
    pub fn survived(&mut self, mail: &Mailbox) -> Result<Survived, String> {
        self.job(Job::Restart);
        // Finish the jobs of the previous incarnation first.
        self.wait_for_worker();
        self.mail = Some(mail.clone());
        self.logs.clear();
        let mut survived = Survived::default();
        let mut next = 1;
        for (dir, name) in self.directories()? {
            let id = if name == LogName::Metadata { LogId(0) } else { LogId(next) };
            next += u32::from(id != LogId(0));
            let name = Arc::new(name);
            let (log, found) = LogFiles::open(Arc::clone(&name), dir.clone()).map_err(at(&dir))?;
            let FoundLog { headers, chunks } = found;
            survived.logs.push(SurvivedLog { log: id, name, headers, chunks });
            self.logs.insert(id, log);
        }
        survived.logs.sort_by_key(|log| log.log);
        let of_logs = self.logs.keys().flat_map(|log| {
            [FileKey::LeaderEpochs(*log), FileKey::Producers(*log), FileKey::LogStart(*log)]
        });
        for file in NODE_FILES.into_iter().chain(of_logs) {
            let Some(path) = self.path(file) else { continue };
            match std::fs::read(&path) {
                Ok(value) => survived.files.push((file, value.into())),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(at(&path)(error)),
            }
        }
        survived.files.sort_by_key(|(file, _)| *file);
        Ok(survived)
    }

    /// Returns the log directories in order, and deletes those that are marked for deletion.
    fn directories(&self) -> Result<Vec<(PathBuf, LogName)>, String> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&self.root).map_err(at(&self.root))? {
            let path = entry.map_err(at(&self.root))?.path();
            let Some(dir) = path.file_name().and_then(|name| name.to_str()) else { continue };
            if dir.ends_with(DELETE_SUFFIX) {
                self.job(Job::Remove(path));
            } else if path.is_dir() {
                match log_name(&path, dir) {
                    Err(_) if is_unfinished(&path) => {}
                    name => found.push((path, name?)),
                }
            }
        }
        found.sort();
        Ok(found)
    }

    fn job(&self, job: Job) {
        self.jobs.send(job).expect("the disk worker should outlive its sender");
    }

    /// Waits until the worker has finished all queued jobs.
    fn wait_for_worker(&self) {
        let (done, reached) = channel();
        self.job(Job::Reach(done));
        let _ = reached.recv();
    }

    fn mail(&self) -> Mailbox {
        self.mail.clone().expect("`survived` should have been called")
    }

    /// Returns the path of a small file, or `None` if its log has been removed.
    fn path(&self, file: FileKey) -> Option<PathBuf> {
        let of_log = |log: LogId, name| Some(self.logs.get(&log)?.dir.join(name));
        match file {
            FileKey::MetaProperties => Some(self.root.join("meta.properties")),
            FileKey::QuorumState => Some(self.root.join("quorum-state")),
            FileKey::Snapshot => Some(self.root.join("metadata-snapshot")),
            FileKey::HighWatermarks => Some(self.root.join("replication-offset-checkpoint")),
            FileKey::CleanShutdown => Some(self.root.join(".kafka_cleanshutdown")),
            FileKey::LeaderEpochs(log) => of_log(log, "leader-epochs"),
            FileKey::Producers(log) => of_log(log, "producers"),
            FileKey::LogStart(log) => of_log(log, "log-start"),
        }
    }

    /// Reads the batches for a fetch response. On a disk failure, notifies the node and returns
    /// none.
    pub fn read(&self, range: LogRange) -> Vec<Bytes> {
        let Some(log) = self.logs.get(&range.log) else { return Vec::new() };
        log.read(range).unwrap_or_else(|error| {
            // A corrupt batch header fails only this read, not the whole node.
            let is_damage = error.kind() == io::ErrorKind::Other;
            warn(at(&log.dir)(error));
            if !is_damage {
                let _ = self.mail().send(NodeMessage::Input(Input::Lost { log: range.log }));
            }
            Vec::new()
        })
    }

    pub fn carry_out(&mut self, effect: Effect) -> Result<Option<Input>, Effect> {
        let (log, done) = match effect {
            Effect::Create { log, name } => (log, self.create(log, name)),
            Effect::Append { log, base, batch } => {
                let done = self.with(log, |files| files.append(base, &batch));
                let overdue = self.logs.get_mut(&log).filter(|files| files.is_overdue());
                if let Some(dirty) = overdue.map(LogFiles::dirty) {
                    self.job(Job::Settle { log, dirty, mail: self.mail() });
                }
                (log, done)
            }
            Effect::Flush { log, upto } => {
                if let Some(dirty) = self.logs.get_mut(&log).map(LogFiles::dirty) {
                    self.job(Job::Flush { log, upto, dirty, mail: self.mail() });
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
                self.logs.get_mut(&log).into_iter().for_each(LogFiles::roll);
                return Ok(None);
            }
            Effect::Remove { log } => (log, self.remove(log)),
            Effect::Save { file, value } => {
                let Some(path) = self.path(file) else { return Ok(Some(Input::Saved { file })) };
                let log = log_of(file).and_then(|log| self.logs.get(&log));
                let place = log.map(|files| Arc::downgrade(&files.place));
                self.job(Job::Save { file, path, value, place, mail: self.mail() });
                return Ok(None);
            }
            Effect::Delete { file } => return Ok(self.delete(file)),
            Effect::Load { log, from, max_bytes } => {
                let most = usize::try_from(max_bytes).expect("u32 should fit in usize");
                let stored = self.logs.get(&log).map_or(Ok(None), |files| files.load(from, most));
                let mail = self.mail();
                (log, stored.map(|stored| self.job(Job::Load { log, from, stored, mail })))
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

    /// Deletes a small file immediately, because the clean-shutdown marker must not cover later
    /// appends. Deletes it again on the worker, because a queued save would recreate it.
    fn delete(&self, file: FileKey) -> Option<Input> {
        let path = self.path(file)?;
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
        let (change, place) = (act(files)?, Arc::clone(&files.place));
        let dir = files.dir.clone();
        self.job(Job::Change { log, dir, place, change, mail: self.mail() });
        Ok(())
    }

    fn create(&mut self, log: LogId, name: Arc<LogName>) -> io::Result<()> {
        self.remove(log)?;
        let dir = self.root.join(directory_name(&name));
        // The topic was recreated, and the old log has not been removed yet.
        let old = self.logs.iter().find(|(_, files)| files.dir == dir).map(|(old, _)| *old);
        if let Some(old) = old {
            self.remove(old)?;
        }
        std::fs::create_dir_all(&dir)?;
        if let LogName::Partition { id, .. } = &*name {
            let topic = BASE64.encode(id.topic.to_bytes());
            std::fs::write(dir.join(PARTITION), format!("version: 0\ntopic_id: {topic}\n"))?;
            self.job(Job::Sync(dir.join(PARTITION)));
        }
        self.job(Job::Sync(dir.clone()));
        self.job(Job::Sync(self.root.clone()));
        self.logs.insert(log, LogFiles::new(name, dir));
        Ok(())
    }

    fn remove(&mut self, log: LogId) -> io::Result<()> {
        let Some(files) = self.logs.remove(&log) else { return Ok(()) };
        files.place.invalidate();
        let name = directory_name(&files.name);
        let id = match &*files.name {
            LogName::Partition { id, .. } => id.topic.to_string(),
            LogName::Metadata => log.0.to_string(),
        };
        let gone = self.root.join(format!("{name}.{id}{DELETE_SUFFIX}"));
        std::fs::rename(&files.dir, &gone)?;
        self.job(Job::Remove(gone));
        Ok(())
    }
}

impl Drop for Files {
    /// Finishes all queued jobs.
    fn drop(&mut self) {
        self.wait_for_worker();
    }
}

/// The files that do not belong to a log.
const NODE_FILES: [FileKey; 5] = [
    FileKey::MetaProperties,
    FileKey::QuorumState,
    FileKey::Snapshot,
    FileKey::HighWatermarks,
    FileKey::CleanShutdown,
];

/// Returns the log that a small file belongs to.
fn log_of(file: FileKey) -> Option<LogId> {
    match file {
        FileKey::LeaderEpochs(log) | FileKey::Producers(log) | FileKey::LogStart(log) => Some(log),
        FileKey::MetaProperties
        | FileKey::QuorumState
        | FileKey::Snapshot
        | FileKey::HighWatermarks
        | FileKey::CleanShutdown => None,
    }
}

/// Kafka's file for the topic ID of a partition.
const PARTITION: &str = "partition.metadata";

fn directory_name(name: &LogName) -> String {
    match name {
        LogName::Metadata => METADATA.to_owned(),
        LogName::Partition { topic, id } => format!("{topic}-{}", id.partition),
    }
}

/// Returns whether a log directory has no data, because a crash or a full disk interrupted its
/// creation. Such a directory is reused.
fn is_unfinished(dir: &Path) -> bool {
    let files = std::fs::read_dir(dir);
    files.is_ok_and(|mut files| files.all(|file| file.is_ok_and(|it| it.file_name() == PARTITION)))
}

/// Identifies the log in a directory.
fn log_name(path: &Path, dir: &str) -> Result<LogName, String> {
    if dir == METADATA {
        return Ok(LogName::Metadata);
    }
    let file = path.join(PARTITION);
    let text = std::fs::read_to_string(&file).map_err(at(&file))?;
    let topic = text.lines().find_map(|line| line.strip_prefix("topic_id: "));
    let topic = topic.and_then(|id| BASE64.decode(id).ok()?.try_into().ok()).map(Uuid::from_bytes);
    let named = dir.rsplit_once('-').and_then(|(name, number)| Some((name, number.parse().ok()?)));
    let (Some(topic), Some((name, partition))) = (topic, named) else {
        return Err(format!(
            "{}: not a partition directory; move it out of the data directory",
            path.display()
        ));
    };
    Ok(LogName::Partition { topic: name.into(), id: PartitionId { topic, partition } })
}
