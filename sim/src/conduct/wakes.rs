//! D2: a process that is woken does what is due, and then lets time pass.

use seedlog::machine::Input;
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
