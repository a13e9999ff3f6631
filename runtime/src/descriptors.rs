//! Shares the process's file descriptors between connections and files, so that neither can stop a
//! node by using them up.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The maximum number of cached files, however high the limit is. Reopening one is cheap.
const MAX_CACHED: usize = 4_096;

/// How long to wait for a descriptor if no cached file can be closed, and how often to try.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The limit on open files, as it was at the first use.
static LIMIT: LazyLock<usize> = LazyLock::new(|| {
    let (soft, _) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((1_024, 0));
    usize::try_from(soft).unwrap_or(usize::MAX)
});

/// The open cached files of all nodes in this process, oldest first.
static CACHED: Mutex<VecDeque<Weak<Slot>>> = Mutex::new(VecDeque::new());

/// Raises the limit on open files to the hard limit. The default is often 1,024.
pub fn raise_limit() {
    if let Ok((_, max)) = getrlimit(Resource::RLIMIT_NOFILE) {
        // On failure, keep the current limit.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, max, max);
    }
}

/// Describes the limit and how to raise it.
pub fn limit_reached() -> String {
    format!("the process has reached its limit of {} open files; raise it with `ulimit -n`", *LIMIT)
}

/// Returns whether an accepted connection may stay open. The highest eighth of the descriptors is
/// reserved for files. The kernel assigns those last.
pub fn is_within_limit(connection: &impl AsRawFd) -> bool {
    usize::try_from(connection.as_raw_fd()).is_ok_and(|number| number < *LIMIT - *LIMIT / 8)
}

pub fn is_exhausted(error: &io::Error) -> bool {
    let errno = error.raw_os_error().map(Errno::from_raw);
    matches!(errno, Some(Errno::EMFILE | Errno::ENFILE))
}

/// Runs an operation that opens files. If it finds no free descriptor, closes a cached file and
/// runs it again.
pub fn retrying<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut deadline = None;
    loop {
        match open() {
            Err(error) if is_exhausted(&error) => {}
            result => return result,
        }
        if close_one(&mut lock(&CACHED)) {
            continue;
        }
        if *deadline.get_or_insert_with(|| Instant::now() + WAIT_TIMEOUT) < Instant::now() {
            return Err(io::Error::new(io::ErrorKind::QuotaExceeded, limit_reached()));
        }
        std::thread::sleep(RETRY_DELAY);
    }
}

/// A file that is closed when others need its descriptor, and reopened on demand.
#[derive(Default)]
pub struct CachedFile(Arc<Slot>);

#[derive(Default)]
struct Slot {
    file: Mutex<Option<Arc<File>>>,
    /// Whether the file was used since it was last considered for closing.
    is_used: AtomicBool,
}

impl CachedFile {
    /// Returns the file, which `open` opens if necessary.
    pub fn get(&self, open: impl FnOnce() -> io::Result<File>) -> io::Result<Arc<File>> {
        if let Some(file) = &*lock(&self.0.file) {
            self.0.is_used.store(true, Ordering::Relaxed);
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(open()?);
        let mut cached = lock(&CACHED);
        if cached.len() >= MAX_CACHED.min(*LIMIT / 4) {
            close_one(&mut cached);
        }
        *lock(&self.0.file) = Some(Arc::clone(&file));
        cached.push_back(Arc::downgrade(&self.0));
        Ok(file)
    }
}

/// Closes the oldest file that was not used recently. Returns `false` if none is open.
fn close_one(cached: &mut VecDeque<Weak<Slot>>) -> bool {
    while let Some(oldest) = cached.pop_front() {
        let Some(slot) = oldest.upgrade() else { return true };
        if !slot.is_used.swap(false, Ordering::Relaxed) {
            *lock(&slot.file) = None;
            return true;
        }
        cached.push_back(oldest);
    }
    false
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the lock should not be poisoned")
}
