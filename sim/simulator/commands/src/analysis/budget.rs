//! A wall-clock time limit for a search. Simulated runs never read it.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "simulated runs never read this clock"
)]

use seedlog::time::Duration;

#[derive(Clone, Copy, Debug)]
pub struct Budget(std::time::Instant);

impl Budget {
    /// Starts a budget now.
    #[must_use]
    pub fn of(time: Duration) -> Self {
        Budget(std::time::Instant::now() + time)
    }

    #[must_use]
    pub fn is_spent(self) -> bool {
        std::time::Instant::now() >= self.0
    }
}
