//! The faults at each kind of call. A plan keeps those that the dependency can have there.

use crate::fault::Action::{self, *};
use crate::fault::When::{self, After, Before};

/// The calls at which a fault is essential.
#[derive(Clone, Copy)]
pub enum Essential {
    Always,
    /// Not at the further commands of a store, each of which is a transaction of its own. Another
    /// essential fault tests the same error handling there.
    ExceptAtFurtherCommands,
    /// Only at commands, whose drivers hide a single failure with a retry.
    AtCommands,
    /// Only at the first write of a process to each dependency.
    AtMainCall,
    Never,
}

#[derive(Clone, Copy)]
pub struct Template {
    pub action: Action,
    pub when: When,
    pub status: Option<u16>,
    pub is_repeated: bool,
    pub essential: Essential,
}

const fn template(action: Action, when: When, essential: Essential) -> Template {
    Template { action, when, status: None, is_repeated: false, essential }
}

const fn essential(action: Action, when: When) -> Template {
    template(action, when, Essential::Always)
}

const fn optional(action: Action, when: When) -> Template {
    template(action, when, Essential::Never)
}

impl Template {
    const fn repeated(self) -> Template {
        Template { is_repeated: true, ..self }
    }

    const fn status(self, status: u16) -> Template {
        Template { status: Some(status), ..self }
    }
}

/// The faults at a commit, and at an HTTP or TCP request that may have an effect.
pub const AT_EFFECT: &[Template] = &[
    essential(Kill, Before),
    essential(Kill, After),
    essential(LoseResponse, After),
    essential(SerializationFailure, Before),
    essential(HttpError, Before).status(500),
    essential(Disconnect, Before),
    essential(UnknownCommit, After),
    essential(HttpError, After).status(504),
    essential(HoldAll, Before),
    essential(Pause, Before),
    essential(HttpError, Before).status(429),
    essential(HttpError, Before).status(503),
    template(Hold, Before, Essential::ExceptAtFurtherCommands),
    essential(HoldAndKill, Before),
    essential(Outage, Before),
    essential(Outage, Before).status(503),
    template(SlowResponse, After, Essential::ExceptAtFurtherCommands),
    optional(RepeatedError, Before),
    optional(ReplacedPrimary, Before),
    optional(Pause, After),
    optional(Terminate, Before),
    optional(Terminate, After),
    optional(Outage, Before).status(500),
    optional(Outage, Before).status(429),
    optional(HttpError, Before).status(408),
    optional(HttpError, After).status(502),
];
pub const AT_READ: &[Template] = &[
    essential(Disconnect, Before),
    essential(HttpError, Before).status(500),
    essential(Pause, After),
    template(ReplacedPrimary, Before, Essential::AtCommands),
    optional(HttpError, Before).status(429),
    optional(Kill, After),
    optional(Outage, Before),
    optional(Outage, Before).status(503),
    optional(SlowResponse, After),
];
/// The faults at a change in a replication stream. Its reader must connect again, and resume.
pub const AT_CHANGE: &[Template] = &[
    essential(Disconnect, Before),
    essential(Kill, After),
    essential(Outage, Before),
    optional(Pause, After),
    optional(SlowResponse, After),
];
/// A confirmation may come from a timer, and then need not come in a round.
pub const AT_CONFIRMATION: &[Template] = &[optional(Kill, After), optional(Disconnect, Before)];
/// The faults at a statement that writes. An application may handle its errors apart from those of
/// the commit.
pub const AT_STATEMENT: &[Template] = &[
    essential(SerializationFailure, Before),
    optional(Disconnect, Before),
    optional(LockTimeout, Before),
];
/// The further faults at a later write of a transaction, which may remain open without that write.
pub const AT_LATER_WRITE: &[Template] = &[essential(LockTimeout, Before)];
/// The faults at an item of a bulk write, and at a route with a failure response.
pub const AT_ITEM: &[Template] = &[
    essential(PartialFailure, Before),
    template(PartialFailure, Before, Essential::ExceptAtFurtherCommands).repeated(),
];
/// The further faults at the first write of a transaction, which outlast limited retries.
pub const AT_FIRST_WRITE: &[Template] = &[
    essential(RepeatedError, Before),
    essential(ReadOnly, Before),
    template(ReplacedPrimary, Before, Essential::AtMainCall),
];
/// The further faults at `SELECT ... FOR UPDATE`, which is where a conflict surfaces.
pub const AT_LOCKING_READ: &[Template] = &[
    essential(SerializationFailure, Before),
    essential(RepeatedError, Before),
    optional(LockTimeout, Before),
];
/// The faults at a framework's own calls, such as those for its migrations and locks.
pub const AT_BOOKKEEPING: &[Template] = &[optional(Disconnect, Before)];
