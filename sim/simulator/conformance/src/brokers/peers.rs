//! The retry state of a transaction request from one broker to another.

use seedlog::ids::Endpoint;
use seedlog::machine::Input;
use seedlog::time::Instant;
use seedlog::tuning::PEER_RETRY_BACKOFF;

use super::StepView;
use super::links::{Links, PEERS, Purpose, RequestId};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    Scheduled(Instant),
    Sent(RequestId),
    /// No further attempt follows.
    Over,
}

impl Attempt {
    pub fn again(at: StepView<'_>) -> Self {
        Attempt::Scheduled(at.now() + PEER_RETRY_BACKOFF)
    }

    pub fn is_ready(self, at: StepView<'_>) -> bool {
        matches!(self, Attempt::Scheduled(deadline) if deadline <= at.now())
    }

    pub fn is_lost(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.is_lost(id))
    }

    pub fn has_response(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.has_response(id))
    }

    /// Makes the attempt due now if a connection to a peer opened, because the attempt may need it.
    pub fn expedite(&mut self, at: StepView<'_>) {
        if let (Attempt::Scheduled(deadline), Input::Opened { conn }) = (self, at.step.input)
            && conn.space() == PEERS
        {
            *deadline = at.now();
        }
    }

    /// Postpones an attempt that was due but not made. Returns `true` if there was no connection
    /// for it.
    pub fn postpone(
        &mut self,
        to: &Endpoint,
        purpose: Purpose,
        at: StepView<'_>,
        links: &mut Links,
    ) -> bool {
        *self = Attempt::again(at);
        links.needed.push((to.clone(), purpose));
        links.ready(purpose).all(|link| link.to != *to)
    }

    /// Returns whether the broker has a wake-up scheduled for the attempt.
    pub fn is_timed(self, at: StepView<'_>) -> bool {
        if let Attempt::Scheduled(deadline) = self { at.wakes_by(deadline) } else { true }
    }
}
