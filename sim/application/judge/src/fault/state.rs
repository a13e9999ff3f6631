//! How far an instance had come with an input when it was killed.

use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of an input that made a kill harmful.
// Replay files store this, so fields can only be added.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.fault.state")]
pub struct InputState {
    /// How many of its outputs are written.
    #[schemars(with = "String", extend("enum" = [Written::None, Written::Some, Written::All]))]
    pub written: Written,
    /// Whether a commit of offsets has passed it.
    pub committed: bool,
}

/// How many of the writes that an input has without faults have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Written {
    None,
    Some,
    All,
}

impl InputState {
    /// Returns whether the writes and the commit disagree, so that a kill can do harm.
    pub const fn is_in_progress(self) -> bool {
        match self.written {
            Written::None => self.committed,
            Written::Some => true,
            Written::All => !self.committed,
        }
    }
}

impl Display for InputState {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let input = if self.committed { "a committed input" } else { "an uncommitted input" };
        let amount = match self.written {
            Written::None => "none",
            Written::Some => "only some",
            Written::All => "all",
        };
        write!(f, "{input} with {amount} of its writes")
    }
}
