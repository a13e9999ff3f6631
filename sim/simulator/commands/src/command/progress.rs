//! Ctrl-C handling, and the progress of a single run.

use std::sync::Once;

use seedlog::time::Instant;

pub use crate::analysis::progress::{bar, interrupt, is_interrupted};
use crate::execute::advance;
use crate::run::{Report, Run};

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

/// Runs to the end, with a progress bar in simulated time.
pub fn finish_with_bar(mut run: Run) -> Report {
    /// Events between two updates of the bar.
    const INTERVAL: u64 = 4_096;
    // Most runs recover long before their deadline.
    let seconds = run.scenario.phases.safety.as_secs() + 10;
    let bar = bar(seconds, "{bar:40} {pos} of about {len} s simulated {eta} {msg}");
    let report = advance(&mut run, |run| {
        if run.world.events().is_multiple_of(INTERVAL) {
            bar.set_position(run.world.now().since(Instant::ZERO).as_secs().min(seconds));
        }
        true
    });
    bar.finish_and_clear();
    report
}
