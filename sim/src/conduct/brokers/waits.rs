//! D1: a broker does what is due when it is woken, and answers nobody who has hung up.

use seedlog::message::Request;
use seedlog::time::{Duration, Instant};

use super::Moment;
use crate::conduct::court::Court;
use crate::conduct::leftovers::answers_nobody_in_vain;
use crate::conduct::requests::Turn;

#[derive(Clone, Default)]
pub struct Waits {
    /// The requests that seldom wait until their time is up, each with that time.
    timed: Vec<(Turn, Instant)>,
    /// The last step was a wake-up without effects, which left something due.
    spun: bool,
}

impl Waits {
    pub fn step(&mut self, at: Moment<'_>, has_left: bool, court: &mut Court<'_>) {
        answers_nobody_in_vain(at.step, court);
        let is_idle = at.is_woken() && at.step.effects.is_empty();
        // One wake-up may give up on a peer, and leave the answer to the next.
        let spins = is_idle && at.wakes_by(at.now());
        if std::mem::replace(&mut self.spun, spins) {
            rule!(court, NoFlood, !spins, "has something due, and does nothing when it is woken");
        }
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
