//! The faults at calls to PostgreSQL, an HTTP service or another store.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::{Action, Fault, Target, When};
use crate::call::Call;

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

impl CallPoint {
    pub fn of(call: &Call) -> CallPoint {
        CallPoint {
            dependency: call.operation.dependency.to_string(),
            operation: call.operation.to_string(),
            occurrence: Some(call.occurrence).filter(|number| *number > 1),
        }
    }

    pub fn matches(&self, call: &Call) -> bool {
        self.occurrence.unwrap_or(1) == call.occurrence
            && *self.dependency == *call.operation.dependency
            && self.operation == call.operation.to_string()
    }
}

impl Display for CallPoint {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.operation)?;
        self.occurrence.map_or(Ok(()), |number| write!(f, " (call {number} for an input)"))
    }
}

/// What a proxy does with the message at which a fault fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallEffect {
    Hold,
    Fail,
    Close,
}

impl Fault {
    /// Returns `None` unless the fault applies to its kind of call.
    pub fn call_effect(&self) -> Option<CallEffect> {
        use Action::*;
        if self.call.is_none() || !Target::CALLS.contains(&self.request) {
            return None;
        }
        let is_sql = matches!(self.request, Target::SqlCommit | Target::SqlStatement);
        Some(match (self.action, self.when, self.status) {
            (HttpError | Outage, When::Before, Some(400..600)) if self.request == Target::Http => {
                CallEffect::Fail
            }
            (SerializationFailure, When::Before, None) if is_sql => CallEffect::Fail,
            (Kill | Terminate | Pause, When::Before | When::After, None)
            | (Hold | HoldAll | HoldAndKill, When::Before, None)
            | (SlowResponse, When::After, None) => CallEffect::Hold,
            (LoseResponse, When::After, None) | (Disconnect | Outage, When::Before, None) => {
                CallEffect::Close
            }
            _ => return None,
        })
    }

    /// Names its call, as in `POST /charges to payments`.
    pub(super) fn call_name(&self) -> Option<String> {
        let point = self.call.as_ref()?;
        Some(match self.request {
            Target::SqlCommit => format!("COMMIT of {point}"),
            Target::SqlStatement => point.to_string(),
            Target::Http | Target::Tcp | Target::Kafka(_) | Target::Registry => {
                format!("{point} to {}", point.dependency)
            }
        })
    }
}
