//! Reads `[group]`: the behavior of consumer group members.

use std::sync::Arc;

use seedlog::config::{ConsumerConfig, GroupProtocol, Setting as _};
use seedlog::time::Duration;
use seedlog_world::value::{Ratio, Span};

use super::client::{Client, CommitPosition};
use super::named::named;
use super::read::{Table, one_of, u32_of};
use super::text::Error;
use super::workload::WorkloadSettings;

named!(
    /// How a member commits its offsets.
    CommitMode {
        /// The client commits periodically (`enable.auto.commit`).
        Auto,
        /// The application commits and waits for the response.
        Sync,
        /// The application commits without waiting.
        Async,
        /// Only a script commits.
        None,
    }
);

named!(
    /// The order in which a member processes and commits the records of a poll.
    MemberDelivery {
        /// Process, then commit.
        AtLeastOnce,
        /// Commit, then process.
        AtMostOnce,
    }
);

named!(
    /// What a member does with a record on which its application always fails.
    PoisonAction {
        /// The process exits without committing, and is restarted.
        Crash,
        /// The record is dropped.
        Skip,
        /// The record is set aside, and counts as processed.
        DeadLetter,
    }
);

/// Settings for processing records concurrently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workers {
    pub count: usize,
    pub position: CommitPosition,
}

/// The members of one consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupWork {
    pub id: Arc<str>,
    /// The first `members` consumers join the group. The others read all partitions without a
    /// group.
    pub members: u32,
    pub commit: CommitMode,
    pub delivery: MemberDelivery,
    /// Whether members are static (KIP-345), with their process names as `group.instance.id`.
    pub is_static: bool,
    /// The `group.instance.id` values, assigned round-robin, so two members can share one. If
    /// empty, `is_static` applies.
    pub instances: Vec<Arc<str>>,
    /// The group protocols, assigned round-robin. If empty, `group.protocol` applies.
    pub protocols: Vec<GroupProtocol>,
    /// The processing time per poll, or per record if there are workers.
    pub work: Span,
    /// Without workers, the additional processing time for each record of a poll.
    pub work_per_record: Duration,
    /// If `None`, a member finishes the records of one poll before it polls again.
    pub workers: Option<Workers>,
    /// How long a member stays before it leaves and rejoins. Zero means it never leaves.
    pub stay: Span,
    /// If false, only a script subscribes, polls and commits.
    pub automatic: bool,
    /// The share of records on which the application always fails.
    pub poison: Ratio,
    pub on_poison: PoisonAction,
}

impl GroupWork {
    /// Returns the `group.instance.id` of a member, given its zero-based index and its process
    /// name.
    #[must_use]
    pub fn instance(&self, number: u32, process: &str) -> Option<Arc<str>> {
        let index = usize::try_from(number).expect("the member index fits usize");
        let named = self.instances.get(index % self.instances.len().max(1));
        named.cloned().or_else(|| self.is_static.then(|| process.into()))
    }

    /// Returns the protocol of the member with this zero-based index, if `protocols` sets one.
    #[must_use]
    pub fn protocol(&self, number: u32) -> Option<GroupProtocol> {
        let index = usize::try_from(number).expect("the member index fits usize");
        self.protocols.get(index % self.protocols.len().max(1)).copied()
    }

    /// Returns the longest processing time of a poll with this many records. With workers, returns
    /// that of one record.
    #[must_use]
    pub fn longest(&self, records: u64) -> Duration {
        let records = u32::try_from(records).unwrap_or(u32::MAX);
        let each = if self.workers.is_some() { Duration::ZERO } else { self.work_per_record };
        self.work.high().saturating_add(each.saturating_mul(records))
    }

    /// Returns whether the client commits automatically, instead of the application.
    #[must_use]
    pub fn is_client_to_commit(&self) -> bool {
        let counts = self.workers.is_some_and(|it| it.position != CommitPosition::Taken);
        self.commit == CommitMode::Auto && !counts
    }

    /// Returns whether members commit only records that they have processed.
    #[must_use]
    pub fn commits_what_is_done(&self, consumer: &ConsumerConfig) -> bool {
        let done = |workers: Workers| workers.position == CommitPosition::Done;
        let too_soon = self.is_client_to_commit() && consumer.auto_commit_in_background;
        self.delivery == MemberDelivery::AtLeastOnce && self.workers.is_none_or(done) && !too_soon
    }

    /// Reads `[group]`.
    ///
    /// # Errors
    /// Returns the first error, with its location and a suggested fix.
    pub(super) fn read(
        root: &mut Table<'_>,
        workload: &WorkloadSettings,
        client: Option<Client>,
    ) -> Result<Option<Self>, Error> {
        let Some(mut table) = root.table("group")? else { return Ok(None) };
        let none = Span::new(Duration::ZERO, Duration::ZERO);
        let at = table.place_of("commit");
        let consumers = u64::from(workload.consumers);
        let members = table.number("members", 1, u64::from(u32::MAX))?;
        if members.is_some_and(|members| members > consumers) {
            let message = format!("there are only {consumers} consumers");
            let fix = "lower it, or raise workload.consumers";
            return Err(table.invalid("members", message, fix));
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
            instances: table.strings("instances")?.into_iter().map(|(_, id)| id.into()).collect(),
            protocols: protocols(&mut table)?,
            work: table.span("work")?.unwrap_or(none),
            work_per_record: table.duration("work-per-record")?.unwrap_or_default(),
            workers: workers(&mut table, commit, client)?,
            stay: table.span("stay")?.unwrap_or(none),
            automatic: table.boolean("automatic")?.unwrap_or(true),
            poison: table.ratio("poison")?.unwrap_or(Ratio::NEVER),
            on_poison: one_of(&mut table, "on-poison", PoisonAction::NAMES, PoisonAction::parse)?
                .unwrap_or(PoisonAction::Crash),
        };
        if group.id.is_empty() {
            let fix = "set a name, or remove the line";
            return Err(table.invalid("id", "the group id is empty", fix));
        }
        if group.delivery == MemberDelivery::AtMostOnce && group.workers.is_some() {
            let message = "at-most-once cannot be used with workers";
            let fix = "set position = \"taken\" instead";
            return Err(table.invalid("delivery", message, fix));
        }
        table.end()?;
        if group.delivery == MemberDelivery::AtMostOnce && group.commit != CommitMode::Sync {
            let message =
                format!("{:?} does not complete a commit before processing", group.commit.name());
            let fix = "at-most-once requires commit = \"sync\"";
            return Err(root.error("group.commit", at, message, fix));
        }
        Ok(Some(group))
    }
}

