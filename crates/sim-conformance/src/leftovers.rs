//! D1, D2: nothing outlives its cause: no deadline its wake-up, and no request its client.

use seedlog::machine::{Effect, Input, Machine as _};
use seedlog::message::Response;
use seedlog_sim_cluster::cluster::Process;

use super::court::{Court, Step};

/// So many idle wake-ups are a loop in which time stands still. A few are none: one may give up on
/// a peer, and leave the answer to the next.
const SPINS: u32 = 16;

/// A process of any kind does what is due when it is woken.
#[derive(Clone, Default)]
pub struct Wakes {
    /// In a row: those that had no effects, and left something due.
    idle: u32,
}

impl Wakes {
    pub fn step(&mut self, step: &Step<'_>, process: &Process, court: &mut Court<'_>) {
        let is_idle = matches!(step.input, Input::Wake)
            && step.effects.is_empty()
            && process.deadline().is_some_and(|due| due <= step.now.mono);
        self.idle = if is_idle { self.idle + 1 } else { 0 };
        let does = self.idle < SPINS;
        rule!(court, NoFlood, does, "has something due, and does nothing when it is woken");
    }
}

/// A server forgets the requests of a connection that has ended. But a member stays in a round of
/// its group, and is answered with all others.
pub fn answers_nobody_in_vain(step: &Step<'_>, court: &mut Court<'_>) {
    let counts = |it: &Response| !matches!(it, Response::JoinGroup(_) | Response::SyncGroup(_));
    let given = step
        .effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Respond { response, .. } if counts(response)));
    if given.count() != step.answers.iter().filter(|it| counts(it.response)).count() {
        rule!(court, AnsweredInTime, false, "answers a client that has hung up");
    }
}
