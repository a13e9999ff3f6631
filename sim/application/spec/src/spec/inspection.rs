//! What a rerun looks at in the application.

use std::collections::BTreeSet;

use seedlog_judge::trial::Runtime;

use super::Test;
use crate::diagnosis::{Arrival, SentRequest};

#[derive(Clone, Debug)]
pub enum Inspection {
    /// The trial ends at a hang, with a dump of the threads.
    Hang,
    /// It ends with such a dump while a request waits for its response.
    Request { request: SentRequest, runtimes: BTreeSet<Runtime> },
    /// Every instance has a debug agent, which changes the timing.
    Agents,
    /// They have them too, and the trial waits for the user's debugger before an input arrives.
    Arrival { arrival: Arrival, runtime: Runtime },
}

impl Test {
    /// Makes a replay run its failing trial again, and wait for a debugger in it.
    pub fn use_debugger(&mut self) {
        self.debugger = Some(Default::default());
    }
}
