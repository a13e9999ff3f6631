//! A scenario with the settings that [`Scenario`] has no field for.

use std::ops::Deref;
use std::sync::Arc;

use super::model::Scenario;
use super::read::Table;
use super::text::Error;

/// The settings that [`Scenario`] has no field for. Each default leaves a run unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extensions {
    /// Whether faults wait for a moment at which something is at risk. Without the key, a single
    /// run is not aimed, and a sweep decides by seed.
    pub aim: Option<bool>,
    /// Whether an aimed crash also waits for a commit that covers an unfinished record. Without
    /// the key, it does so only in a sweep.
    pub aim_early_commits: Option<bool>,
}

impl Extensions {
    /// Reads all keys.
    pub(super) fn read(root: &mut Table<'_>) -> Result<Extensions, Error> {
        Ok(Extensions {
            aim: root.boolean("aim")?,
            aim_early_commits: root.boolean("aim-early-commits")?,
        })
    }

    /// Reads the only key that a plain [`Scenario`] can keep. The others are then unknown keys.
    pub(super) fn read_aim(root: &mut Table<'_>) -> Result<Extensions, Error> {
        Ok(Extensions { aim: root.boolean("aim")?, ..Extensions::default() })
    }
}

/// A [`Scenario`] with its [`Extensions`]. It accepts every key of the scenario language, and is
/// cheap to clone.
///
/// All fields of `Scenario` are public, so another one would break the code that lists them.
/// [`Scenario::parse`] rejects the keys that it cannot keep.
#[derive(Clone, Debug)]
pub struct ExtendedScenario {
    pub(super) base: Arc<Scenario>,
    pub(super) extensions: Extensions,
}

impl ExtendedScenario {
    /// Returns the scenario without its extensions.
    #[must_use]
    pub fn base(&self) -> &Arc<Scenario> {
        &self.base
    }

    /// Returns the scenario without its extensions, after copying it if it is shared.
    pub fn base_mut(&mut self) -> &mut Scenario {
        Arc::make_mut(&mut self.base)
    }

    /// Discards the extensions.
    #[must_use]
    pub fn into_base(self) -> Scenario {
        Arc::unwrap_or_clone(self.base)
    }

    #[must_use]
    pub fn extensions(&self) -> &Extensions {
        &self.extensions
    }
}

impl Deref for ExtendedScenario {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.base
    }
}

impl From<&Arc<Scenario>> for ExtendedScenario {
    fn from(base: &Arc<Scenario>) -> Self {
        let extensions = Extensions { aim: base.aim(), ..Extensions::default() };
        ExtendedScenario { base: Arc::clone(base), extensions }
    }
}
