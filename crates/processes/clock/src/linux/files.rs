//! The times of files. The kernel stores real times, which are converted when a process reads them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::arch::numbers;
use super::call::{Call, Treatment};
use super::procfs::Memory;
use super::time::{self, Format, Nanos, SECOND};

/// The kernel's clock for files advances in ticks of some milliseconds, so a file looks older by
/// the time that was skipped earlier in its tick. This is the limit of that error.
const MAX_ERROR: Nanos = 2 * SECOND;
const TICK_POLL_INTERVAL: Duration = Duration::from_millis(1);
const UPTIME: &[u8] = b"/proc/uptime\0";
/// Where the times begin in `struct stat`, which has three, and in `struct statx`, which has four.
const STAT_TIMES: u64 = 72;
const STATX_TIMES: u64 = 64;

struct Skip {
    /// A time on the real wall clock.
    at: Nanos,
    offset: Nanos,
}

#[derive(Default)]
pub struct FileTimes {
    skips: Vec<Skip>,
    /// The times that processes have given to files. They are simulated ones already.
    explicit: BTreeSet<Nanos>,
}

impl FileTimes {
    /// Records a new offset. It may wait for the next tick.
    pub fn add_skip(&mut self, offset: Nanos) {
        let at = time::read(libc::CLOCK_REALTIME);
        self.skips.push(Skip { at, offset });
        while offset - self.offset_at(time::read(libc::CLOCK_REALTIME_COARSE)) > MAX_ERROR
            && time::read(libc::CLOCK_REALTIME) >= at
        {
            std::thread::sleep(TICK_POLL_INTERVAL);
        }
    }

    fn offset_at(&self, real: Nanos) -> Nanos {
        let earlier = self.skips.partition_point(|skip| skip.at <= real);
        self.skips[..earlier].last().map_or(0, |skip| skip.offset)
    }

    pub fn enter(&mut self, call: &Call, memory: &Memory) -> Treatment {
        let [first, second, third, ..] = call.arguments;
        match call.number {
            numbers::OPEN => return check_path(first, memory),
            libc::SYS_openat | libc::SYS_openat2 => return check_path(second, memory),
            numbers::UTIME => {
                let seconds = memory.words::<2>(second).into_iter().flatten();
                self.explicit.extend(seconds.map(|seconds| seconds.saturating_mul(SECOND)));
            }
            numbers::UTIMES => self.add_explicit(memory, second, Format::Timeval),
            numbers::FUTIMESAT => self.add_explicit(memory, third, Format::Timeval),
            libc::SYS_utimensat => self.add_explicit(memory, third, Format::Timespec),
            _ if self.skips.is_empty() => {}
            _ => return Treatment::RunAndStop,
        }
        Treatment::Run
    }

    fn add_explicit(&mut self, memory: &Memory, address: u64, format: Format) {
        let words: [i64; 4] = memory.words(address).unwrap_or_default();
        self.explicit.extend(words.as_chunks().0.iter().filter_map(|time| format.decode(*time)));
    }

    /// Converts the times that a successful call has returned.
    pub fn exit(&self, call: &Call, memory: &Memory) {
        match call.number {
            libc::SYS_statx => self.convert::<8>(memory, call.arguments[4] + STATX_TIMES),
            libc::SYS_newfstatat => self.convert::<6>(memory, call.arguments[2] + STAT_TIMES),
            _ => self.convert::<6>(memory, call.arguments[1] + STAT_TIMES),
        }
    }

    fn convert<const WORDS: usize>(&self, memory: &Memory, address: u64) {
        let Some(original) = memory.words::<WORDS>(address) else { return };
        let now = time::read(libc::CLOCK_REALTIME);
        let mut words = original;
        for pair in words.as_chunks_mut().0 {
            if let Some(real) = Format::Timespec.decode(*pair)
                && real <= now
                && !self.explicit.contains(&real)
            {
                *pair = Format::Timespec.encode(real + self.offset_at(real));
            }
        }
        if words != original {
            memory.set_words(address, words);
        }
    }
}

fn check_path(address: u64, memory: &Memory) -> Treatment {
    let mut path = [0; UPTIME.len()];
    memory.read(address, &mut path);
    // The short form is relative to a descriptor of `/proc`.
    if path == UPTIME || path.starts_with(b"uptime\0") {
        Treatment::Unsupported("/proc/uptime")
    } else {
        Treatment::Run
    }
}