/// Reads `workers` and `position`.
fn workers(
    table: &mut Table<'_>,
    commit: CommitMode,
    client: Option<Client>,
) -> Result<Option<Workers>, Error> {
    let known = CommitPosition::NAMES;
    let position = one_of(table, "position", known, CommitPosition::parse)?;
    let Some(count) = table.number("workers", 1, 1_000)? else {
        if position.is_none() {
            return Ok(None);
        }
        let message = "position has no effect without workers";
        return Err(table.invalid("position", message, "add workers = 8"));
    };
    let default = match commit {
        CommitMode::Auto => CommitPosition::Taken,
        CommitMode::Sync | CommitMode::Async | CommitMode::None => CommitPosition::Done,
    };
    let position = position.or_else(|| client?.position()).unwrap_or(default);
    Ok(Some(Workers { count: usize::try_from(count).expect("the range was checked"), position }))
}

fn protocols(table: &mut Table<'_>) -> Result<Vec<GroupProtocol>, Error> {
    let mut protocols = Vec::new();
    for (at, word) in table.strings("protocols")? {
        let protocol = GroupProtocol::parse(&word).map_err(|expected| {
            let message = format!("unknown protocol {word:?}");
            table.error("protocols", at, message, &format!("use {expected}"))
        })?;
        protocols.push(protocol);
    }
    Ok(protocols)
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenario;

    #[test]
    fn instance_ids_are_round_robin_or_process_names() {
        for (keys, names) in [
            ("", [None, None, None]),
            ("static = true", [Some("k1"), Some("k2"), Some("k3")]),
            ("instances = [\"a\", \"b\"]", [Some("a"), Some("b"), Some("a")]),
            ("static = true\ninstances = [\"a\"]", [Some("a"), Some("a"), Some("a")]),
        ] {
            let text = format!("# A.\n[workload]\nconsumers = 3\n[group]\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("the scenario is valid");
            let group = scenario.group.expect("the scenario has a group");
            for (number, name) in (0..).zip(names) {
                let found = group.instance(number, &format!("k{}", number + 1));
                assert_eq!(found.as_deref(), name, "{keys:?}");
            }
        }
    }

    #[test]
    fn protocols_are_assigned_round_robin() {
        use seedlog::config::GroupProtocol::{Classic, Consumer};
        for (keys, protocols) in [
            ("", [None, None, None]),
            (
                "protocols = [\"classic\", \"consumer\"]",
                [Some(Classic), Some(Consumer), Some(Classic)],
            ),
        ] {
            let text = format!("# A.\n[workload]\nconsumers = 3\n[group]\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("the scenario is valid");
            let group = scenario.group.expect("the scenario has a group");
            assert_eq!([0, 1, 2].map(|number| group.protocol(number)), protocols, "{keys:?}");
        }
        let text = "# A.\n[group]\nprotocols = [\"new\"]\n";
        let error = Scenario::parse("s.toml", text, &[]).expect_err("the protocol is unknown");
        assert!(error.to_string().contains("use one of: classic consumer"), "{error}");
    }

    #[test]
    fn the_commit_position_defaults_by_client_and_commit_mode() {
        use crate::scenario::CommitPosition::{Done, Highest, Taken};
        for (client, keys, position) in [
            ("", "", Taken),
            ("", "commit = \"sync\"", Done),
            ("", "commit = \"sync\"\nposition = \"highest\"", Highest),
            ("client = \"sarama\"", "", Highest),
            ("client = \"librdkafka\"", "", Taken),
        ] {
            let text = format!("# A.\n{client}\n[group]\nworkers = 3\n{keys}\n");
            let scenario = Scenario::parse("s.toml", &text, &[]).expect("the scenario is valid");
            let group = scenario.group.expect("the scenario has a group");
            assert_eq!(group.workers.map(|it| it.position), Some(position), "{client} {keys}");
            let by_client = keys.is_empty() && position == Taken;
            assert_eq!(scenario.consumer.enable_auto_commit, by_client, "{client} {keys}");
        }
        for (keys, error) in [
            ("position = \"done\"", "add workers = 8"),
            ("workers = 2\ncommit = \"sync\"\ndelivery = \"at-most-once\"", "set position"),
        ] {
            let text = format!("# A.\n[group]\n{keys}\n");
            let message =
                Scenario::parse("s.toml", &text, &[]).expect_err("the scenario is invalid");
            assert!(message.to_string().contains(error), "{message}");
        }
    }
}
