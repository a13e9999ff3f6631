//! The disk worker: a thread that runs slow disk operations in the order they were queued.
//!
//! Consecutive flushes and checkpoints are made durable together, so that thousands of partitions
//! do not take thousands of syncs.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};

use bytes::Bytes;
use seedlog::ids::{LogId, LogPoint, Offset};
use seedlog::machine::{FileKey, Input};
use seedlog::record::batches;

use super::change::{Change, LogDir};
use super::checkpoints::{Checkpoints, Kind, LogKey};
use super::log::{Dirty, Stored};
use super::sync::{save, sync, sync_volume};
use crate::descriptors::retrying;
use crate::log::warn;
use crate::mailbox::{Mailbox, NodeMessage};

/// With more files than this to sync, one sync of the whole file system is faster.
const MAX_SINGLE_SYNCS: usize = 64;

/// The number of jobs after which a group is committed even if more are waiting.
const MAX_GROUP: usize = 100_000;

pub enum Job {
    /// Flushes a log. Without `upto`, only a failure is reported.
    Flush { log: LogId, upto: Option<LogPoint>, dirty: Dirty },
    /// Reads batches back.
    Load { log: LogId, from: Offset, stored: Option<Stored> },
    /// Changes the segments of a log.
    Change { log: LogId, dir: PathBuf, log_dir: Arc<LogDir>, change: Change },
    /// Sets or removes a checkpoint of a log. The result is reported if `file` is set.
    Checkpoint { log: LogKey, kind: Kind, value: Option<Bytes>, file: Option<FileKey> },
    /// Replaces a small file of the node atomically.
    Save { file: FileKey, path: PathBuf, value: Bytes },
    /// Removes a small file of the node.
    Delete(PathBuf),
    /// Syncs a file or a directory.
    Sync(PathBuf),
    /// Removes the checkpoints of a log.
    RemoveCheckpoints(LogKey),
    /// Removes a directory when there is nothing else to do.
    Remove(PathBuf),
    /// Replies once all earlier jobs have finished, except for removals of directories.
    Barrier(Sender<()>),
}

/// The worker of one incarnation of a node.
pub struct Worker {
    /// The data directory.
    root: File,
    checkpoints: Checkpoints,
    mailbox: Mailbox,
    /// The jobs that wait for the next commit.
    flushes: Vec<(LogId, Option<LogPoint>, Dirty)>,
    syncs: BTreeSet<PathBuf>,
    saves: Vec<FileKey>,
    removals: VecDeque<PathBuf>,
    has_lost_save: bool,
}

impl Worker {
    /// Starts the worker thread. It exits when the sender is dropped.
    pub fn start(root: File, checkpoints: Checkpoints, mailbox: Mailbox) -> Sender<Job> {
        let (jobs, queue) = channel();
        let worker = Worker {
            root,
            checkpoints,
            mailbox,
            flushes: Vec::new(),
            syncs: BTreeSet::new(),
            saves: Vec::new(),
            removals: VecDeque::new(),
            has_lost_save: false,
        };
        let thread = std::thread::Builder::new().name("disk".into());
        thread.spawn(move || worker.work(&queue)).expect("spawning a thread should succeed");
        jobs
    }

    fn work(mut self, queue: &Receiver<Job>) {
        while let Some(first) = self.next(queue) {
            for job in std::iter::once(first).chain(queue.try_iter().take(MAX_GROUP)) {
                self.run(job);
            }
            self.commit();
        }
    }

