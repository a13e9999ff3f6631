//! What a test claims about the application.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// What can go wrong with an input. A claim limits each kind.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, Deserialize, Serialize,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Kind {
    Lost,
    Duplicated,
    Reordered,
    Changed,
    Stuck,
}

impl Kind {
    pub const ALL: [Kind; 5] =
        [Kind::Lost, Kind::Duplicated, Kind::Reordered, Kind::Changed, Kind::Stuck];

    pub fn key(self) -> &'static str {
        self.into()
    }

    /// Returns the most inputs of this kind that the claims allow, if they limit it.
    pub fn bound(self, claims: &[Claim]) -> Option<u64> {
        claims.iter().find(|claim| claim.kind == self).map(|claim| claim.max)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Claim {
    pub kind: Kind,
    pub max: u64,
}

impl Display for Claim {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let relation = if self.max == 0 { "=" } else { "<=" };
        write!(f, "{} {relation} {}", self.kind.key(), self.max)
    }
}

/// Returns the highest number of inputs that any claim allows to go wrong.
pub fn highest_bound(claims: &[Claim]) -> usize {
    let highest = claims.iter().map(|claim| claim.max).max().unwrap_or(0);
    highest.try_into().unwrap_or(usize::MAX)
}
