//! D1: a broker answers a request when its time is up, and nobody who has hung up.

use seedlog::message::Request;
use seedlog::time::{Duration, Instant};

use super::Moment;
use crate::court::Court;
use crate::leftovers::answers_nobody_in_vain;
use crate::requests::Turn;

#[derive(Clone, Default)]
pub struct Waits {
    /// The requests that seldom wait until their time is up, each with that time.
    timed: Vec<(Turn, Instant)>,
}

impl Waits {
    pub fn step(&mut self, at: Moment<'_>, has_left: bool, court: &mut Court<'_>) {
        answers_nobody_in_vain(at.step, court);
        if has_left {
            return;
        }
        self.timed.retain(|(turn, _)| at.requests.is_waiting(*turn));
        if at.is_woken() && !self.timed.is_empty() {
            let may = self.timed.iter().all(|(_, until)| at.now() < *until && at.wakes_by(*until));
            rule!(court, AnsweredInTime, may, "lets a request wait when its time is up");
        }
        for (turn, request) in at.requests.begun(at.step) {
            self.timed.extend(patience(request, at).map(|patience| (turn, at.now() + patience)));
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the audits of D1 do for the others")]
fn patience(request: &Request, at: Moment<'_>) -> Option<Duration> {
    match request {
        Request::DeleteRecords(delete) => Some(delete.timeout),
        Request::ListOffsets(_) | Request::WriteTxnMarkers(_) => Some(at.config().request_timeout),
        _ => None,
    }
}
