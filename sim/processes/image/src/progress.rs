//! Shows long work, and lets the user end it.

use std::io::{self, Read};

const REPORT_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy)]
pub struct Progress<'a> {
    pub(crate) show: &'a dyn Fn(&str),
    pub(crate) is_interrupted: &'a dyn Fn() -> bool,
}

impl<'a> Progress<'a> {
    pub fn new(show: &'a dyn Fn(&str), is_interrupted: &'a dyn Fn() -> bool) -> Progress<'a> {
        Progress { show, is_interrupted }
    }

    /// Returns a reader that shows how much of some bytes it has read.
    pub(crate) fn watch<R>(self, inner: R, size: u64, activity: String) -> Watched<'a, R> {
        Watched { inner, size, activity, progress: self, done: 0, next_report: 0 }
    }
}

pub struct Watched<'a, R> {
    inner: R,
    size: u64,
    activity: String,
    progress: Progress<'a>,
    done: u64,
    next_report: u64,
}

impl<R: Read> Read for Watched<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if (self.progress.is_interrupted)() {
            // Readers repeat a call that fails with `ErrorKind::Interrupted`.
            return Err(io::ErrorKind::Other.into());
        } else if self.done >= self.next_report {
            let percent = self.done * 100 / self.size.max(1);
            (self.progress.show)(&format!("{}: {percent}%", self.activity));
            self.next_report = self.done + REPORT_BYTES;
        }
        let count = self.inner.read(buffer)?;
        self.done += u64::try_from(count).unwrap_or(0);
        Ok(count)
    }
}
