//! The interface through which checkers, traces and histories watch a world.

use seedlog::ids::CallId;
use seedlog::machine::{Effect, Input};
use seedlog::op::Outcome;

use super::{Node, ProcessId, World};

/// Hooks around every event. All do nothing by default; `()` observes nothing.
pub trait Observer<N: Node> {
    /// Called before an input is delivered. The process has not changed yet.
    fn delivered(&mut self, _world: &World<N>, _process: ProcessId, _input: &Input) {}

    /// Called after a step or a start, before its effects are applied in this order.
    fn effects(&mut self, _world: &World<N>, _process: ProcessId, _effects: &[Effect]) {}

    /// Called when a process starts, ends, pauses, resumes or is wiped. A start is reported before
    /// its effects.
    fn lifecycle(&mut self, _world: &World<N>, _process: ProcessId, _change: Lifecycle) {}

    /// Called when a client API call returns.
    fn returned(
        &mut self,
        _world: &World<N>,
        _process: ProcessId,
        _call: CallId,
        _outcome: &Outcome,
    ) {
    }
}

impl<N: Node> Observer<N> for () {}

/// A lifecycle change of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lifecycle {
    Started,
    /// The process crashed and the page cache survives. Pending calls never return.
    Crashed,
    /// The machine lost power. The disk already has only what survived.
    PowerLost,
    /// The process stopped itself.
    Halted,
    Paused,
    Resumed,
    /// The disk was emptied.
    Wiped,
}
