//! Combines the claims of the scenario with `changed` and `stuck`, which only `sim test` has.

use seedlog_sim_cluster::scenario::claims::{self, ClaimKind, Scope};

use super::Spec;
use crate::claim::{Claim, Kind};

pub const STUCK_BOUND: &str = "the only bound is 0; to allow it, pass --skip stuck";

/// The values of `--claim`.
#[derive(Default)]
pub struct Options {
    /// The bound of `changed`.
    pub changed: Option<u64>,
    /// The others, as overrides of the scenario.
    pub overrides: Vec<String>,
}

pub fn options(spec: &Spec) -> Result<Options, String> {
    let mut options = Options::default();
    for claim in &spec.claim {
        let invalid = || format!("claim {claim:?}: write it like lost=0");
        let (name, bound) = claim.split_once('=').ok_or_else(invalid)?;
        if name.trim() == Kind::Changed.key() {
            options.changed = Some(bound.trim().parse().map_err(|_| invalid())?);
        } else if name.trim() == Kind::Stuck.key() {
            if bound.trim() != "0" {
                return Err(format!("claim {claim:?}: {STUCK_BOUND}"));
            }
        } else {
            options.overrides.push(format!("claims.{claim}"));
        }
    }
    Ok(options)
}

pub fn combine(
    scenario: &[claims::Claim],
    changed: Option<u64>,
    skipped: &[String],
) -> Result<Vec<Claim>, String> {
    const KINDS: [(ClaimKind, Kind); 4] = [
        (ClaimKind::Lost, Kind::Lost),
        (ClaimKind::Doubled, Kind::Duplicated),
        (ClaimKind::Reordered, Kind::Reordered),
        (ClaimKind::Misordered, Kind::Reordered),
    ];
    let mut all = Vec::new();
    for claim in scenario {
        let found = KINDS.into_iter().find(|(kind, _)| *kind == claim.harm);
        let Some((_, kind)) = found.filter(|_| claim.whose == Scope::Everybodys) else {
            return Err(format!(
                "sim test cannot judge the claim {claim}; use lost, duplicated, reordered, \
                 changed or stuck"
            ));
        };
        all.push(Claim { kind, max: claim.most });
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
