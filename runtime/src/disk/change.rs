//! Slow changes to the segments of a log. The disk worker applies them in order.
//!
//! After a crash, startup finds either the old batches or the new ones. File names record the
//! change in progress:
//! - `BASE-TO.swap` is a compacted segment that is about to replace the old one. The rest of the
//!   old segment starts at `TO`. If `TO` equals `BASE`, nothing remains of it.
//! - `BASE-OLD-SIZE.grows` marks a compacted segment that is being extended. Its bytes beyond
//!   `SIZE` are invalid as long as segment `OLD` exists.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use seedlog::ids::Offset;

use super::batches::BatchIndex;
use super::content::SegmentFile;
use super::segment::{CLEANED, file_name, file_names, remove, rename};
use crate::descriptors::retrying;

pub enum Change {
    /// Removes segments.
    Trim(Vec<Offset>),
    Rewrite(Rewrite),
}

/// Replaces the start of a segment with its compacted form.
pub struct Rewrite {
    pub clean: Arc<SegmentFile>,
    pub base: Offset,
    /// The previous size of the compacted segment, or `None` if it is new.
    pub previous_size: Option<u64>,
    pub size: u64,
    pub source: Arc<SegmentFile>,
    /// The base offset of the source segment.
    pub old: Offset,
    /// The new base offset of the source segment, or `None` if nothing remains of it.
    pub rest: Option<Offset>,
}

/// A handle to a log directory, for the disk worker and for reopening files. It is invalidated when
/// the log is removed, because another log may reuse the name. It is also invalidated when a change
/// fails, because later changes depend on it.
pub struct LogDir(Mutex<Option<PathBuf>>);

impl LogDir {
    pub fn new(dir: PathBuf) -> Self {
        LogDir(Mutex::new(Some(dir)))
    }

    fn dir(&self) -> MutexGuard<'_, Option<PathBuf>> {
        self.0.lock().expect("the lock should not be poisoned")
    }

    /// Invalidates the handle, so that no more changes are made.
    pub fn invalidate(&self) {
        *self.dir() = None;
    }

    pub fn is_invalid(log_dir: &Weak<LogDir>) -> bool {
        log_dir.upgrade().is_none_or(|log_dir| log_dir.dir().is_none())
    }

    pub fn apply(&self, change: &Change) -> io::Result<()> {
        if self.dir().is_none() {
            return Ok(());
        }
        let applied = match change {
            Change::Trim(bases) => {
                self.with(|dir| bases.iter().try_for_each(|base| remove(dir, *base))).map(drop)
            }
            Change::Rewrite(rewrite) => self.rewrite(rewrite),
        };
        // If the log was removed during the change, its missing files are not a disk failure.
        if self.dir().is_none() {
            return Ok(());
        }
        applied.inspect_err(|_| self.invalidate())
    }

    /// Runs a quick operation, such as a rename, under the lock. It must not sync.
    pub fn with<T>(&self, act: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<Option<T>> {
        self.dir().as_deref().map(act).transpose()
    }

    /// Like `with`, then syncs the directory outside the lock.
    fn with_durable(&self, act: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let dir = self.with(|dir| act(dir).and_then(|()| retrying(|| File::open(dir))))?;
        dir.map_or(Ok(()), |dir| dir.sync_all())
    }

    fn rewrite(&self, rewrite: &Rewrite) -> io::Result<()> {
        let Rewrite { clean, base, previous_size, size, source, old, rest } = rewrite;
        if let Some(before) = previous_size {
            let name = format!("{:020}-{:020}-{before}.grows", base.0, old.0);
            self.with_durable(|dir| retrying(|| File::create(dir.join(&name))).map(drop))?;
            clean.write(*size)?;
            self.with(|dir| {
                rest.map_or_else(|| remove(dir, *old), |rest| rename(dir, *old, rest))?;
                *source.names() = rest.map(file_names);
                std::fs::remove_file(dir.join(name))
            })?;
        } else {
            clean.write(*size)?;
            let source_names = rest.map(file_names);
            let rest = rest.unwrap_or(*base);
            let name = format!("{:020}-{:020}.swap", base.0, rest.0);
            let [index, cleaned] = CLEANED.map(|suffix| file_name(*base, suffix));
            self.with_durable(|dir| {
                std::fs::rename(dir.join(cleaned), dir.join(&name))?;
                *clean.names() = Some([index, name.clone()]);
                Ok(())
            })?;
            self.with(|dir| {
                swap(dir, &dir.join(name), *base, rest)?;
                *clean.names() = Some(file_names(*base));
                *source.names() = source_names;
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Completes or rolls back the changes that a crash interrupted.
pub fn finish(dir: &Path) -> io::Result<()> {
    for entry in retrying(|| std::fs::read_dir(dir))? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let Some((name, suffix)) = name.rsplit_once('.') else { continue };
        let number = |text: &str| text.parse().map_err(io::Error::other);
        let log = |base| dir.join(file_name(base, "log"));
        match (suffix, &name.split('-').collect::<Vec<_>>()[..]) {
            ("swap", [base, rest]) => {
                swap(dir, &path, Offset(number(base)?), Offset(number(rest)?))?;
            }
            ("grows", [base, old, size]) => {
                if log(Offset(number(old)?)).exists() {
                    let size = size.parse().map_err(io::Error::other)?;
                    let base = Offset(number(base)?);
                    // The index may cover the bytes that are removed, which is not damage.
                    BatchIndex::create(&dir.join(file_name(base, "batches")))?;
                    let grown = retrying(|| File::options().write(true).open(log(base)))?;
                    grown.set_len(size)?;
                    grown.sync_all()?;
                }
                std::fs::remove_file(&path)?;
            }
            // An incomplete compaction output, unless a swap above has already moved it.
            ("cleaned", _) if path.exists() => std::fs::remove_file(&path)?,
            _ => {}
        }
    }
    Ok(())
}

/// Moves a compacted segment into place.
fn swap(dir: &Path, clean: &Path, base: Offset, rest: Offset) -> io::Result<()> {
    let path = |suffix| dir.join(file_name(base, suffix));
    if rest != base && path("log").exists() {
        rename(dir, base, rest)?;
    }
    // Never keep the old segment's index. Without an index, startup reads the whole segment.
    let [known, _] = CLEANED.map(path);
    let known = std::fs::rename(known, path("batches"));
    if known.is_err() && path("batches").exists() {
        std::fs::remove_file(path("batches"))?;
    }
    std::fs::rename(clean, path("log"))
}
