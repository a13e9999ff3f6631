//! An application as the simulator hosts it, whatever its type.

use std::fmt;

use seedlog::client::app::journal::Entry;
use seedlog::machine::{Effects, Input, Machine};
use seedlog::time::{Instant, Now};

/// A machine that may be hosted: anything that can be forked and sent between threads.
pub trait Application: Machine + Send + Sync + 'static {
    /// Panics if its state contradicts itself. Called after each of its steps in tests.
    fn check(&self) {}

    /// Rules of conduct want to see its [journal](Self::journal) from now on.
    fn keep_journal(&mut self) {}

    /// What its last step has asked of the clients inside it, if it keeps a journal.
    fn journal(&self) -> Option<&[Entry]> {
        None
    }
}

/// An [`Application`] without its type, so that a world can run machines that users have written.
pub trait HostedApp: Send + Sync {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects);
    fn deadline(&self) -> Option<Instant>;
    fn listens(&self) -> bool;
    fn check(&self);
    fn clone_box(&self) -> Box<dyn HostedApp>;

    /// As [`Application::keep_journal`].
    fn keep_journal(&mut self) {}

    /// As [`Application::journal`].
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
