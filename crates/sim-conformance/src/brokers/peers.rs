//! The retry state of a transaction request from one broker to another.

use seedlog::ids::Endpoint;
use seedlog::machine::Input;
use seedlog::time::Instant;
use seedlog::tuning::PEER_RETRY_BACKOFF;

use super::StepView;
use super::links::{Links, PEERS, Purpose, RequestId};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    Due(Instant),
    Sent(RequestId),
    /// No further attempt follows.
    Over,
}

impl Attempt {
    pub fn again(at: StepView<'_>) -> Self {
        Attempt::Due(at.now() + PEER_RETRY_BACKOFF)
    }

    pub fn is_due(self, at: StepView<'_>) -> bool {
        matches!(self, Attempt::Due(due) if due <= at.now())
    }

    pub fn is_lost(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.is_lost(id))
    }

    pub fn is_answered(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.is_answered(id))
    }

    /// Makes the attempt due now if a connection to a peer opened, because the attempt may need it.
    pub fn hurry(&mut self, at: StepView<'_>) {
        if let (Attempt::Due(due), Input::Opened { conn }) = (self, at.step.input)
            && conn.space() == PEERS
        {
            *due = at.now();
        }
    }

    /// Postpones an attempt that was due but not made. Returns `true` if there was no connection
    /// for it.
    pub fn put_off(
        &mut self,
        (to, purpose): (&Endpoint, Purpose),
        at: StepView<'_>,
        links: &mut Links,
    ) -> bool {
        *self = Attempt::again(at);
        links.wanted.push((to.clone(), purpose));
        links.ready(purpose).all(|link| link.to != *to)
    }

    /// Returns whether the broker has a wake-up scheduled for the attempt.
    pub fn is_timed(self, at: StepView<'_>) -> bool {
        if let Attempt::Due(due) = self { at.wakes_by(due) } else { true }
    }
}
