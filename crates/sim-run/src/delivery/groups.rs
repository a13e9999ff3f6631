//! Reports the records that groups skipped or reprocessed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::config::IsolationLevel;
use seedlog::ids::{Offset, TopicName};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{ReadableRecords, TransactionOutcome};
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_cluster::scenario::{CommitPosition, GroupWork};

use super::readers::{Group, OwnerChange, ReprocessCause};
use super::waits::uncoordinated;
use super::written::Acked;
use super::{DeliveryReport, EndOfRun, Statement, TopicPartition, counted};

/// A partition counts as new if it is first assigned more than this long after the group started.
const SOON: Duration = Duration::from_secs(10);

/// Why a group never processed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Missed {
    /// The group had no committed offset, and started after the record.
    BeganLate,
    /// Like `BeganLate`, but in a partition that the members discovered later.
    NewPartition,
    /// The group's committed offset had expired, and it started after the record.
    Expired,
    Deleted,
    /// The offset was committed before the record was processed.
    CommittedFirst,
}

impl DeliveryReport {
    /// Reports records that a group never processed and never will, because it committed a later
    /// offset or they were deleted.
    pub(super) fn skipped(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, ReadableRecords>,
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
                    add(
                        Missed::Deleted,
                        &place.0,
                        u64::try_from(deleted).expect("a count fits u64"),
                    );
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
            let reported = causes.into_iter().map(|(why, (count, topics))| {
                let (why, cure) = explain(why, end, group);
                let what = format!("group {name} skipped {}", of_topics(count, &topics));
                let (topic, group) = (only(&topics), Some(name.to_string()));
                Statement {
                    harm: ClaimKind::Skipped,
                    topic,
                    group,
                    count,
                    at: None,
                    what,
                    why,
                    cure,
                    cause: "",
                    fixes: Vec::new(),
                }
            });
            statements.extend(reported);
        }
        statements
    }

    /// Reports records that groups processed more than once.
    pub(super) fn repeated(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let groups = self.groups.iter().filter(|(_, group)| !group.exact);
        groups.filter_map(|(name, group)| self.repeated_by(end, name, group)).collect()
    }

    /// Returns the statement for one group, with the most frequent cause of reprocessing.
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
        let what = format!("group {name} reprocessed {}", of_topics(count, &topics));
        let (topic, group) = (only(&topics), Some(name.to_string()));
        let at = change.map(|change| change.at);
        Some(Statement {
            harm: ClaimKind::Repeated,
            topic,
            group,
            count,
            at,
            what,
            why,
            cure,
            cause: "",
            fixes: Vec::new(),
        })
    }

    /// Explains the reprocessing if a member crashed while the group coordinator was unavailable,
    /// and so could not commit.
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
        Some((format!("{who} crashed at {when} and had been unable to commit: {why}"), cure))
    }
}

