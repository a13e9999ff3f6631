//! Reads `[claims]`: upper bounds on lost, duplicated and delayed records.

use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use seedlog::time::{Duration, millis};
use seedlog_world::value::{parse_duration, print_duration};
use strum::{IntoStaticStr, VariantArray};

use super::alias;
use super::group::GroupWork;
use super::read::{Table, suggestion};
use super::text::{Error, Location};
use super::topics::Topic;
use crate::app::AppTable;

/// A kind of delivery problem that a claim can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum ClaimKind {
    /// An acknowledged record is missing from the log.
    Lost,
    /// A send failed.
    Failed,
    /// A group never processed a record that it should have.
    Skipped,
    /// A record was processed more than once.
    Reprocessed,
    /// A record was written more than once.
    Duplicated,
    /// A record was written after a later record of the same producer.
    Reordered,
    /// A client was fenced by another client with the same transactional or instance id.
    Fenced,
    /// The time for which a client could not write or read.
    Blocked,
    /// A record that `send()` had accepted was never written, because its producer died.
    Unflushed,
    /// A record of an aborted transaction was processed.
    Aborted,
    /// A record was processed after a later record with the same key.
    Misordered,
}

impl ClaimKind {
    pub const ALL: &'static [ClaimKind] = ClaimKind::VARIANTS;

    /// Returns the key in `[claims]`, which text output also uses.
    #[must_use]
    pub fn key(self) -> &'static str {
        self.into()
    }

    /// Returns the key as JSON reports spell it, which scenarios accept too.
    #[must_use]
    pub fn json_key(self) -> &'static str {
        alias::former_claim_key(self.key())
    }

    /// Combines counts. Waits can overlap, so `Blocked` takes the maximum. Other kinds take the
    /// sum.
    pub fn total(self, counts: impl Iterator<Item = u64>) -> u64 {
        if self == ClaimKind::Blocked { counts.max().unwrap_or(0) } else { counts.sum() }
    }
}

/// The records that a claim applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    All,
    Topic(String),
    Group(String),
}

/// An upper bound on one kind of delivery problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub kind: ClaimKind,
    pub scope: Scope,
    /// The bound: milliseconds for [`ClaimKind::Blocked`], otherwise a count.
    pub max: u64,
}

impl Display for Claim {
    /// Formats the claim in scenario syntax.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.scope {
            Scope::All => {}
            Scope::Topic(topic) => write!(f, "topics.{topic}.")?,
            Scope::Group(group) => write!(f, "groups.{group}.")?,
        }
        let Claim { kind, max, .. } = self;
        if *kind == ClaimKind::Blocked {
            let time = print_duration(Duration::from_millis(*max));
            return write!(f, "blocked = {time:?}");
        }
        write!(f, "{} = {max}", kind.key())
    }
}

/// Reads `[claims]`, such as `lost = 0`, `groups.g.skipped = 0` or `blocked = "10s"`.
pub(super) fn claims(
    root: &mut Table<'_>,
    topics: &[Topic],
    group: Option<&GroupWork>,
    apps: &[Arc<AppTable>],
) -> Result<Vec<Claim>, Error> {
    let Some(table) = root.table("claims")? else { return Ok(Vec::new()) };
    let topics: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
    let groups = group.map(|group| &*group.id).into_iter();
    let groups: Vec<&str> = groups.chain(apps.iter().map(|app| &*app.group)).collect();
    let mut claims = Vec::new();
    for (location, key, value) in table.settings() {
        let claim = claim(root, location, &key, &value)?;
        let (name, known) = match &claim.scope {
            Scope::All => ("", &[""][..]),
            Scope::Topic(topic) => (topic.as_str(), &topics[..]),
            Scope::Group(group) => (group.as_str(), &groups[..]),
        };
        if !known.contains(&name) {
            let message = format!("the scenario has no topic or group {name:?}");
            let fix = suggestion(name, known);
            return Err(root.error(&format!("claims.{key}"), location, message, &fix));
        }
        claims.push(claim);
    }
    Ok(claims)
}

