//! Progress bars and Ctrl-C handling for long-running commands.

use std::io::IsTerminal as _;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use seedlog::time::{Duration, Instant};

use crate::run::Run;

/// Exit code after Ctrl-C.
pub const INTERRUPTED: u8 = 130;

static STOP: AtomicBool = AtomicBool::new(false);

/// Installs a Ctrl-C handler. The first Ctrl-C stops the work, and finished results are still
/// reported. The second exits immediately.
pub fn catch_ctrl_c() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // Ignore the error on platforms without signals.
        let _ = ctrlc::set_handler(|| {
            if STOP.swap(true, Ordering::Relaxed) {
                std::process::exit(INTERRUPTED.into());
            }
        });
    });
}

#[must_use]
pub fn is_interrupted() -> bool {
    STOP.load(Ordering::Relaxed)
}

/// Creates a progress bar, which is hidden unless stderr is a terminal.
#[must_use]
pub fn bar(length: u64, template: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template(template);
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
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
