//! Adds a topic that an application needs besides its inputs and outputs.

use super::error::SpecError;
use super::{Test, add_topic};

impl Test {
    /// Adds a topic to the cluster and to the replay files, unless the test has it.
    pub fn declare_topic(&mut self, name: &str) -> Result<(), SpecError> {
        let mut setup = self.setup.clone();
        add_topic(&mut setup, name)?;
        self.scenario.push_str(&setup.text[self.setup.text.len()..]);
        self.setup = setup;
        Ok(())
    }
}
