//! Timers that are file descriptors. They stay in the kernel, and each skip moves them closer.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::Path;

use super::call::{Call, Treatment};
use super::procfs::{self, Descriptor, Memory};
use super::sys;
use super::time::{self, Format, Nanos, Setting};

const TARGET: &str = "anon_inode:[timerfd]";

/// A duplicate of a timer. It is not kept, because it would keep a closed timer in an epoll set.
struct Timer {
    file: OwnedFd,
    remaining: Setting,
}

impl Timer {
    fn open(descriptor: Descriptor) -> io::Result<Timer> {
        let file = sys::duplicate(descriptor.process, descriptor.number)?;
        let remaining = Setting::decode(Format::Timespec, sys::get_timerfd(&file)?);
        Ok(Timer { file, remaining: remaining.unwrap_or_default() })
    }

    /// Returns the first expiry that the process has not read, on the timer's real clock.
    fn first_unread(&self) -> io::Result<Nanos> {
        let path = format!("/proc/self/fdinfo/{}", self.file.as_raw_fd());
        let unread: i64 = procfs::field(&path, "ticks")?;
        let now = time::read(procfs::field(&path, "clockid")?);
        // Reading the remaining time last would make the timer early.
        Ok(now + self.remaining.value - unread.saturating_mul(self.remaining.interval))
    }

    /// For a time in the past, the kernel counts the intervals since.
    fn set(&self, at: Nanos, interval: Nanos) -> io::Result<()> {
        let setting = Setting { value: at.max(1), interval };
        sys::set_timerfd(&self.file, setting.encode(Format::Timespec))
    }
}

#[derive(Default)]
pub struct Timerfds(BTreeSet<Descriptor>);

impl Timerfds {
    /// Handles `timerfd_settime`. Returns `None` if the kernel can run it as it is.
    pub fn enter(
        &mut self,
        process: i32,
        call: &Call,
        memory: &Memory,
        offset: Nanos,
    ) -> Option<Treatment> {
        let descriptor = Descriptor { process, number: call.int(0) };
        let setting = Setting::decode(Format::Timespec, memory.words(call.arguments[2])?)?;
        if setting.value == 0 || !descriptor.refers_to(Path::new(TARGET)) {
            return None;
        }
        let Ok(timer) = Timer::open(descriptor) else {
            return Some(Treatment::Unsupported("timerfd on a system that forbids pidfd_getfd"));
        };
        self.0.insert(descriptor);
        if call.int(1) & libc::TFD_TIMER_ABSTIME == 0 {
            return None;
        }
        timer.set(setting.value - offset, setting.interval).ok()?;
        memory.set_words(call.arguments[3], timer.remaining.encode(Format::Timespec));
        Some(Treatment::Return(0))
    }

    fn running(&self) -> impl Iterator<Item = Timer> {
        let timers = self.0.iter().filter_map(|descriptor| Timer::open(*descriptor).ok());
        timers.filter(|timer| timer.remaining.value > 0)
    }

    /// Returns the time until the first timer expires.
    pub fn remaining(&mut self, processes: &[i32]) -> Option<Nanos> {
        let target = Path::new(TARGET);
        if !self.0.iter().all(|descriptor| descriptor.refers_to(target)) {
            self.0 = Descriptor::find(processes, target).into_iter().collect();
        }
        self.running().map(|timer| timer.remaining.value).min()
    }

    /// Returns whether a timer expires.
    pub fn skip(&self, skipped: Nanos) -> bool {
        // Two descriptors may refer to one timer, so all are read before any is changed.
        let mut timers = Vec::new();
        for timer in self.running() {
            timers.extend(timer.first_unread().map(|at| (timer, at)));
        }
        for (timer, at) in &timers {
            let _ = timer.set(at - skipped, timer.remaining.interval);
        }
        timers.iter().any(|(timer, _)| timer.remaining.value <= skipped)
    }
}
