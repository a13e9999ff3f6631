//! The disk worker: a thread that runs slow disk operations in the order they were queued.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use seedlog::ids::{LogId, LogPoint, Offset};
use seedlog::machine::{FileKey, Input};
use seedlog::record::batches;

use super::change::{Change, LogDir};
use super::log::{Dirty, Stored};
use crate::log::warn;
use crate::mailbox::{Mailbox, NodeMessage};

pub enum Job {
    Flush {
        log: LogId,
        upto: LogPoint,
        dirty: Dirty,
        mail: Mailbox,
    },
    /// Flushes in the background, and reports only failures.
    Settle {
        log: LogId,
        dirty: Dirty,
        mail: Mailbox,
    },
    /// Reads batches back.
    Load {
        log: LogId,
        from: Offset,
        stored: Option<Stored>,
        mail: Mailbox,
    },
    /// Changes the segments of a log.
    Change {
        log: LogId,
        dir: PathBuf,
        place: Arc<LogDir>,
        change: Change,
        mail: Mailbox,
    },
    /// Replaces a small file atomically.
    Save {
        file: FileKey,
        path: PathBuf,
        value: Bytes,
        /// The directory of the file's log, if it has one.
        place: Option<Weak<LogDir>>,
        mail: Mailbox,
    },
    /// Removes a small file.
    Delete(PathBuf),
    /// Syncs a file or a directory.
    Sync(PathBuf),
    /// Removes a directory.
    Remove(PathBuf),
    /// Starts a new incarnation, which clears earlier failures.
    Restart,
    /// Replies once all earlier jobs have finished.
    Reach(Sender<()>),
}

/// Starts the worker thread. It exits when all senders are dropped.
pub fn start() -> Sender<Job> {
    let (jobs, queue) = channel();
    std::thread::Builder::new()
        .name("disk".into())
        .spawn(move || work(&queue))
        .expect("spawning a thread should succeed");
    jobs
}

fn work(queue: &Receiver<Job>) {
    let mut has_lost_save = false;
    for job in queue {
        match job {
            Job::Flush { log, upto, dirty, mail } => {
                let input = flushed(log, &dirty).unwrap_or(Input::Flushed { log, upto });
                let _ = mail.send(NodeMessage::Input(input));
            }
            // The kernel reports a sync error only once, so it must not be dropped here.
            Job::Settle { log, dirty, mail } => {
                flushed(log, &dirty)
                    .into_iter()
                    .for_each(|lost| drop(mail.send(NodeMessage::Input(lost))));
            }
            Job::Load { log, from, stored, mail } => {
                let loaded = stored.map_or_else(|| Ok([].into()), |stored| load(log, &stored));
                let input = loaded.map(|batches| Input::Loaded { log, from, batches });
                let _ = mail.send(NodeMessage::Input(input.unwrap_or_else(|lost| lost)));
            }
            // The failed save may have held the only other copy of these batches' producer state.
            Job::Change { change: Change::Trim(_), .. } if has_lost_save => {}
            Job::Change { log, dir, place, change, mail } => {
                if let Err(error) = place.apply(&change) {
                    let lost = lost(log, &dir, "changed", &error);
                    let _ = mail.send(NodeMessage::Input(lost));
                }
            }
            Job::Save { file, path, value, place, mail } => {
                let is_gone = || place.as_ref().is_some_and(LogDir::is_invalid);
                let saved = if is_gone() { Ok(()) } else { save(&path, &value) };
                let input = match saved {
                    // The log was removed, and another log may have its directory name by now.
                    _ if is_gone() => {
                        let _ = std::fs::remove_file(&path);
                        Input::Saved { file }
                    }
                    Ok(()) => Input::Saved { file },
                    Err(error) => {
                        warn(format_args!("{}: {error}", path.display()));
                        has_lost_save = true;
                        Input::LostFile { file }
                    }
                };
                let _ = mail.send(NodeMessage::Input(input));
            }
            Job::Delete(path) => {
                let _ = std::fs::remove_file(&path);
                let _ = path.parent().map(sync);
            }
            // Errors are ignored: the data is synced by a later flush, or the file is recreated.
            Job::Sync(path) => drop(sync(&path)),
            Job::Remove(path) => {
                if let Err(error) = std::fs::remove_dir_all(&path) {
                    warn(format_args!("{}: {error}", path.display()));
                }
            }
            Job::Restart => has_lost_save = false,
            Job::Reach(done) => drop(done.send(())),
        }
    }
}

/// Flushes segments. Returns the input that reports a failure, if there is one.
fn flushed(log: LogId, dirty: &Dirty) -> Option<Input> {
    dirty.iter().find_map(|(file, batches)| {
        let flushed = file.log.sync_data().and_then(|()| file.known.flushed(batches));
        Some(lost(log, &file.dir, "flushed", &flushed.err()?))
    })
}

fn lost(log: LogId, dir: &Path, done: &str, error: &io::Error) -> Input {
    warn(format_args!("{}: cannot be {done}: {error}", dir.display()));
    Input::Lost { log }
}

/// Reads the complete batches in a range.
fn load(log: LogId, stored: &Stored) -> Result<Arc<[Bytes]>, Input> {
    let bytes = stored.file.read(stored.from, stored.to);
    let bytes = bytes.map_err(|error| lost(log, &stored.file.dir, "read", &error))?;
    Ok(batches(&bytes).map_while(Result::ok).map(|(_, batch)| batch).collect())
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Replaces a file atomically. After a crash, it has either the old or the new contents.
pub fn save(path: &Path, value: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(value)?;
    file.sync_data()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), sync)
}
