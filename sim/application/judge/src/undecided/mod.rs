//! Why a test is undecided. Each reason has a stable identifier, which `sim describe` explains.

mod catalog;

use std::fmt::{self, Display, Formatter};

use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

pub use catalog::{ReasonId, SECTIONS};

/// The reasons about one subject.
pub struct Section {
    pub title: &'static str,
    /// What applies to all of them.
    pub introduction: &'static str,
    pub reasons: &'static [ReasonId],
}

/// A reason, with the message that has the details of one test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UndecidedReason {
    pub id: ReasonId,
    pub text: String,
}

impl ReasonId {
    /// Returns the identifier in reports and in JSON.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn with(self, text: impl Into<String>) -> UndecidedReason {
        UndecidedReason { id: self, text: text.into() }
    }
}

impl UndecidedReason {
    /// Puts a text before its message.
    #[must_use]
    pub fn prefixed(&self, prefix: &str) -> UndecidedReason {
        self.id.with(format!("{prefix}{self}"))
    }
}

impl Display for UndecidedReason {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Older recordings have only the message.
impl<'de> Deserialize<'de> for UndecidedReason {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<UndecidedReason, D::Error> {
        from.deserialize_any(ReasonVisitor)
    }
}

struct ReasonVisitor;

impl<'de> Visitor<'de> for ReasonVisitor {
    type Value = UndecidedReason;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a reason")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<UndecidedReason, E> {
        Ok(ReasonId::OldRecording.with(text))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<UndecidedReason, A::Error> {
        #[derive(Deserialize)]
        struct Fields {
            id: ReasonId,
            text: String,
        }
        let Fields { id, text } = Fields::deserialize(MapAccessDeserializer::new(map))?;
        Ok(id.with(text))
    }
}
