//! What groups have missed, and what they have worked on more than once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::config::IsolationLevel;
use seedlog::ids::{Offset, TopicName};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{Fate, Found};
use seedlog_sim_cluster::scenario::claims::Harm;
use seedlog_sim_cluster::scenario::{CommitPosition, GroupWork};

use super::readers::{Group, OwnerChange, ReprocessCause};
use super::waits::uncoordinated;
use super::written::Acked;
use super::{Account, EndOfRun, Statement, TopicPartition, counted};

/// A partition that is first assigned this long after the group began is a new partition.
const SOON: Duration = Duration::from_secs(10);

/// Why a group never worked on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Missed {
    /// The group had no committed offset, and started after the record.
    BeganLate,
    /// The same, in a partition that its members found only later.
    NewPartition,
    /// The group's committed offset had expired, and it started after the record.
    Expired,
    Deleted,
    /// The offset was committed before the record was processed.
    CommittedFirst,
}

impl Account {
    /// Records that a group never processed and never will: it has committed a later offset, or
    /// they were deleted.
    pub(super) fn skipped(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
    ) -> Vec<Statement> {
        let mut statements = Vec::new();
        let is_compacted = |id, offset| end.checkers.is_compacted(id, offset);
        for (name, group) in &self.groups {
            let mut causes: BTreeMap<Missed, (u64, BTreeSet<&TopicName>)> = BTreeMap::new();
            let mut add = |why, topic, count| {
                let (sum, topics) = causes.entry(why).or_default();
                *sum += count;
                topics.insert(topic);
            };
            for (place, reader) in group.parts.iter().filter(|(_, reader)| reader.deleted > 0) {
                add(Missed::Deleted, &place.0, reader.deleted);
            }
            let parts = self.written.parts.iter().filter(|(it, _)| group.topics.contains(&it.0));
            for (place, part) in parts {
                let Some(found) = found.get(place) else { continue };
                let upto = (end.committed)(name, place).unwrap_or(Offset::ZERO);
                let deleted = part.acked.iter().filter(|acked| acked.offset < found.start);
                let deleted = deleted.filter(|acked| group.has_missed(place, acked)).count();
                if deleted > 0 {
                    add(Missed::Deleted, &place.0, u64::try_from(deleted).expect("it fits"));
                }
                let passed = part.acked.iter().filter(|acked| acked.offset < upto);
                for acked in passed.filter(|acked| is_there(end, found, acked)) {
                    // One replica may have compacted away what another one still has.
                    let is_gone = || self.id(place).is_none_or(|id| is_compacted(id, acked.offset));
                    if group.has_missed(place, acked) && !is_gone() {
                        add(why(group, place, acked.offset), &place.0, 1);
                    }
                }
            }
            let told = causes.into_iter().map(|(why, (count, topics))| {
                let (why, cure) = explain(why, end, group);
                let what = format!("group {name} skipped {}", of_topics(count, &topics));
                let (topic, group) = (only(&topics), Some(name.to_string()));
                Statement { harm: Harm::Skipped, topic, group, count, at: None, what, why, cure }
            });
            statements.extend(told);
        }
        statements
    }

    /// Records that groups have worked on more than once.
    pub(super) fn repeated(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let groups = self.groups.iter().filter(|(_, group)| !group.exact);
        groups.filter_map(|(name, group)| self.repeated_by(end, name, group)).collect()
    }

    /// One statement per group, with the cause of most of its repeated records.
    fn repeated_by(&self, end: &EndOfRun<'_>, name: &Arc<str>, group: &Group) -> Option<Statement> {
        let mut causes: BTreeMap<ReprocessCause, (u64, Option<&OwnerChange>)> = BTreeMap::new();
        let mut topics: BTreeSet<&TopicName> = BTreeSet::new();
        for ((topic, _), reader) in &group.parts {
            for (how, (count, change)) in &reader.again {
                causes.entry(*how).or_insert((0, change.as_ref())).0 += count;
                topics.insert(topic);
            }
        }
        let count = causes.values().map(|(count, _)| count).sum();
        let (how, (_, change)) = causes.into_iter().max_by_key(|(_, (count, _))| *count)?;
        let (why, cure) =
            self.why_uncommitted(group, change, end).unwrap_or_else(|| again(how, change, end));
        let what = format!("group {name} processed {} again", of_topics(count, &topics));
        let (topic, group) = (only(&topics), Some(name.to_string()));
        let at = change.map(|change| change.at);
        Some(Statement { harm: Harm::Repeated, topic, group, count, at, what, why, cure })
    }