    /// Waits for a job, and removes directories in the meantime.
    fn next(&mut self, queue: &Receiver<Job>) -> Option<Job> {
        loop {
            match queue.try_recv() {
                Err(TryRecvError::Empty) => {}
                result => return result.ok(),
            }
            let Some(path) = self.removals.pop_front() else { return queue.recv().ok() };
            let removed = retrying(|| std::fs::remove_dir_all(&path));
            if let Some(error) = removed.err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
                warn(format_args!("{}: {error}", path.display()));
            }
        }
    }

    fn send(&self, input: Input) {
        let _ = self.mailbox.send(NodeMessage::Input(input));
    }

    fn run(&mut self, job: Job) {
        match job {
            Job::Flush { log, upto, dirty } => self.flushes.push((log, upto, dirty)),
            Job::Checkpoint { log, kind, value, file } => {
                self.checkpoints.set(log, kind, value);
                self.saves.extend(file);
            }
            Job::RemoveCheckpoints(log) => self.checkpoints.remove(log),
            Job::Sync(path) => {
                self.syncs.insert(path);
            }
            Job::Remove(path) => self.removals.push_back(path),
            Job::Load { log, from, stored } => {
                let loaded = stored.map_or_else(|| Ok([].into()), |stored| load(log, &stored));
                let input = loaded.map(|batches| Input::Loaded { log, from, batches });
                self.send(input.unwrap_or_else(|lost| lost));
            }
            Job::Change { log, dir, log_dir, change } => {
                self.commit();
                // A failed save may have held the only other copy of these batches' producer state.
                let is_unsafe = self.has_lost_save && matches!(change, Change::Trim(_));
                if !is_unsafe && let Err(error) = log_dir.apply(&change) {
                    self.send(lost(log, &dir, "changed", &error));
                }
            }
            Job::Save { file, path, value } => {
                // The clean shutdown file vouches for the checkpoints.
                let is_saved = (self.commit() || file != FileKey::CleanShutdown)
                    && self.succeeded(&path, save(&path, &value));
                self.send(if is_saved { Input::Saved { file } } else { Input::LostFile { file } });
            }
            Job::Delete(path) => {
                let _ = std::fs::remove_file(&path);
                let _ = path.parent().map(sync);
            }
            Job::Barrier(done) => {
                self.commit();
                let _ = done.send(());
            }
        }
    }

    /// Completes the waiting flushes, syncs and checkpoints. Returns whether all checkpoints are
    /// durable.
    fn commit(&mut self) -> bool {
        let flushes = std::mem::take(&mut self.flushes);
        let syncs = std::mem::take(&mut self.syncs);
        let count = syncs.len() + flushes.iter().map(|(.., dirty)| dirty.len()).sum::<usize>();
        // After a failure, the single syncs find out which logs are affected.
        let is_synced = count > MAX_SINGLE_SYNCS && sync_volume(&self.root);
        if !is_synced {
            // Errors are ignored, because the first flush of a log syncs its directory again.
            syncs.iter().rev().for_each(|path| drop(sync(path)));
        }
        let flush = |(log, upto, dirty): (_, Option<_>, Dirty)| match dirty.flush(is_synced) {
            // The kernel reports a sync error only once, so it must not be dropped.
            Err(error) => Some(lost(log, &dirty.dir, "flushed", &error)),
            Ok(()) => upto.map(|upto| Input::Flushed { log, upto }),
        };
        let flushed: Vec<Input> = flushes.into_iter().filter_map(flush).collect();
        let result = self.checkpoints.commit();
        let path = self.checkpoints.path.clone();
        let is_saved = self.succeeded(&path, result);
        for file in std::mem::take(&mut self.saves) {
            self.send(if is_saved { Input::Saved { file } } else { Input::LostFile { file } });
        }
        // A flush is reported only after the checkpoints that were queued before it.
        flushed.into_iter().for_each(|input| self.send(input));
        is_saved
    }

    /// Logs the first failed save, and returns whether this one succeeded.
    fn succeeded(&mut self, path: &Path, result: io::Result<()>) -> bool {
        if let Err(error) = &result
            && !std::mem::replace(&mut self.has_lost_save, true)
        {
            warn(format_args!("{}: {error}", path.display()));
        }
        result.is_ok()
    }
}

fn lost(log: LogId, dir: &Path, done: &str, error: &io::Error) -> Input {
    warn(format_args!("{}: cannot be {done}: {error}", dir.display()));
    Input::Lost { log }
}

/// Reads the complete batches in a range. A removed log has none.
fn load(log: LogId, stored: &Stored) -> Result<Arc<[Bytes]>, Input> {
    match stored.file.read(stored.from, stored.to) {
        Ok(bytes) => Ok(batches(&bytes).map_while(Result::ok).map(|(_, batch)| batch).collect()),
        Err(_) if stored.file.is_removed() => Ok([].into()),
        Err(error) => Err(lost(log, &stored.dir, "read", &error)),
    }
}
