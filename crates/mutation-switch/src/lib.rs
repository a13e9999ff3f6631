//! The switches behind which a rewritten core keeps its mistakes. Each thread has its own.
//!
//! A switch is asked only where its mistake would do something else than the correct code. So one
//! run without mistakes tells which of them can change that run at all: see [`with`].

mod mistake;

use std::cell::Cell;
use std::cmp::Ordering;

pub use mistake::{CATALOGUE, Kind, Mistake, ROOMS, hash};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    /// Off, and it has been asked.
    Reached,
    Off,
    On,
}

/// So many turns of loops in one event are taken for a loop that never ends.
const TURNS: u32 = 2_000_000;
/// What a mistake that is made counts for among them: it may be a call that never returns, and
/// the stack has to last.
const TURNS_OF_A_MISTAKE: u32 = 20;

thread_local! {
    static SWITCHES: [Cell<Switch>; 1 << 16] =
        const { [const { Cell::new(Switch::Reached) }; 1 << 16] };
    /// Those of this event. Not counted until [`next_event`] was called.
    static TURNED: Cell<Option<u32>> = const { Cell::new(None) };
}

/// Does `work` with these mistakes. Also tells which others would have made a difference, in order.
pub fn with<R>(mistakes: &[u16], work: impl FnOnce() -> R) -> (R, Vec<u16>) {
    SWITCHES.with(|all| {
        all.iter().for_each(|switch| switch.set(Switch::Off));
        mistakes.iter().for_each(|number| all[usize::from(*number)].set(Switch::On));
        let result = work();
        TURNED.set(None);
        let was_reached =
            |number: &u16| all[usize::from(*number)].replace(Switch::Reached) == Switch::Reached;
        (result, (0..=u16::MAX).filter(was_reached).collect())
    })
}

/// Whether that mistake is made.
#[inline]
#[must_use]
pub fn on(number: u16) -> bool {
    SWITCHES.with(|all| all[usize::from(number)].get()) != Switch::Reached && reach(number)
}

#[cold]
fn reach(number: u16) -> bool {
    SWITCHES.with(|all| {
        let switch = &all[usize::from(number)];
        match switch.get() {
            Switch::On => count(TURNS_OF_A_MISTAKE),
            Switch::Off | Switch::Reached => switch.set(Switch::Reached),
        }
        switch.get() == Switch::On
    })
}

/// A condition, or by mistake always `value`.
#[inline]
#[must_use]
pub fn force(number: u16, value: bool, condition: bool) -> bool {
    if condition != value && on(number) { value } else { condition }
}

/// A condition, or by mistake its opposite.
#[inline]
#[must_use]
pub fn turn(number: u16, condition: bool) -> bool {
    condition != on(number)
}

/// Whether the order of two values `holds`; by mistake the opposite if they are equal.
#[inline]
pub fn compare<A: PartialOrd<B> + ?Sized, B: ?Sized>(
    number: u16,
    holds: impl Fn(Ordering) -> bool,
    left: &A,
    right: &B,
) -> bool {
    left.partial_cmp(right).is_some_and(|order| holds(order) != (order.is_eq() && on(number)))
}

/// The greater or the lesser of two values; by mistake the other one.
#[inline]
pub fn extreme<T: Ord>(number: u16, greater: bool, one: T, other: T) -> T {
    if greater != (one != other && on(number)) { one.max(other) } else { one.min(other) }
}

/// A loop goes round once more.
pub fn again() {
    count(1);
}

/// Loops are counted anew.
pub fn next_event() {
    TURNED.set(Some(0));
}

fn count(turns: u32) {
    // Taken, so that nothing is counted after the panic.
    if let Some(before) = TURNED.take() {
        assert!(before < TURNS, "a step never ends");
        TURNED.set(Some(before + turns));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_reached_only_where_it_would_make_a_difference() {
        let code = || {
            let below = [compare(1, Ordering::is_lt, &3, &4), compare(2, Ordering::is_lt, &4, &4)];
            let forced = [force(3, true, true), force(4, true, false)];
            (below, forced, [extreme(5, true, 7, 7), extreme(6, true, 7, 8)])
        };
        assert_eq!(with(&[], code), (([true, false], [true, false], [7, 8]), vec![2, 4, 6]));
        assert_eq!(with(&[1, 3, 5], code).0, code());
        assert_eq!(with(&[2, 4, 6], code).0, ([true, true], [true, true], [7, 7]));
    }

    #[test]
    #[should_panic = "a step never ends"]
    fn a_loop_without_end_panics() {
        next_event();
        loop {
            again();
        }
    }
}
