//! What consumers do that are members of a group.

use std::sync::Arc;

use seedlog::config::{ConsumerConfig, GroupProtocol, Setting as _};
use seedlog::time::Duration;
use seedlog_sim_world::value::Span;

use super::client::{Client, CommitPosition};
use super::named::named;
use super::read::{Table, one_of, u32_of};
use super::text::{Error, Place};
use super::workload::WorkloadSettings;

named!(
    /// Who commits a member's positions.
    CommitMode {
        /// The client, every so often.
        Auto,
        /// The application, which waits for the answer before it goes on.
        Sync,
        /// The application, which does not wait.
        Async,
        /// Nobody but a script.
        None,
    }
);

named!(
    /// What a member does first with the records of a poll.
    MemberDelivery {
        /// Its work; then it commits.
        AtLeastOnce,
        /// It commits; then its work.
        AtMostOnce,
    }
);

/// Several records are worked on at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workers {
    pub count: usize,
    pub position: CommitPosition,
}

/// Members of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupWork {
    pub id: Arc<str>,
    /// How many consumers are members: the first ones. The others read everything by themselves.
    pub members: u32,
    pub commit: CommitMode,
    pub delivery: MemberDelivery,
    /// Whether members are static (KIP-345), with their processes' names as `group.instance.id`.
    pub is_static: bool,
    /// The `group.instance.id`s of static members, given in turn, so that two may have the same;
    /// empty: see `is_static`.
    pub instances: Vec<Arc<str>>,
    /// The protocols of members, given in turn, instead of `group.protocol`; empty: that.
    pub protocols: Vec<GroupProtocol>,
    /// How long a member works on what a poll gave it; with workers, on each record.
    pub work: Span,
    /// None: a member works on what a poll gave, and polls again.
    pub workers: Option<Workers>,
    /// How long a member stays before it leaves and joins again; zero: for ever.
    pub stay: Span,
    /// Off: only a script subscribes, polls and commits.
    pub automatic: bool,
}

impl GroupWork {
    /// The `group.instance.id` of the member of that number, from 0, whose process has this name.
    #[must_use]
    pub fn instance(&self, number: u32, process: &str) -> Option<Arc<str>> {
        let index = usize::try_from(number).expect("few members");
        let named = self.instances.get(index % self.instances.len().max(1));
        named.cloned().or_else(|| self.is_static.then(|| process.into()))
    }

    /// The protocol of the member of that number, from 0, if it has one of its own.
    #[must_use]
    pub fn protocol(&self, number: u32) -> Option<GroupProtocol> {
        let index = usize::try_from(number).expect("few members");
        self.protocols.get(index % self.protocols.len().max(1)).copied()
    }

    /// Whether the members' client commits, and not their application.
    #[must_use]
    pub fn is_client_to_commit(&self) -> bool {
        let counts = self.workers.is_some_and(|own| own.position != CommitPosition::Taken);
        self.commit == CommitMode::Auto && !counts
    }

    /// Whether nothing is committed that is not done.
    #[must_use]
    pub fn commits_what_is_done(&self, consumer: &ConsumerConfig) -> bool {
        let done = |workers: Workers| workers.position == CommitPosition::Done;
        let too_soon = self.is_client_to_commit() && consumer.auto_commit_in_background;
        self.delivery == MemberDelivery::AtLeastOnce && self.workers.is_none_or(done) && !too_soon
    }

    /// Reads `[group]`.
    ///
    /// # Errors
    /// The first thing that is wrong, with its place and its cure.
    pub(super) fn read(
        root: &mut Table<'_>,
        workload: &WorkloadSettings,
        client: Option<Client>,
    ) -> Result<Option<Self>, Error> {
        let Some(mut table) = root.table("group")? else { return Ok(None) };
        let none = Span::new(Duration::ZERO, Duration::ZERO);
        let (at, name) = (table.place_of("commit"), table.place_of("id"));
        let delivered = table.place_of("delivery");
        let (place, consumers) = (table.place_of("members"), u64::from(workload.consumers));
        let members = table.number("members", 1, u64::from(u32::MAX))?;
        if members.is_some_and(|members| members > consumers) {
            let what = format!("there are only {consumers} consumers");
            return Err(table.error("members", place, what, "more consumers under [workload]"));
        }
        let commit = one_of(&mut table, "commit", CommitMode::NAMES, CommitMode::parse)?;
        let commit = commit.unwrap_or(CommitMode::Auto);
        let group = GroupWork {
            id: table.string("id")?.unwrap_or_else(|| "g".into()).into(),
            members: members.map_or(workload.consumers, u32_of),
            commit,
            delivery: one_of(&mut table, "delivery", MemberDelivery::NAMES, MemberDelivery::parse)?
                .unwrap_or(MemberDelivery::AtLeastOnce),
            is_static: table.boolean("static")?.unwrap_or(false),
            instances: names(table.strings("instances")?),
            protocols: protocols(&mut table)?,
            work: table.span("work")?.unwrap_or(none),
            workers: workers(&mut table, commit, client)?,
            stay: table.span("stay")?.unwrap_or(none),
            automatic: table.boolean("automatic")?.unwrap_or(true),
        };
        if group.id.is_empty() {
            let cure = "name it, or leave the line out";
            return Err(table.error("id", name, "a group needs a name", cure));
        }
        if group.delivery == MemberDelivery::AtMostOnce && group.workers.is_some() {
            let what = "at most once, with several records in work";
            let cure = "set position = \"taken\" instead";
            return Err(table.error("delivery", delivered, what, cure));
        }
        table.end()?;
        if group.delivery == MemberDelivery::AtMostOnce && group.commit != CommitMode::Sync {
            let what =
                format!("{:?}, which knows of no commit before its work", group.commit.name());
            return Err(root.error("group.commit", at, what, "at most once needs \"sync\""));
        }
        Ok(Some(group))
    }
}

