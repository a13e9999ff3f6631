//! A request about a transaction that a broker takes to another one, attempt after attempt.

use seedlog::ids::Endpoint;
use seedlog::machine::Input;
use seedlog::time::{Duration, Instant};

use super::Moment;
use super::links::{Links, PEERS, Purpose, RequestId};

/// Between two attempts.
const REST: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    Due(Instant),
    Sent(RequestId),
    /// No other one follows.
    Over,
}

impl Attempt {
    pub fn again(at: Moment<'_>) -> Self {
        Attempt::Due(at.now() + REST)
    }

    pub fn is_due(self, at: Moment<'_>) -> bool {
        matches!(self, Attempt::Due(due) if due <= at.now())
    }

    pub fn is_lost(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.is_lost(id))
    }

    pub fn is_answered(self, links: &Links) -> bool {
        matches!(self, Attempt::Sent(id) if links.is_answered(id))
    }

    /// A new connection may be the one that it has waited for.
    pub fn hurry(&mut self, at: Moment<'_>) {
        if let (Attempt::Due(due), Input::Opened { conn }) = (self, at.step.input)
            && conn.space() == PEERS
        {
            *due = at.now();
        }
    }

    /// One that was due has not been made. True if a connection has lacked for it.
    pub fn put_off(
        &mut self,
        (to, purpose): (&Endpoint, Purpose),
        at: Moment<'_>,
        links: &mut Links,
    ) -> bool {
        *self = Attempt::again(at);
        links.wanted.push((to.clone(), purpose));
        links.ready(purpose).all(|link| link.to != *to)
    }

    /// Whether the broker will be woken for it.
    pub fn is_timed(self, at: Moment<'_>) -> bool {
        if let Attempt::Due(due) = self { at.wakes_by(due) } else { true }
    }
}
