//! Reads what may not happen to anybody's records.

use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use seedlog::time::{Duration, millis};
use seedlog_sim_world::value::{parse_duration, print_duration};

use super::group::GroupWork;
use super::named::named;
use super::read::{Table, suggestion};
use super::text::{Error, Place};
use super::topics::Topic;
use crate::app::AppTable;

named!(
    /// What may happen to records, as their users call it.
    Harm {
        /// Acknowledged, and not there any more.
        Lost,
        /// Given up by its producer.
        Failed,
        /// Never worked on by a group that should have.
        Skipped,
        /// Worked on more than once.
        Repeated,
        /// Written more than once.
        Doubled,
        /// Written behind a later record of its producer.
        Reordered,
        /// Clients that were fenced by others of the same name.
        Fenced,
        /// How long somebody could not write or read.
        Blocked,
    }
);

impl Harm {
    /// The total. Waits may be at the same time, so the longest counts; everything else adds up.
    pub fn total(self, counts: impl Iterator<Item = u64>) -> u64 {
        if self == Harm::Blocked { counts.max().unwrap_or(0) } else { counts.sum() }
    }
}

/// Whose records a claim is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Whose {
    Everybodys,
    Topic(String),
    Group(String),
}

/// What a run may do to records at most.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub harm: Harm,
    pub whose: Whose,
    /// Records; of [`Harm::Blocked`] milliseconds.
    pub most: u64,
}

impl Display for Claim {
    /// As scenarios have it.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.whose {
            Whose::Everybodys => {}
            Whose::Topic(topic) => write!(f, "topics.{topic}.")?,
            Whose::Group(group) => write!(f, "groups.{group}.")?,
        }
        let Claim { harm, most, .. } = self;
        if *harm == Harm::Blocked {
            let time = print_duration(Duration::from_millis(*most));
            return write!(f, "blocked = {time:?}");
        }
        write!(f, "{} = {most}", harm.name())
    }
}

/// `[claims]`: `lost = 0`, `groups.g.skipped = 0`, `blocked = "10s"`.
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
    for (place, key, value) in table.settings() {
        let claim = claim(root, place, &key, &value)?;
        let (name, known) = match &claim.whose {
            Whose::Everybodys => ("", &[""][..]),
            Whose::Topic(topic) => (topic.as_str(), &topics[..]),
            Whose::Group(group) => (group.as_str(), &groups[..]),
        };
        if !known.contains(&name) {
            let what = format!("there is no {name:?} in this scenario");
            return Err(root.error(
                &format!("claims.{key}"),
                place,
                what,
                &suggestion(name, known),
            ));
        }
        claims.push(claim);
    }
    Ok(claims)
}

fn claim(root: &Table<'_>, place: Place, key: &str, value: &str) -> Result<Claim, Error> {
    let error = |what: String, cure: &str| root.error(&format!("claims.{key}"), place, what, cure);
    let scope = |scope| key.strip_prefix(scope).and_then(|rest: &str| rest.rsplit_once('.'));
    let (whose, word) = match (scope("topics."), scope("groups.")) {
        (Some((topic, word)), _) => (Whose::Topic(topic.into()), word),
        (_, Some((group, word))) => (Whose::Group(group.into()), word),
        (None, None) => (Whose::Everybodys, key),
    };
    let Some(harm) = Harm::parse(word) else {
        let known = [Harm::NAMES, &["topics", "groups"]].concat();
        return Err(error("unknown claim".into(), &suggestion(word, &known)));
    };
    let fits = match whose {
        Whose::Everybodys => true,
        Whose::Topic(_) => {
            !matches!(harm, Harm::Failed | Harm::Skipped | Harm::Repeated | Harm::Fenced)
        }
        Whose::Group(_) => matches!(harm, Harm::Skipped | Harm::Repeated | Harm::Blocked),
    };
    if !fits {
        let cure = "topics are lost, doubled, reordered and blocked; groups are skipped, repeated \
                    and blocked";
        return Err(error(format!("{word} is not said of that"), cure));
    }
    let most = if harm == Harm::Blocked {
        parse_duration(value).and_then(|time| u64::try_from(millis(time)).ok())
    } else {
        value.parse().ok()
    };
    let Some(most) = most else {
        let cure = if harm == Harm::Blocked { "write a time: \"10s\"" } else { "write a number" };
        return Err(error(format!("{value:?} says not how much may happen"), cure));
    };
    Ok(Claim { harm, whose, most })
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
    fn claims_say_how_much_may_happen_and_to_whom() {
        let claims = read("lost = 0\nblocked = \"10s\"\n[claims.groups.\"g.1\"]\nrepeated = 5");
        let claim = |harm, whose, most| Claim { harm, whose, most };
        let expected = vec![
            claim(Harm::Blocked, Whose::Everybodys, 10_000),
            claim(Harm::Repeated, Whose::Group("g.1".into()), 5),
            claim(Harm::Lost, Whose::Everybodys, 0),
        ];
        assert_eq!(claims, Ok(expected));
    }

    #[test]
    fn what_is_no_claim_is_refused_with_its_cure() {
        for (line, cure) in [
            ("loss = 0", "did you mean \"lost\"?"),
            ("lost = \"none\"", "write a number"),
            ("topics.orders.repeated = 0", "groups are skipped, repeated"),
            ("topics.order.lost = 0", "did you mean \"orders\"?"),
            ("blocked = 10", "write a time: \"10s\""),
        ] {
            let error = read(line).expect_err(line);
            assert!(error.starts_with("s.toml:3: claims.") && error.contains(cure), "{error}");
        }
    }
}
