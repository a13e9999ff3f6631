//! Changes to the segments of a log that take long: the worker makes them, in their order.
//!
//! Whoever dies meanwhile finds the old batches or the new ones at the next start. The name of a
//! file says what is under way:
//! - `BASE-TO.swap` is a compacted segment before it replaces the old one. The rest of that begins
//!   at `TO`. The same twice: nothing is left of it.
//! - `BASE-OLD-SIZE.grows`: a compacted segment has more than `SIZE` bytes, which do not count as
//!   long as the segment `OLD` has them, too.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use seedlog::ids::Offset;

use super::content::SegmentFile;
use super::segment::{CLEANED, file_name, remove, rename};

pub enum Change {
    /// Removes segments.
    Trim(Vec<Offset>),
    Rewrite(Rewrite),
}

/// Puts what a compaction has left in the place of the begin of a segment.
pub struct Rewrite {
    pub clean: Arc<SegmentFile>,
    pub base: Offset,
    /// The size that it had before; none if it is new.
    pub grows: Option<u64>,
    pub size: u64,
    /// The segment from which it takes that.
    pub old: Offset,
    /// Where the rest of that begins; none if nothing is left.
    pub rest: Option<Offset>,
}

/// The directory of a log, for the worker. None once the log is removed, since another one may have
/// its name then, or once a change has failed, since those behind it build on it.
pub struct LogDir(Mutex<Option<PathBuf>>);

impl LogDir {
    pub fn new(dir: PathBuf) -> Self {
        LogDir(Mutex::new(Some(dir)))
    }

    fn dir(&self) -> MutexGuard<'_, Option<PathBuf>> {
        self.0.lock().expect("no panic while held")
    }

    /// Nothing is changed there from now on.
    pub fn leave(&self) {
        *self.dir() = None;
    }

    pub fn is_left(place: &Weak<LogDir>) -> bool {
        place.upgrade().is_none_or(|place| place.dir().is_none())
    }

    pub fn make(&self, change: &Change) -> io::Result<()> {
        if self.dir().is_none() {
            return Ok(());
        }
        let made = match change {
            Change::Trim(bases) => {
                self.with(|dir| bases.iter().try_for_each(|base| remove(dir, *base))).map(drop)
            }
            Change::Rewrite(rewrite) => self.rewrite(rewrite),
        };
        made.inspect_err(|_| self.leave())
    }

    /// Names files anew. Nobody waits for a disk meanwhile.
    fn with<T>(&self, act: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<Option<T>> {
        self.dir().as_deref().map(act).transpose()
    }

    /// The same, and makes it durable.
    fn with_durable(&self, act: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let dir = self.with(|dir| act(dir).and_then(|()| File::open(dir)))?;
        dir.map_or(Ok(()), |dir| dir.sync_all())
    }

    fn rewrite(&self, rewrite: &Rewrite) -> io::Result<()> {
        let Rewrite { clean, base, grows, size, old, rest } = rewrite;
        if let Some(before) = grows {
            let name = format!("{:020}-{:020}-{before}.grows", base.0, old.0);
            self.with_durable(|dir| File::create(dir.join(&name)).map(drop))?;
            clean.write(*size)?;
            self.with(|dir| {
                rest.map_or_else(|| remove(dir, *old), |rest| rename(dir, *old, rest))?;
                std::fs::remove_file(dir.join(name))
            })?;
        } else {
            clean.write(*size)?;
            let rest = rest.unwrap_or(*base);
            let name = format!("{:020}-{:020}.swap", base.0, rest.0);
            let [_, cleaned] = CLEANED.map(|ending| file_name(*base, ending));
            self.with_durable(|dir| std::fs::rename(dir.join(cleaned), dir.join(&name)))?;
            self.with(|dir| swap(dir, &dir.join(name), *base, rest))?;
        }
        Ok(())
    }
}

/// Does the rest of what was under way when a process died, or undoes it.
pub fn finish(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let Some((name, ending)) = name.rsplit_once('.') else { continue };
        let number = |text: &str| text.parse().map_err(io::Error::other);
        let log = |base| dir.join(file_name(base, "log"));
        match (ending, &name.split('-').collect::<Vec<_>>()[..]) {
            ("swap", [base, rest]) => {
                swap(dir, &path, Offset(number(base)?), Offset(number(rest)?))?;
            }
            ("grows", [base, old, size]) => {
                if log(Offset(number(old)?)).exists() {
                    let size = size.parse().map_err(io::Error::other)?;
                    let grown = File::options().write(true).open(log(Offset(number(base)?)))?;
                    grown.set_len(size)?;
                    grown.sync_all()?;
                }
                std::fs::remove_file(&path)?;
            }
            // It was not whole, unless it has found its place meanwhile.
            ("cleaned", _) if path.exists() => std::fs::remove_file(&path)?,
            _ => {}
        }
    }
    Ok(())
}

/// Puts a compacted segment in its place.
fn swap(dir: &Path, clean: &Path, base: Offset, rest: Offset) -> io::Result<()> {
    let path = |ending| dir.join(file_name(base, ending));
    if rest != base && path("log").exists() {
        rename(dir, base, rest)?;
    }
    // Without its own file of batches it is read whole at a start. That of the old one is wrong.
    let [known, _] = CLEANED.map(path);
    let known = std::fs::rename(known, path("batches"));
    if known.is_err() && path("batches").exists() {
        std::fs::remove_file(path("batches"))?;
    }
    std::fs::rename(clean, path("log"))
}