fn claim(root: &Table<'_>, location: Location, key: &str, value: &str) -> Result<Claim, Error> {
    let error =
        |message: String, fix: &str| root.error(&format!("claims.{key}"), location, message, fix);
    let scope = |scope| key.strip_prefix(scope).and_then(|rest: &str| rest.rsplit_once('.'));
    let (scope, word) = match (scope("topics."), scope("groups.")) {
        (Some((topic, word)), _) => (Scope::Topic(topic.into()), word),
        (_, Some((group, word))) => (Scope::Group(group.into()), word),
        (None, None) => (Scope::All, key),
    };
    let Some(kind) = ClaimKind::ALL.iter().copied().find(|kind| kind.key() == word) else {
        let keys = ClaimKind::ALL.iter().map(|kind| kind.key());
        let known: Vec<&str> = keys.chain(["topics", "groups"]).collect();
        return Err(error("unknown claim".into(), &suggestion(word, &known)));
    };
    let fits = match scope {
        Scope::All => true,
        Scope::Topic(_) => !matches!(
            kind,
            ClaimKind::Failed | ClaimKind::Skipped | ClaimKind::Reprocessed | ClaimKind::Fenced
        ),
        Scope::Group(_) => {
            matches!(
                kind,
                ClaimKind::Skipped
                    | ClaimKind::Reprocessed
                    | ClaimKind::Blocked
                    | ClaimKind::Aborted
                    | ClaimKind::Misordered
            )
        }
    };
    if !fits {
        let fix = "topics support lost, unflushed, duplicated and reordered; groups support \
                   skipped and reprocessed; both support aborted, misordered and blocked";
        return Err(error(format!("{word} does not apply here"), fix));
    }
    let max = if kind == ClaimKind::Blocked {
        parse_duration(value).and_then(|time| u64::try_from(millis(time)).ok())
    } else {
        value.parse().ok()
    };
    let Some(max) = max else {
        let fix = if kind == ClaimKind::Blocked {
            "write a duration such as \"10s\""
        } else {
            "write a number"
        };
        return Err(error(format!("{value:?} is not a valid bound"), fix));
    };
    Ok(Claim { kind, scope, max })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenario;

    fn read(lines: &str) -> Result<Vec<Claim>, String> {
        let text = format!("# Nothing is lost.\n[claims]\n{lines}\n[group]\nid = \"g.1\"\n");
        let scenario = Scenario::parse("s.toml", &text, &[]).map_err(|error| error.to_string())?;
        Ok(scenario.claims)
    }

    #[test]
    fn claims_have_a_kind_a_scope_and_a_bound() {
        let claims = read("lost = 0\nblocked = \"10s\"\n[claims.groups.\"g.1\"]\nreprocessed = 5");
        let claim = |kind, scope, max| Claim { kind, scope, max };
        let expected = vec![
            claim(ClaimKind::Blocked, Scope::All, 10_000),
            claim(ClaimKind::Reprocessed, Scope::Group("g.1".into()), 5),
            claim(ClaimKind::Lost, Scope::All, 0),
        ];
        assert_eq!(claims, Ok(expected));
    }

    #[test]
    fn invalid_claims_are_rejected_with_a_fix() {
        for (line, fix) in [
            ("loss = 0", "did you mean \"lost\"?"),
            ("lost = \"none\"", "write a number"),
            ("topics.orders.reprocessed = 0", "groups support skipped and reprocessed"),
            ("topics.order.lost = 0", "did you mean \"orders\"?"),
            ("blocked = 10", "write a duration such as \"10s\""),
        ] {
            let error = read(line).expect_err(line);
            assert!(error.starts_with("s.toml:3: claims.") && error.contains(fix), "{error}");
        }
    }
}
