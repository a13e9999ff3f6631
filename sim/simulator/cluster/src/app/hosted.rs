//! The interface between the simulator and an application.

use std::fmt;

use seedlog::client::app::journal::Entry;
use seedlog::machine::{Effects, Input, Machine};
use seedlog::time::{Instant, Now};

/// A state machine that the simulator can run. It must support forks and threads.
pub trait Application: Machine + Send + Sync + 'static {
    /// Panics if the internal state is inconsistent. Called after each step when self-checks are
    /// on.
    fn check(&self) {}

    /// Starts keeping a [journal](Self::journal), which conformance checks read.
    fn keep_journal(&mut self) {}

    /// Returns the calls that the last step made to its embedded clients, if it keeps a journal.
    fn journal(&self) -> Option<&[Entry]> {
        None
    }
}

/// A type-erased [`Application`], so that a world can run user-defined state machines.
pub trait HostedApp: Send + Sync {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects);
    fn deadline(&self) -> Option<Instant>;
    fn listens(&self) -> bool;
    fn check(&self);
    fn clone_box(&self) -> Box<dyn HostedApp>;

    /// See [`Application::keep_journal`].
    fn keep_journal(&mut self) {}

    /// See [`Application::journal`].
    fn journal(&self) -> Option<&[Entry]> {
        None
    }
}

impl<A: Application> HostedApp for A {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        Machine::step(self, now, input, out);
    }

    fn deadline(&self) -> Option<Instant> {
        Machine::deadline(self)
    }

    fn listens(&self) -> bool {
        Machine::listens(self)
    }

    fn check(&self) {
        Application::check(self);
    }

    fn clone_box(&self) -> Box<dyn HostedApp> {
        Box::new(self.clone())
    }

    fn keep_journal(&mut self) {
        Application::keep_journal(self);
    }

    fn journal(&self) -> Option<&[Entry]> {
        Application::journal(self)
    }
}

impl Clone for Box<dyn HostedApp> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}

impl fmt::Debug for Box<dyn HostedApp> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HostedApp")
    }
}
