//! The description of a mutant, which the rewriter passes to the runner.

use serde::{Deserialize, Serialize};

/// The file that lists all mutants, in the root of the rewritten workspace.
pub const CATALOG: &str = "mutants.json";

/// The core modules that are mutated.
pub const MODULES: [&str; 7] =
    ["replica", "log", "raft", "controller", "coordinator", "broker", "client"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mutant {
    /// A hash of the file, the function and the change. It is stable when other code changes.
    pub name: String,
    /// The mutant's switch number in this build.
    pub number: u16,
    /// Path relative to `src/`.
    pub file: String,
    pub line: usize,
    pub function: String,
    pub kind: Kind,
    /// The original code.
    pub code: String,
}

impl Mutant {
    #[must_use]
    pub fn module(&self) -> &str {
        self.file.split('/').next().unwrap_or_default()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    Turned,
    OffByOne,
    AlwaysTrue,
    AlwaysFalse,
    EarlyReturn,
    NotUpdated,
    StateKept,
    TimerNotSet,
    EffectLeftOut,
    EffectsSwapped,
    /// A handwritten change that the protocol allows.
    Harmless,
}

impl Kind {
    /// Returns a short description of the change.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Kind::Turned => "inverted",
            Kind::OffByOne => "off by one",
            Kind::AlwaysTrue => "always true",
            Kind::AlwaysFalse => "always false",
            Kind::EarlyReturn => "early return",
            Kind::NotUpdated => "update removed",
            Kind::StateKept => "state not cleared",
            Kind::TimerNotSet => "timer not set",
            Kind::EffectLeftOut => "effect removed",
            Kind::EffectsSwapped => "effects swapped",
            Kind::Harmless => "harmless",
        }
    }
}

/// Hashes text with FNV-1a and a final mixing step. The result is the same on every platform and
/// compiler version.
#[must_use]
pub fn hash(text: &str) -> u64 {
    let take = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325, take);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash ^ (hash >> 32)
}
