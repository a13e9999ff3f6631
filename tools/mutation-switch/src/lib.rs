//! Thread-local switches that enable the mutants in a rewritten core.
//!
//! A switch is read only where its mutant would behave differently from the original code. One run
//! without mutants therefore shows which mutants can change that run: see [`with`].

mod mutant;

use std::cell::Cell;
use std::cmp::Ordering;

pub use mutant::{CATALOG, Kind, MODULES, Mutant, hash};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    /// Off, and read at least once.
    Reached,
    Off,
    On,
}

/// A single event with this many loop iterations is treated as an infinite loop.
const MAX_ITERATIONS: u32 = 2_000_000;
/// How many iterations one execution of a mutant counts as. It may be part of an unbounded
/// recursion, which must reach the limit before the stack overflows.
const ITERATIONS_PER_MUTANT: u32 = 20;

thread_local! {
    static SWITCHES: [Cell<Switch>; 1 << 16] =
        const { [const { Cell::new(Switch::Reached) }; 1 << 16] };
    /// Iterations in the current event. `None` until [`next_event`] is called.
    static ITERATIONS: Cell<Option<u32>> = const { Cell::new(None) };
}

/// Runs `work` with `mutants` enabled. Returns its result and the sorted numbers of the other
/// mutants that it reached.
pub fn with<R>(mutants: &[u16], work: impl FnOnce() -> R) -> (R, Vec<u16>) {
    SWITCHES.with(|all| {
        all.iter().for_each(|switch| switch.set(Switch::Off));
        mutants.iter().for_each(|number| all[usize::from(*number)].set(Switch::On));
        let result = work();
        ITERATIONS.set(None);
        let was_reached =
            |number: &u16| all[usize::from(*number)].replace(Switch::Reached) == Switch::Reached;
        (result, (0..=u16::MAX).filter(was_reached).collect())
    })
}

/// Returns whether the mutant is enabled.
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
            Switch::On => count(ITERATIONS_PER_MUTANT),
            Switch::Off | Switch::Reached => switch.set(Switch::Reached),
        }
        switch.get() == Switch::On
    })
}

/// Evaluates `$new` if the switch is on, and `$old` otherwise. The rewriter leaves macros alone, so
/// neither is mutated.
#[macro_export]
macro_rules! either {
    ($number:literal, $old:expr, $new:expr) => {
        if $crate::on($number) { $new } else { $old }
    };
}

/// Returns `condition`, or `value` if the mutant is enabled.
#[inline]
#[must_use]
pub fn force(number: u16, value: bool, condition: bool) -> bool {
    if condition != value && on(number) { value } else { condition }
}

/// Returns `condition`, negated if the mutant is enabled.
#[inline]
#[must_use]
pub fn negate(number: u16, condition: bool) -> bool {
    condition != on(number)
}

/// Returns whether the ordering of two values satisfies `holds`. The mutant negates the result for
/// equal values.
#[inline]
pub fn compare<A: PartialOrd<B> + ?Sized, B: ?Sized>(
    number: u16,
    holds: impl Fn(Ordering) -> bool,
    left: &A,
    right: &B,
) -> bool {
    left.partial_cmp(right).is_some_and(|order| holds(order) != (order.is_eq() && on(number)))
}

/// Returns the greater or the lesser of two values. The mutant returns the other one.
#[inline]
pub fn extreme<T: Ord>(number: u16, greater: bool, one: T, other: T) -> T {
    if greater != (one != other && on(number)) { one.max(other) } else { one.min(other) }
}

/// Counts one loop iteration.
pub fn count_iteration() {
    count(1);
}

/// Resets the iteration count at the start of an event.
pub fn next_event() {
    ITERATIONS.set(Some(0));
}

fn count(iterations: u32) {
    // Take the count, so that nothing is counted while the panic unwinds.
    if let Some(before) = ITERATIONS.take() {
        assert!(before < MAX_ITERATIONS, "a step does not terminate");
        ITERATIONS.set(Some(before + iterations));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutant_is_reached_only_where_it_changes_the_result() {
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
    #[should_panic = "a step does not terminate"]
    fn infinite_loop_panics() {
        next_event();
        loop {
            count_iteration();
        }
    }
}
