//! A disk of files, laid out as Kafka's log directory: a directory a partition, and small files.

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
use crate::mailbox::{Mail, Mailbox};

/// The version of the layout, in the file `format`.
const FORMAT: &str = "1";
const METADATA: &str = "__cluster_metadata-0";
/// What is removed has this ending until it is gone.
const REMOVED: &str = "-delete";

/// Between two tries for what is in use.
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// A directory that belongs to one process.
pub struct Files {
    root: PathBuf,
    /// Held as long as this process uses the directory.
    _lock: File,
    logs: BTreeMap<LogId, LogFiles>,
    jobs: Sender<Job>,
    mail: Option<Mailbox>,
}

/// What is wrong with a file, for a user.
fn at(path: &Path) -> impl FnOnce(io::Error) -> String + '_ {
    move |error| format!("{}: {error}", path.display())
}

/// Keeps a file for this process. `what` is named to others that want it.
pub fn hold(lock: &File, what: &Path) -> Result<(), String> {
    let mut held = lock.try_lock();
    let patience = Instant::now() + RELEASE_TIMEOUT;
    while matches!(held, Err(TryLockError::WouldBlock)) && Instant::now() < patience {
        std::thread::sleep(LOCK_PAUSE);
        held = lock.try_lock();
    }
    held.map_err(|error| match error {
        TryLockError::WouldBlock => format!("{}: another process uses it", what.display()),
        TryLockError::Error(error) => at(what)(error),
    })
}

impl Files {
    /// Takes a directory, and makes it if it is not there.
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
                    "{}: has format {:?}, and this version reads {FORMAT}: a newer seedlog wrote it",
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

    /// Reads what the last incarnation has left.
    pub fn survived(&mut self, mail: &Mailbox) -> Result<Survived, String> {
        self.job(Job::Restart);
        // It may have left the worker something to do.
        self.settle();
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
        for file in OWN.into_iter().chain(of_logs) {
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

    /// The directories of logs, in order. Removes what was to be removed.
    fn directories(&self) -> Result<Vec<(PathBuf, LogName)>, String> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&self.root).map_err(at(&self.root))? {
            let path = entry.map_err(at(&self.root))?.path();
            let Some(dir) = path.file_name().and_then(|name| name.to_str()) else { continue };
            if dir.ends_with(REMOVED) {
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
        self.jobs.send(job).expect("the worker runs as long as it may be asked");
    }

    /// Waits until the worker has done all that it was asked for.
    fn settle(&self) {
        let (done, reached) = channel();
        self.job(Job::Reach(done));
        let _ = reached.recv();
    }

    fn mail(&self) -> Mailbox {
        self.mail.clone().expect("a machine runs on this disk")
    }

    /// Where a small file is; none if its log is gone.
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

    /// The batches that an answer names. None if the disk fails, which the machine is told.
    pub fn read(&self, range: LogRange) -> Vec<Bytes> {
        let Some(log) = self.logs.get(&range.log) else { return Vec::new() };
        log.read(range).unwrap_or_else(|error| {
            // A damaged header is no reason to stop all that is read from elsewhere.
            let is_damage = error.kind() == io::ErrorKind::Other;
            warn(at(&log.dir)(error));
            if !is_damage {
                let _ = self.mail().send(Mail::Input(Input::Lost { log: range.log }));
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
                // What the worker reads and names must stay until then. A replica rarely takes
                // something back while it compacts.
                if self.logs.get(&log).is_some_and(LogFiles::is_in_use) {
                    self.settle();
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
                let most = usize::try_from(max_bytes).expect("32 bits fit");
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
            // A smaller batch behind the one that failed may fit, and would leave a hole.
            let files = self.logs.remove(&log);
            warn(at(files.as_ref().map_or(&self.root, |files| &files.dir))(error));
            Input::Lost { log }
        }))
    }

    /// Removes a small file at once: what is appended from now on is not covered by a clean
    /// shutdown. And again, as a value that is still to be written would bring the file back.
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
        // After a failed write the process may still ask for some, until it has heard of that.
        self.logs.get_mut(&log).map_or(Ok(()), act)
    }

    /// What the worker is to change in a log, which reads as if it were done.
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
        // A topic was made anew, and the log of the old one is still to be removed.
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
        files.place.leave();
        let name = directory_name(&files.name);
        let id = match &*files.name {
            LogName::Partition { id, .. } => id.topic.to_string(),
            LogName::Metadata => log.0.to_string(),
        };
        let gone = self.root.join(format!("{name}.{id}{REMOVED}"));
        std::fs::rename(&files.dir, &gone)?;
        self.job(Job::Remove(gone));
        Ok(())
    }
}

impl Drop for Files {
    /// What was asked for is done before the process ends.
    fn drop(&mut self) {
        self.settle();
    }
}

/// The files that belong to no log.
const OWN: [FileKey; 5] = [
    FileKey::MetaProperties,
    FileKey::QuorumState,
    FileKey::Snapshot,
    FileKey::HighWatermarks,
    FileKey::CleanShutdown,
];

/// The log that a small file belongs to.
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

/// Kafka's file with the id of a partition's topic.
const PARTITION: &str = "partition.metadata";

fn directory_name(name: &LogName) -> String {
    match name {
        LogName::Metadata => METADATA.to_owned(),
        LogName::Partition { topic, id } => format!("{topic}-{}", id.partition),
    }
}

/// Whether a directory was made for a log, and the disk was full or the process died before there
/// was anything in it. It is used again.
fn is_unfinished(dir: &Path) -> bool {
    let files = std::fs::read_dir(dir);
    files.is_ok_and(|mut files| files.all(|file| file.is_ok_and(|it| it.file_name() == PARTITION)))
}

/// The log whose directory this is.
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
        return Err(format!("{}: is no directory of a partition", path.display()));
    };
    Ok(LogName::Partition { topic: name.into(), id: PartitionId { topic, partition } })
}
