//! D1, D2: nothing outlives its cause: no deadline its wake-up, and no request its client.

use seedlog::machine::{Effect, Input};
use seedlog::message::Response;
use seedlog::time::Instant;

use super::court::{Court, Step};

/// So many wake-ups in a row at one moment are a deadline that stays in the past.
const SPIN: u32 = 1_000;

#[derive(Clone, Default)]
pub struct Wakes {
    last: Instant,
    /// In a row at that moment, and without effects.
    idle: u32,
}

impl Wakes {
    pub fn step(&mut self, step: &Step<'_>, court: &mut Court<'_>) {
        let is_idle = matches!(step.input, Input::Wake) && step.effects.is_empty();
        self.idle = if is_idle && self.last == step.now.mono { self.idle + 1 } else { 0 };
        self.last = step.now.mono;
        if self.idle == SPIN {
            rule!(court, NoFlood, false, "wakes itself again and again, and does nothing");
        }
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
