//! Finds the valid requests that an application has rejected for good after a temporary failure.

use seedlog::error::ErrorCode;

use crate::baseline::Baseline;
use crate::call::{CallError, ErrorKind};
use crate::history::{History, Submission};
use crate::instance::Instance;

/// Returns the instance that called an input invalid when its last send or call had failed. Without
/// such a failure, the reason may be a stock that has run out.
pub fn wrongly_rejected_by<'h>(
    baseline: &Baseline,
    history: &'h History,
    input: usize,
) -> Option<&'h Instance> {
    let Some(Submission::Invalid { at, by, .. }) = &history.inputs()[input].submission else {
        return None;
    };
    let send = history.batches_of(input).rfind(|batch| batch.by == *by && batch.at <= *at);
    let call = history.calls_of(input).rfind(|call| call.by == *by && call.at <= *at);
    let has_failed = if send.map(|batch| batch.at) > call.map(|call| call.at) {
        // A sender cannot expect that a missing permission is temporary.
        send?.failure()?.error != ErrorCode::TopicAuthorizationFailed
    } else {
        is_temporary(&call?.failure.as_ref()?.error)
    };
    (has_failed && baseline.history.inputs()[input % baseline.count()].is_accepted()).then_some(by)
}

fn is_temporary(error: &CallError) -> bool {
    matches!(error, CallError::Disconnected | CallError::Status(408 | 429 | 500..))
        || error
            .kind()
            .is_some_and(|kind| !matches!(kind, ErrorKind::DuplicateKey | ErrorKind::PartialBulk))
}
