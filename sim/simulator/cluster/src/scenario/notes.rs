//! What a user should know about how their settings were read.

use std::collections::BTreeSet;

use super::text::Error;

/// The settings that a run does not apply as given, and the values that it had to assume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes {
    /// Settings that can affect delivery but are not applied as given.
    pub warnings: Vec<Error>,
    /// The names of the given settings that have no effect on delivery.
    pub irrelevant: BTreeSet<String>,
    /// What the configuration files leave open, and the value that is simulated.
    pub assumptions: Vec<String>,
}

impl Notes {
    pub(super) fn warn(&mut self, warning: &Error) {
        if !self.warnings.contains(warning) {
            self.warnings.push(warning.clone());
        }
    }
}
