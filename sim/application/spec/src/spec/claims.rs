//! Combines the claims of the scenario with `changed`, `stuck` and `recovery`, which only
//! `sim test` has.

use std::time::Duration;

use seedlog_cluster::scenario::claims::{self, ClaimKind, Scope};

use super::error::SpecError;
use super::{Spec, Test};
use crate::claim::{Claim, Kind};

const RECOVERY: &str = "recovery";

/// Whether a test with the default claims compares totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Totals {
    Unexamined,
    /// The test has added the claim.
    Compared,
    /// That has not helped.
    Incomparable,
}

/// The values of `--claim`.
#[derive(Default)]
pub struct Options {
    /// The bound of `changed`.
    pub changed: Option<u64>,
    pub recovery: Option<Duration>,
    /// The others, as overrides of the scenario.
    pub overrides: Vec<String>,
}

pub fn options(spec: &Spec) -> Result<Options, SpecError> {
    let mut options = Options::default();
    // In a file, as on the command line, one value can have several claims.
    for claim in spec.claim.iter().flat_map(|claims| claims.split(',')).map(str::trim) {
        let invalid = || SpecError::ClaimSyntax { claim: claim.into() };
        let (name, bound) = claim.split_once('=').ok_or_else(invalid)?;
        let name = name.strip_suffix('<').unwrap_or(name);
        if name.trim() == RECOVERY {
            let time = humantime::parse_duration(bound.trim());
            options.recovery =
                Some(time.map_err(|_| SpecError::RecoverySyntax { claim: claim.into() })?);
        } else if name.trim() == Kind::Changed.key() {
            options.changed = Some(bound.trim().parse().map_err(|_| invalid())?);
        } else if name.trim() == Kind::Stuck.key() {
            if bound.trim() != "0" {
                return Err(SpecError::StuckBound.at(format!("claim {claim:?}")));
            }
        } else {
            options.overrides.push(format!("claims.{name}={bound}"));
        }
    }
    Ok(options)
}

pub fn combine(
    scenario: &[claims::Claim],
    changed: Option<u64>,
    skipped: &[String],
) -> Result<Vec<Claim>, SpecError> {
    const KINDS: [(ClaimKind, Kind); 4] = [
        (ClaimKind::Lost, Kind::Lost),
        (ClaimKind::Duplicated, Kind::Duplicated),
        (ClaimKind::Reordered, Kind::Reordered),
        (ClaimKind::Misordered, Kind::Reordered),
    ];
    let mut all = Vec::new();
    for claim in scenario {
        let found = KINDS.into_iter().find(|(kind, _)| *kind == claim.kind);
        let Some((_, kind)) = found.filter(|_| claim.scope == Scope::All) else {
            return Err(SpecError::UnsupportedClaim { claim: claim.to_string() });
        };
        all.push(Claim { kind, max: claim.max });
    }
    if all.is_empty() {
        all.push(Claim { kind: Kind::Lost, max: 0 });
    }
    all.extend(changed.map(|max| Claim { kind: Kind::Changed, max }));
    if !skipped.iter().any(|name| name == Kind::Stuck.key()) {
        all.push(Claim { kind: Kind::Stuck, max: 0 });
    }
    Ok(all)
}

impl Test {
    /// Returns the test with or without the claim, also in its replay files.
    pub fn with_totals(&self, totals: Totals) -> Test {
        let mut test = self.clone();
        test.totals = totals;
        if totals == Totals::Compared {
            test.claims.push(Claim { kind: Kind::Changed, max: 0 });
            test.spec.claim.push("changed=0".into());
        } else {
            test.claims.pop();
            test.spec.claim.pop();
        }
        test
    }
}
