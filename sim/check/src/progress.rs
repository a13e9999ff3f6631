//! Shows what `sim check` is doing: as a spinner on a terminal, and otherwise as occasional lines.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::ProgressBar;

use seedlog_commands::command::output::warn;
use seedlog_commands::command::progress::bar;

/// The time between two lines doubles within these limits.
const MIN_SECONDS: u64 = 5;
const MAX_SECONDS: u64 = 60;

pub struct Progress {
    spinner: ProgressBar,
    /// The elapsed seconds at which the next line is due.
    next_line: AtomicU64,
}

impl Progress {
    pub fn start() -> Progress {
        let spinner = bar(0, "{spinner} {elapsed} {prefix}{wide_msg}");
        spinner.enable_steady_tick(Duration::from_millis(100));
        Progress { spinner, next_line: AtomicU64::new(0) }
    }

    /// Says which application or cluster the following stages belong to.
    pub fn set_position(&self, number: usize, total: usize) {
        self.spinner.set_prefix(format!("check {number} of {total}: "));
    }

    pub fn stage(&self, message: String) {
        let elapsed = self.spinner.elapsed().as_secs();
        if self.spinner.is_hidden() && elapsed >= self.next_line.load(Ordering::Relaxed) {
            self.next_line
                .store(elapsed + elapsed.clamp(MIN_SECONDS, MAX_SECONDS), Ordering::Relaxed);
            warn(&format!("sim: {}{message}", self.spinner.prefix()));
        }
        self.spinner.set_message(message);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.spinner.finish_and_clear();
    }
}
