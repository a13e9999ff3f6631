//! What the rewriter tells the hunt of each mistake.

use serde::{Deserialize, Serialize};

/// The file with all mistakes of a rewritten tree, at its top.
pub const CATALOGUE: &str = "mistakes.json";

/// The rooms of the core that get mistakes.
pub const ROOMS: [&str; 7] =
    ["replica", "log", "raft", "controller", "coordinator", "broker", "client"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mistake {
    /// A hash of its file, its function and its change: it stays when other code changes.
    pub name: String,
    /// Of its switch, in this build.
    pub number: u16,
    /// Below `src/`.
    pub file: String,
    pub line: usize,
    pub function: String,
    pub kind: Kind,
    /// The correct code.
    pub code: String,
}

impl Mistake {
    #[must_use]
    pub fn room(&self) -> &str {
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
}

impl Kind {
    /// What is done to the code.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Kind::Turned => "turned",
            Kind::OffByOne => "off by one",
            Kind::AlwaysTrue => "always true",
            Kind::AlwaysFalse => "always false",
            Kind::EarlyReturn => "returns before",
            Kind::NotUpdated => "not updated",
            Kind::StateKept => "state kept",
            Kind::TimerNotSet => "timer not set",
            Kind::EffectLeftOut => "effect left out",
            Kind::EffectsSwapped => "after the next effect",
        }
    }
}

/// FNV-1a, mixed at the end: the same on every machine and with every compiler.
#[must_use]
pub fn hash(text: &str) -> u64 {
    let take = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325, take);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash ^ (hash >> 32)
}
