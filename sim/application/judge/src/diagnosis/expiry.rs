//! What locks and markers that expire have in common.

use seedlog::time::Instant;

use super::{Cause, Explanation};
use crate::call::Call;
use crate::history::describe_duration;

/// Returns when what a call has written expires at the earliest.
pub(super) fn deadline(call: &Call) -> Option<Instant> {
    call.has_effect().then_some(call.at + call.expiry?)
}

/// Explains a violation by the expiry of what a call has written.
pub(super) fn expired(cause: Cause, noun: &str, write: &Call) -> Option<Explanation> {
    let text = format!(
        "the {noun} of {} in {} expired after {}",
        write.by,
        write.operation.local_object(),
        describe_duration(write.expiry?)
    );
    Some(Explanation::new(cause, &write.by).with_fact(deadline(write)?, text))
}
