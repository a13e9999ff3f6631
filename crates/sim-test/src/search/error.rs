//! Why a search ends without a verdict.

use super::fallback::Fallback;

#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// The results so far are discarded, and the test can begin again with the real clock.
    #[error("--clock simulated: {0}; pass --clock real to test in real time")]
    Clock(#[from] Fallback),
    #[error("{0}")]
    Fatal(String),
}

impl From<String> for SearchError {
    fn from(message: String) -> SearchError {
        SearchError::Fatal(message)
    }
}
