//! What happens to the instances of a trial.

use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use crate::fault::{Class, Fault};
use crate::instance::{Instance, Name};

/// Something that happened to an instance.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Event {
    pub at: Instant,
    pub instance: Instance,
    pub kind: EventKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, strum::IntoStaticStr)]
#[expect(clippy::large_enum_variant, reason = "events are few compared with inputs")]
#[strum(serialize_all = "kebab-case")]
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
    /// It still ran at the end of the grace period after SIGTERM. An `Exited` event follows.
    ShutdownTimedOut,
    /// The test removed it from its groups before its session timeout.
    SessionsExpired,
    /// The test aborted its transaction with this ID before the timeout.
    TransactionAborted(Name),
    /// The test waited for a real cluster to end its sessions.
    SessionsAwaited(Duration),
    /// The test waited for a real cluster to end its transaction.
    TransactionAwaited(Duration),
    /// The test did not replace it until `--check` had run.
    RestartHeld,
    /// The test delayed its next request of a kind, as a step of a fault.
    RequestDelayed(Api, Duration),
    /// The test restarted the broker that had crashed at its request.
    BrokerRestarted,
    /// It sent a request to join its group.
    Joined,
    /// It sent a request to leave its group.
    Left,
    /// It opened a connection to this dependency during an outage.
    Unreachable(Name),
    /// This dependency closed a connection that was idle.
    IdleClosed(Name),
    /// It received an error.
    Error(Api, ErrorCode),
    /// It got SIGTERM because its liveness probe kept getting this.
    ProbeFailed(String),
}

impl Event {
    pub const fn fault(&self) -> Option<&Fault> {
        if let EventKind::Fault(fault) = &self.kind { Some(fault) } else { None }
    }

    /// Returns its fault, unless that only sets the amount or the format of the inputs.
    pub fn disruption(&self) -> Option<&Fault> {
        self.fault().filter(|fault| fault.action.class() != Class::Load)
    }

    /// Returns whether the instance was killed or exited.
    pub fn is_stop(&self) -> bool {
        matches!(&self.kind, EventKind::Fault(fault) if fault.action.kills())
            || matches!(self.kind, EventKind::Exited(_))
    }
}
