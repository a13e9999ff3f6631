//! What an account says: one kind of thing that happened to records, in their users' words.

use std::fmt::Write as _;

use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::claims::{Claim, Harm, Whose};
use serde_json::{Value, json};

use super::{ms, seconds};

/// One kind of thing that happened, why, and what would have prevented it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub harm: Harm,
    pub topic: Option<String>,
    pub group: Option<String>,
    /// How many records; for [`Harm::Blocked`], milliseconds.
    pub count: u64,
    /// When it began, if that is known.
    pub at: Option<Instant>,
    /// `5 acknowledged records of orders-0 are gone`
    pub what: String,
    /// The setting that allows it, and what happened.
    pub why: String,
    /// What prevents it, with its price. Empty where nothing does.
    pub cure: String,
}

impl Statement {
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "kind": self.harm.name(),
            "topic": self.topic,
            "group": self.group,
            "count": self.count,
            "simulated_ms": self.at.map(|at| ms(at.since(Instant::ZERO))),
            "what": self.what,
            "why": self.why,
            "cure": self.cure,
        })
    }

    fn is_of(&self, whose: &Whose) -> bool {
        match whose {
            Whose::Everybodys => true,
            Whose::Topic(topic) => self.topic.as_ref() == Some(topic),
            Whose::Group(group) => self.group.as_ref() == Some(group),
        }
    }
}

/// How a claim is broken by what happened, if it is, and when that began.
#[must_use]
pub fn broken(
    claim: &Claim,
    all: &[Claim],
    account: &[Statement],
) -> Option<(String, Option<Instant>)> {
    // A claim about one topic or group replaces the general one there.
    let has_own = |it: &Statement| {
        let mut own =
            all.iter().filter(|own| own.harm == it.harm && own.whose != Whose::Everybodys);
        claim.whose == Whose::Everybodys && own.any(|own| it.is_of(&own.whose))
    };
    let matching = account.iter().filter(|it| it.harm == claim.harm && it.is_of(&claim.whose));
    let matching = matching.filter(|it| !has_own(it));
    let found = claim.harm.total(matching.clone().map(|statement| statement.count));
    if found <= claim.most {
        return None;
    }
    let worst = matching.max_by_key(|statement| statement.count)?;
    let is_time = claim.harm == Harm::Blocked;
    let most = if is_time { seconds(claim.most) } else { claim.most.to_string() };
    let mut text = format!("{}: {}", worst.what, worst.why);
    let _ = write!(text, " ({} may be {most} at most)", claim.harm.name());
    Some((text, worst.at))
}
