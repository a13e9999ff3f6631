//! Progress bars and the interruption of long searches. Only the command line draws bars.

use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(feature = "cli")]
pub use indicatif::ProgressBar;

static STOP: AtomicBool = AtomicBool::new(false);

/// Stops all searches. Returns whether they were already stopped.
pub fn interrupt() -> bool {
    STOP.swap(true, Ordering::Relaxed)
}

#[must_use]
pub fn is_interrupted() -> bool {
    STOP.load(Ordering::Relaxed)
}

/// Creates a progress bar, which is hidden unless stderr is a terminal.
#[cfg(feature = "cli")]
#[must_use]
pub fn bar(length: u64, template: &str) -> ProgressBar {
    use std::io::IsTerminal as _;

    use indicatif::{ProgressDrawTarget, ProgressStyle};

    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template(template);
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

#[cfg(not(feature = "cli"))]
pub fn bar(_length: u64, _template: &str) -> ProgressBar {
    ProgressBar
}

/// A progress bar that is never drawn.
#[cfg(not(feature = "cli"))]
pub struct ProgressBar;

#[cfg(not(feature = "cli"))]
#[expect(clippy::unused_self, reason = "these are the methods of indicatif's bar")]
impl ProgressBar {
    pub fn inc(&self, _steps: u64) {}

    pub fn set_length(&self, _length: u64) {}

    pub fn set_message(&self, _message: String) {}

    pub fn finish_and_clear(&self) {}
}