    /// If a member crashed while the group's coordinator was away: it could not commit before.
    fn why_uncommitted(
        &self,
        group: &Group,
        change: Option<&OwnerChange>,
        end: &EndOfRun<'_>,
    ) -> Option<(String, String)> {
        let change = change.filter(|change| change.how == ReprocessCause::Crash)?;
        let moment = (change.at, change.at);
        let away = self.absences.during(moment, |it| Some(it) == group.coordinator)?;
        let (why, cure) = uncoordinated(end, away);
        let (who, when) = (&change.who, super::at(change.at));
        Some((format!("{who} crashed at {when} and could not commit before: {why}"), cure))
    }
}

/// Whether consumers get a record, with their `isolation.level`.
pub(super) fn is_there(end: &EndOfRun<'_>, found: &Found, acked: &Acked) -> bool {
    match found.fate(acked.offset, acked.tag) {
        Some(Fate::Visible) => true,
        Some(Fate::Aborted | Fate::Undecided) => {
            end.scenario.consumer.isolation_level == IsolationLevel::ReadUncommitted
        }
        None => false,
    }
}

fn why(group: &Group, place: &TopicPartition, offset: Offset) -> Missed {
    let Some(reader) = group.parts.get(place) else { return Missed::CommittedFirst };
    let is_new = || reader.taken > group.since.map(|since| since + SOON);
    match reader.late.iter().find(|(began, _)| offset < *began) {
        Some((_, true)) => Missed::Expired,
        Some((_, false)) if is_new() => Missed::NewPartition,
        Some((_, false)) => Missed::BeganLate,
        None => Missed::CommittedFirst,
    }
}

fn explain(missed: Missed, end: &EndOfRun<'_>, group: &Group) -> (String, String) {
    let earliest = "auto.offset.reset=earliest (without an offset a group reads a partition from \
                    its beginning)";
    match missed {
        Missed::BeganLate => (
            "it had no committed offset, and auto.offset.reset=latest starts after the records \
             already there"
                .into(),
            earliest.into(),
        ),
        Missed::NewPartition => (
            format!(
                "members notice new partitions only every metadata.max.age.ms={}, and then \
                 auto.offset.reset=latest starts after the records already there",
                end.scenario.consumer.metadata_max_age.as_millis()
            ),
            earliest.into(),
        ),
        Missed::Expired => (
            format!(
                "its offsets were deleted after offsets.retention.minutes={} without a member, \
                 and auto.offset.reset=latest then started after what had arrived meanwhile",
                end.scenario.broker.offsets_retention_minutes
            ),
            format!("a longer offsets.retention.minutes, or {earliest}"),
        ),
        Missed::Deleted if end.trimmed => (
            "somebody deleted them (DeleteRecords) before it came to them".into(),
            "look at the group's lag before records are deleted (kafka-consumer-groups)".into(),
        ),
        Missed::Deleted => (
            "they were deleted before it came to them".into(),
            "a longer retention.ms, or larger retention.bytes (more disk), or more members".into(),
        ),
        Missed::CommittedFirst => committed_first(end, group),
    }
}

/// Why a group skipped records that were committed, and what prevents it.
fn committed_first(end: &EndOfRun<'_>, group: &Group) -> (String, String) {
    let work = end.scenario.group.as_ref();
    let position = work.and_then(|work| work.workers).map(|workers| workers.position);
    let by_client = work.is_some_and(GroupWork::is_client_to_commit);
    let (why, cure) = match position {
        Some(CommitPosition::Highest) => (
            "members process several records at once and commit the highest that is finished, \
             although earlier ones are not",
            "commit only up to the first record that is not finished",
        ),
        _ if by_client && end.scenario.consumer.auto_commit_in_background => (
            "enable.auto.commit=true commits what the client has handed over, finished or not",
            "store the offset of a record once it is finished (in librdkafka: \
             enable.auto.offset.store=false)",
        ),
        Some(CommitPosition::Taken | CommitPosition::Done) | None => (
            "their offsets were committed before they were processed",
            "commit after processing (a crash then repeats records instead of skipping them)",
        ),
    };
    let changes = group.parts.values().filter_map(|reader| reader.change.as_ref());
    let crash = changes.filter(|change| change.how == ReprocessCause::Crash).min_by_key(|it| it.at);
    let crash = crash.map(|it| format!("; {} crashed at {}", it.who, super::at(it.at)));
    (format!("{why}{}", crash.unwrap_or_default()), cure.into())
}

