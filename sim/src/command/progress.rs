//! Ctrl-C handling, and the progress of a single run.

use std::sync::Once;

use seedlog::time::{Duration, Instant};

pub use crate::analysis::progress::{ProgressBar, bar, interrupt, is_interrupted};
use crate::run::Run;

/// Exit code after Ctrl-C.
pub const INTERRUPTED: u8 = 130;

/// Installs a Ctrl-C handler. The first Ctrl-C stops the work, and finished results are still
/// reported. The second exits immediately.
pub fn catch_ctrl_c() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // Ignore the error on platforms without signals.
        let _ = ctrlc::set_handler(|| {
            if interrupt() {
                std::process::exit(INTERRUPTED.into());
            }
        });
    });
}

/// Installs the Ctrl-C handler, and lets SIGTERM and SIGHUP stop the work as the first Ctrl-C does.
/// A second one does not exit, because `timeout` and a closing terminal send theirs twice.
pub fn catch_ctrl_c_and_termination() {
    static ONCE: Once = Once::new();
    catch_ctrl_c();
    ONCE.call_once(|| {
        seedlog_sim_test::catch_termination(|| {
            interrupt();
        });
    });
}

/// A progress bar for a single run, in simulated time.
pub struct Simulated {
    bar: ProgressBar,
    until: Instant,
}

impl Simulated {
    /// Events between two updates of the bar.
    const PACE: u64 = 4_096;

    #[must_use]
    pub fn of(run: &Run) -> Self {
        // Most runs recover long before their deadline.
        let until = Instant::ZERO + run.scenario.phases.safety + Duration::from_secs(10);
        let template = "{bar:40} {pos} of about {len} s simulated {eta} {msg}";
        Simulated { bar: bar(until.since(Instant::ZERO).as_secs(), template), until }
    }

    pub fn update(&self, run: &Run) {
        if run.world.events().is_multiple_of(Self::PACE) {
            let now = run.world.now().min(self.until);
            self.bar.set_position(now.since(Instant::ZERO).as_secs());
        }
    }

    pub fn end(&self) {
        self.bar.finish_and_clear();
    }
}