/// Returns whether consumers can read a record with their `isolation.level`.
pub(super) fn is_there(end: &EndOfRun<'_>, found: &ReadableRecords, acked: &Acked) -> bool {
    match found.fate(acked.offset, acked.tag) {
        Some(TransactionOutcome::Visible) => true,
        Some(TransactionOutcome::Aborted | TransactionOutcome::Undecided) => {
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
    let earliest = "set auto.offset.reset=earliest (a group without a committed offset then \
                    reads from the start of the partition)";
    match missed {
        Missed::BeganLate => (
            "it had no committed offset, and auto.offset.reset=latest skips existing records"
                .into(),
            earliest.into(),
        ),
        Missed::NewPartition => (
            format!(
                "members discover new partitions only every metadata.max.age.ms={}, and \
                 auto.offset.reset=latest skips the records written until then",
                end.scenario.consumer.metadata_max_age.as_millis()
            ),
            earliest.into(),
        ),
        Missed::Expired => (
            format!(
                "its offsets expired after offsets.retention.minutes={} without a member, and \
                 auto.offset.reset=latest then skipped the records written in the meantime",
                end.scenario.broker.offsets_retention_minutes
            ),
            format!("increase offsets.retention.minutes, or {earliest}"),
        ),
        Missed::Deleted if end.trimmed => (
            "a DeleteRecords request deleted them before the group read them".into(),
            "check the group's lag (kafka-consumer-groups) before deleting records".into(),
        ),
        Missed::Deleted => (
            "they were deleted before the group read them".into(),
            "increase retention.ms or retention.bytes (uses more disk), or add consumers".into(),
        ),
        Missed::CommittedFirst => committed_first(end, group),
    }
}

/// Returns the cause and mitigation for records whose offsets were committed before processing.
fn committed_first(end: &EndOfRun<'_>, group: &Group) -> (String, String) {
    let work = end.scenario.group.as_ref();
    let position = work.and_then(|work| work.workers).map(|workers| workers.position);
    let by_client = work.is_some_and(GroupWork::is_client_to_commit);
    let (why, cure) = match position {
        Some(CommitPosition::Highest) => (
            "members process records concurrently and commit the highest finished offset, even \
             if earlier records are unfinished",
            "commit only up to the first unfinished record",
        ),
        _ if by_client && end.scenario.consumer.auto_commit_in_background => (
            "enable.auto.commit=true commits records once they are delivered to the application, \
             even if they are unfinished",
            "store a record's offset only after processing it (in librdkafka: \
             enable.auto.offset.store=false)",
        ),
        Some(CommitPosition::Taken | CommitPosition::Done) | None => (
            "their offsets were committed before they were processed",
            "commit after processing (a crash then reprocesses records instead of skipping them)",
        ),
    };
    let changes = group.parts.values().filter_map(|reader| reader.change.as_ref());
    let crash = changes.filter(|change| change.how == ReprocessCause::Crash).min_by_key(|it| it.at);
    let crash = crash.map(|it| format!("; {} crashed at {}", it.who, super::at(it.at)));
    (format!("{why}{}", crash.unwrap_or_default()), cure.into())
}

/// Formats a count as `5 records of orders`.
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

/// Returns whether processing one poll can take at least `time`.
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
    let often = "commit more often (more requests), and make processing idempotent: deduplicate \
                 by ID, or store results and offsets in one transaction";
    match how {
        ReprocessCause::Crash => (
            format!("{who} crashed{when} before committing the records it had processed"),
            often.into(),
        ),
        ReprocessCause::Timeout
            if end.fenced.iter().any(|it| it.setting == "group.instance.id") =>
        {
            (
                format!("{who} was fenced{when}: another member has the same group.instance.id"),
                "give each member a unique group.instance.id".into(),
            )
        }
        // No session can time out this early, so the group itself was recreated.
        ReprocessCause::Timeout
            if change.is_some_and(|it| it.at < Instant::ZERO + consumer.session_timeout) =>
        {
            (format!("{who} lost its partitions{when}, when the group was recreated"), often.into())
        }
        ReprocessCause::Timeout => {
            let (why, cure) = removed(end);
            (format!("{who} was removed from the group{when}: {why}"), cure.into())
        }
        ReprocessCause::Rebalance => (
            format!(
                "a rebalance revoked partitions from {who}{when} before it committed the records \
                 it had processed"
            ),
            "commit when partitions are revoked (onPartitionsRevoked)".into(),
        ),
        ReprocessCause::Return => (
            "its committed offset moved backward: a commit was rejected, or was lost from the \
             offsets topic"
                .into(),
            often.into(),
        ),
    }
}

/// Returns the cause and mitigation for a live member that was removed from its group.
pub(super) fn removed(end: &EndOfRun<'_>) -> (String, &'static str) {
    let consumer = &end.scenario.consumer;
    let session = consumer.session_timeout.as_millis();
    if !consumer.heartbeat_while_working && works_for(end, consumer.session_timeout) {
        let why = format!(
            "its client sends heartbeats only between polls, and processing took longer than \
             session.timeout.ms={session}"
        );
        let cure = "send heartbeats while processing, poll fewer records at a time, or increase \
             session.timeout.ms (dead members are detected later)";
        return (why, cure);
    }
    if works_for(end, consumer.max_poll_interval) {
        let time = consumer.max_poll_interval.as_millis();
        let cure = "reduce max.poll.records, or increase max.poll.interval.ms (stuck members are \
             detected later)";
        return (format!("processing took longer than max.poll.interval.ms={time}"), cure);
    }
    let cure = "increase session.timeout.ms (dead members are detected later), and make processing \
         idempotent";
    (format!("no heartbeat arrived within session.timeout.ms={session}"), cure)
}
