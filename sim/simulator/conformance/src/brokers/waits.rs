//! Conformance check D1: a broker responds to a request at its timeout, and never responds on a
//! closed connection.

use seedlog::message::Request;
use seedlog::time::{Duration, Instant};

use super::StepView;
use crate::context::CheckContext;
use crate::liveness::check_no_response_after_close;
use crate::requests::AttemptId;

#[derive(Clone, Default)]
pub struct Waits {
    /// The requests that rarely reach their timeout, each with its deadline.
    timed: Vec<(AttemptId, Instant)>,
}

impl Waits {
    pub fn step(&mut self, at: StepView<'_>, has_left: bool, cx: &mut CheckContext<'_>) {
        check_no_response_after_close(at.step, cx);
        if has_left {
            return;
        }
        self.timed.retain(|(seq, _)| at.requests.is_waiting(*seq));
        if at.is_woken() && !self.timed.is_empty() {
            let is_allowed =
                self.timed.iter().all(|(_, until)| at.now() < *until && at.wakes_by(*until));
            rule!(cx, AnsweredInTime, is_allowed, "did not respond to a request at its timeout");
        }
        for (seq, request) in at.requests.begun(at.step) {
            self.timed.extend(timeout(request, at).map(|timeout| (seq, at.now() + timeout)));
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the D1 audits cover the other requests")]
fn timeout(request: &Request, at: StepView<'_>) -> Option<Duration> {
    match request {
        Request::DeleteRecords(delete) => Some(delete.timeout),
        Request::ListOffsets(_) | Request::WriteTxnMarkers(_) => Some(at.config().request_timeout),
        _ => None,
    }
}
