//! Names the calls to a store, an HTTP service or another server at which a fault fires.

use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use seedlog_catalog::stores::{StoreKind, store_named};
use serde::{Deserialize, Serialize};

use super::Target;
use crate::call::Call;

/// Follows the operation of a point that has only the reads that lock rows.
const LOCKING: &str = " with a lock";

/// A call to a database or an API.
// Replay files store this, so fields can only be added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.fault.call")]
pub struct CallPoint {
    /// The name of the store or the API, such as `PostgreSQL`.
    pub dependency: String,
    /// The kind of call, such as `UPDATE accounts`.
    pub operation: String,
    /// Which of several such calls for one input it is, if not the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub occurrence: Option<usize>,
}

/// The request at which a race stops a second handler, so that the delayed one can finish first.
// Replay files store this, so fields can only be added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.fault.other")]
pub struct OtherHandler {
    /// The process of that handler.
    pub process: String,
    /// The request, such as `COMMIT`.
    #[schemars(with = "String")]
    pub request: Target,
    /// The call that the request belongs to, with the keys of `[test.fault.call]`.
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
