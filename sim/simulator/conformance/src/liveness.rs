//! Conformance checks D1 and D2: a process clears expired deadlines when it wakes, and drops the
//! requests of closed connections.

use seedlog::machine::{Effect, Input, Machine as _};
use seedlog::message::Response;
use seedlog_cluster::cluster::Process;

use super::context::{CheckContext, Step};

/// This many consecutive idle wake-ups count as a busy loop. A few are normal: one wake-up may time
/// out a peer and leave the response to the next.
const MAX_IDLE_WAKES: u32 = 16;

/// Checks that a process of any kind does its due work when it is woken.
#[derive(Clone, Default)]
pub struct Wakes {
    /// The number of consecutive wake-ups that had no effects and left a deadline expired.
    idle: u32,
}

impl Wakes {
    pub fn step(&mut self, step: &Step<'_>, process: &Process, cx: &mut CheckContext<'_>) {
        let is_idle = matches!(step.input, Input::Wake)
            && step.effects.is_empty()
            && process.deadline().is_some_and(|deadline| deadline <= step.now.mono);
        self.idle = if is_idle { self.idle + 1 } else { 0 };
        let is_live = self.idle < MAX_IDLE_WAKES;
        rule!(cx, NoFlood, is_live, "has an expired deadline, but did nothing when woken");
    }
}

/// Checks that a server does not respond on a closed connection. JoinGroup and SyncGroup are
/// exempt: a member stays in the rebalance and gets its response with the other members.
pub fn check_no_response_after_close(step: &Step<'_>, cx: &mut CheckContext<'_>) {
    let counts = |it: &Response| !matches!(it, Response::JoinGroup(_) | Response::SyncGroup(_));
    let given = step
        .effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Respond { response, .. } if counts(response)));
    if given.count() != step.responses.iter().filter(|it| counts(it.response)).count() {
        rule!(cx, AnsweredInTime, false, "sent a response on a closed connection");
    }
}