/// `workers = 8` and `position = "highest"`.
fn workers(
    table: &mut Table<'_>,
    commit: CommitMode,
    client: Option<Client>,
) -> Result<Option<Workers>, Error> {
    let at = table.place_of("position");
    let known = CommitPosition::NAMES;
    let position = one_of(table, "position", known, CommitPosition::parse)?;
    let Some(count) = table.number("workers", 1, 1_000)? else {
        if position.is_none() {
            return Ok(None);
        }
        let what = "one record after the other is worked on: what is done is committed";
        return Err(table.error("position", at, what, "add workers = 8"));
    };
    let usual = match commit {
        CommitMode::Auto => CommitPosition::Taken,
        CommitMode::Sync | CommitMode::Async | CommitMode::None => CommitPosition::Done,
    };
    let position = position.or_else(|| client?.position()).unwrap_or(usual);
    Ok(Some(Workers { count: usize::try_from(count).expect("the range was checked"), position }))
}

fn names(names: Vec<(Place, String)>) -> Vec<Arc<str>> {
    names.into_iter().map(|(_, name)| name.into()).collect()
}

fn protocols(table: &mut Table<'_>) -> Result<Vec<GroupProtocol>, Error> {
    let mut protocols = Vec::new();
    for (at, word) in table.strings("protocols")? {
        let protocol = GroupProtocol::parse(&word).map_err(|expected| {
            let what = format!("unknown protocol {word:?}");
            table.error("protocols", at, what, &format!("take {expected}"))
        })?;
        protocols.push(protocol);
    }
    Ok(protocols)
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenario;

    #[test]
    fn members_have_the_names_that_they_are_given_in_turn_or_those_of_their_processes() {
        for (keys, names) in [
            ("", [None, None, None]),
            ("static = true", [Some("k1"), Some("k2"), Some("k3")]),
            ("instances = [\"a\", \"b\"]", [Some("a"), Some("b"), Some("a")]),
            ("static = true\ninstances = [\"a\"]", [Some("a"), Some("a"), Some("a")]),
        ] {
            let text = format!("# A.\n[workload]\nconsumers = 3\n[group]\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("it is well written");
            let group = scenario.group.expect("it has one");
            for (number, name) in (0..).zip(names) {
                let found = group.instance(number, &format!("k{}", number + 1));
                assert_eq!(found.as_deref(), name, "{keys:?}");
            }
        }
    }

    #[test]
    fn members_speak_the_protocols_that_they_are_given_in_turn() {
        use seedlog::config::GroupProtocol::{Classic, Consumer};
        for (keys, protocols) in [
            ("", [None, None, None]),
            (
                "protocols = [\"classic\", \"consumer\"]",
                [Some(Classic), Some(Consumer), Some(Classic)],
            ),
        ] {
            let text = format!("# A.\n[workload]\nconsumers = 3\n[group]\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("it is well written");
            let group = scenario.group.expect("it has one");
            assert_eq!([0, 1, 2].map(|number| group.protocol(number)), protocols, "{keys:?}");
        }
        let text = "# A.\n[group]\nprotocols = [\"new\"]\n";
        let error = Scenario::parse("s.toml", text, &[]).expect_err("there is none of that name");
        assert!(error.to_string().contains("take one of: classic consumer"), "{error}");
    }

    #[test]
    fn workers_count_on_their_client_unless_their_application_commits() {
        use crate::scenario::CommitPosition::{Done, Highest, Taken};
        for (client, keys, position) in [
            ("", "", Taken),
            ("", "commit = \"sync\"", Done),
            ("", "commit = \"sync\"\nposition = \"highest\"", Highest),
            ("client = \"sarama\"", "", Highest),
            ("client = \"librdkafka\"", "", Taken),
        ] {
            let text = format!("# A.\n{client}\n[group]\nworkers = 3\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("it is well written");
            let group = scenario.group.expect("it has one");
            assert_eq!(group.workers.map(|own| own.position), Some(position), "{client} {keys}");
            let by_client = keys.is_empty() && position == Taken;
            assert_eq!(scenario.consumer.enable_auto_commit, by_client, "{client} {keys}");
        }
        for (keys, error) in [
            ("position = \"done\"", "add workers = 8"),
            ("workers = 2\ncommit = \"sync\"\ndelivery = \"at-most-once\"", "set position"),
        ] {
            let text = format!("# A.\n[group]\n{keys}\n");
            let told = Scenario::parse("s.toml", &text, &[]).expect_err("it says something wrong");
            assert!(told.to_string().contains(error), "{told}");
        }
    }
}
