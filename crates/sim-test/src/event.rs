//! What happens to the instances of a trial.

use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;

use crate::fault::Fault;
use crate::history::Name;

/// Something that happened to an instance.
#[derive(Clone, Debug)]
pub struct Event {
    pub at: Instant,
    pub instance: Name,
    pub kind: EventKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    Started,
    Fault(Fault),
    /// It continued after a pause.
    Resumed,
    /// It got SIGTERM after this time without progress.
    Unresponsive(Duration),
    /// It got SIGTERM, to show whether a restart delivers missing outputs.
    Restarted,
    /// Its processes ended, for this reason. A kill has only its fault.
    Exited(String),
    /// It asked to join its group.
    Joined,
    /// It received an error.
    Error(Api, ErrorCode),
}

impl Event {
    /// Returns whether the instance was killed or exited.
    pub fn is_stop(&self) -> bool {
        matches!(&self.kind, EventKind::Fault(fault) if fault.action.kills())
            || matches!(self.kind, EventKind::Exited(_))
    }
}