/// `5 records of orders`
fn of_topics(count: u64, topics: &BTreeSet<&TopicName>) -> String {
    let records = counted(count, "record");
    match only(topics) {
        Some(topic) => format!("{records} of {topic}"),
        None => format!("{records} of {} topics", topics.len()),
    }
}

fn only(topics: &BTreeSet<&TopicName>) -> Option<String> {
    topics.first().filter(|_| topics.len() == 1).map(ToString::to_string)
}

/// Whether members may work for that long on what a poll gave them.
fn works_for(end: &EndOfRun<'_>, time: Duration) -> bool {
    end.scenario.group.as_ref().is_some_and(|group| group.work.high() >= time)
}

fn again(
    how: ReprocessCause,
    change: Option<&OwnerChange>,
    end: &EndOfRun<'_>,
) -> (String, String) {
    let consumer = &end.scenario.consumer;
    let (who, when) = match change {
        Some(change) => (&*change.who, format!(" at {}", super::at(change.at))),
        None => ("a member", String::new()),
    };
    let often = "commit more often (more requests), and make processing idempotent: skip ids that \
                 are done, or save results and offsets in one transaction";
    match how {
        ReprocessCause::Crash => (
            format!("{who} crashed{when} and had not committed what it had processed"),
            often.into(),
        ),
        ReprocessCause::Timeout
            if end.fenced.iter().any(|it| it.setting == "group.instance.id") =>
        {
            (
                format!("{who} was shut out{when}: another member has its group.instance.id"),
                "a group.instance.id of its own for each".into(),
            )
        }
        // No session can have timed out so early: the group itself was new.
        ReprocessCause::Timeout
            if change.is_some_and(|it| it.at < Instant::ZERO + consumer.session_timeout) =>
        {
            (format!("{who} lost its partitions{when}, when the group began anew"), often.into())
        }
        ReprocessCause::Timeout => {
            let (why, cure) = removed(end);
            (format!("{who} was removed from the group{when}: {why}"), cure.into())
        }
        ReprocessCause::Rebalance => (
            format!(
                "a rebalance took partitions from {who}{when}, which had not committed what it had \
                 processed"
            ),
            "commit when partitions are revoked (onPartitionsRevoked)".into(),
        ),
        ReprocessCause::Return => (
            "its committed offset went back: a commit was refused, or lost with its log".into(),
            often.into(),
        ),
    }
}

/// Why a member that goes on working is taken for dead, and what would prevent it.
pub(super) fn removed(end: &EndOfRun<'_>) -> (String, &'static str) {
    let consumer = &end.scenario.consumer;
    let session = consumer.session_timeout.as_millis();
    if !consumer.heartbeat_while_working && works_for(end, consumer.session_timeout) {
        let why = format!(
            "its client sends heartbeats only between polls, and processing took longer than \
             session.timeout.ms={session}"
        );
        let cure = "heartbeats while processing, fewer records a poll, or a longer \
                    session.timeout.ms (a dead member is noticed later)";
        return (why, cure);
    }
    if works_for(end, consumer.max_poll_interval) {
        let time = consumer.max_poll_interval.as_millis();
        let cure = "fewer records a poll (max.poll.records), or a longer max.poll.interval.ms (a \
                    member that hangs is noticed later)";
        return (format!("processing took longer than max.poll.interval.ms={time}"), cure);
    }
    let cure = "a longer session.timeout.ms (a dead member is noticed later), and processing that \
                is idempotent";
    (format!("no heartbeat came for session.timeout.ms={session}"), cure)
}
