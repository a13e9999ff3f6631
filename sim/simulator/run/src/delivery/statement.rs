//! The entries of a delivery report, and their comparison with the scenario's claims.

use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind, Scope};
use serde_json::{Value, json};

use super::{ms, seconds, thousands};

/// One delivery problem, with its cause and its mitigation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub kind: ClaimKind,
    pub topic: Option<String>,
    pub group: Option<String>,
    /// The number of affected records, or the duration in milliseconds for [`ClaimKind::Blocked`].
    pub count: u64,
    /// When the problem began, if known.
    pub at: Option<Instant>,
    /// What happened, such as `5 acknowledged records of orders-0 were lost`.
    pub what: String,
    /// The cause: the setting that allows it, and the event that triggered it.
    pub why: String,
    /// The mitigation and its cost. Empty if there is none.
    pub mitigation: String,
    /// A stable identifier of the kind of cause, such as `acks-1`. Two statements with the same
    /// `kind` and `cause` describe the same failure.
    pub cause: &'static str,
    /// The changes to the scenario that address this cause, most likely first. They are untested.
    pub fixes: Vec<Fix>,
}

/// A change to a scenario that may prevent a delivery problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fix {
    /// The change as `--set` arguments, such as `producer.acks=all`.
    pub set: Vec<String>,
    /// What the change costs, such as `sends wait for the followers`. May be empty.
    pub cost: String,
}

/// Returns the name of a group in [`Statement::what`].
pub(super) fn group_label(id: &str) -> String {
    format!("group {id}")
}

impl Statement {
    #[must_use]
    pub fn json(&self) -> Value {
        let fixes = self.fixes.iter().map(|fix| json!({ "set": fix.set, "cost": fix.cost }));
        json!({
            "kind": self.kind.json_key(),
            "topic": self.topic,
            "group": self.group,
            "count": self.count,
            "simulated_ms": self.at.map(|at| ms(at.since(Instant::ZERO))),
            "what": self.what,
            "why": self.why,
            "cure": self.mitigation,
            "cause": self.cause,
            "fixes": fixes.collect::<Vec<Value>>(),
        })
    }

    fn is_of(&self, scope: &Scope) -> bool {
        match scope {
            Scope::All => true,
            Scope::Topic(topic) => self.topic.as_ref() == Some(topic),
            Scope::Group(group) => self.group.as_ref() == Some(group),
        }
    }
}

/// Checks a claim against the delivery report. If it is violated, returns a description and the
/// time at which the problem began.
#[must_use]
pub fn broken(
    claim: &Claim,
    all: &[Claim],
    statements: &[Statement],
) -> Option<(String, Option<Instant>)> {
    let worst = worst(claim, all, statements)?;
    let allowed = match claim.max {
        0 => "none".into(),
        max if claim.kind == ClaimKind::Blocked => format!("at most {}", seconds(max)),
        max => format!("at most {}", thousands(max)),
    };
    Some((format!("{}: {} (the scenario allows {allowed})", worst.what, worst.why), worst.at))
}

/// Returns the statement that contributes most to the violation of a claim, if it is violated.
#[must_use]
pub fn worst<'a>(
    claim: &Claim,
    all: &[Claim],
    statements: &'a [Statement],
) -> Option<&'a Statement> {
    // A claim for a specific topic or group overrides the general claim for that topic or group.
    let is_overridden = |it: &Statement| {
        let mut specific =
            all.iter().filter(|other| other.kind == it.kind && other.scope != Scope::All);
        claim.scope == Scope::All && specific.any(|other| it.is_of(&other.scope))
    };
    let matching = statements.iter().filter(|it| it.kind == claim.kind && it.is_of(&claim.scope));
    let matching = matching.filter(|it| !is_overridden(it));
    let found = claim.kind.total(matching.clone().map(|statement| statement.count));
    matching.max_by_key(|statement| statement.count).filter(|_| found > claim.max)
}
