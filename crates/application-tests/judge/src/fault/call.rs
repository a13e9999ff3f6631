//! Names the calls to a store, an HTTP service or another server at which a fault fires.

use std::fmt::{self, Display, Formatter};

use seedlog_catalog::stores::{StoreKind, store_named};
use serde::{Deserialize, Serialize};

use super::Target;
use crate::call::Call;

/// Follows the operation of a point that has only the reads that lock rows.
const LOCKING: &str = " with a lock";

/// The calls at which a fault fires. Replay files store this.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CallPoint {
    pub dependency: String,
    pub operation: String,
    /// Which of several such calls for one input it is, if not the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub occurrence: Option<usize>,
}

/// The request before which the second handler of a race stops. Replay files store this.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct OtherHandler {
    pub process: String,
    pub request: Target,
    pub call: CallPoint,
}

impl CallPoint {
    pub fn of(call: &Call) -> CallPoint {
        CallPoint {
            dependency: call.operation.dependency.to_string(),
            operation: call.operation.to_string(),
            occurrence: Some(call.occurrence).filter(|number| *number > 1),
        }
    }

    pub fn product(&self) -> Option<&'static StoreKind> {
        store_named(&self.dependency)
    }

    /// Leaves out the reads of the same table that take no lock.
    pub fn locking(&self) -> CallPoint {
        CallPoint { operation: format!("{}{LOCKING}", self.operation), ..self.clone() }
    }

    pub fn matches(&self, call: &Call) -> bool {
        self.occurrence.unwrap_or(1) == call.occurrence && self.has_operation_of(call)
    }

    /// Unlike `matches`, this is also true of a retry.
    pub fn has_operation_of(&self, call: &Call) -> bool {
        let locking = self.operation.strip_suffix(LOCKING).filter(|_| call.locks_rows);
        *self.dependency == *call.operation.dependency
            && call.is_named(locking.unwrap_or(&self.operation))
    }
}

impl Display for CallPoint {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.operation)?;
        self.occurrence.map_or(Ok(()), |number| write!(f, " (call {number} for an input)"))
    }
}
