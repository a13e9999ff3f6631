//! Reports the records that groups skipped or reprocessed.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::config::{Delivery, IsolationLevel, TopicConfig};
use seedlog::coordinator::shard_of;
use seedlog::ids::TopicName;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::{CommitMode, CommitPosition, MemberDelivery, Topic};
use seedlog_invariants::{ReadableRecords, TransactionOutcome};
use seedlog_world::value::Span;

use super::changes::double_ms;
use super::end::Logs;
use super::latency::Period;
use super::losses::unclean_election;
use super::outages::OutageCause;
use super::readers::{Group, LateStart, OwnerChange, Poison, ReprocessCause};
use super::reason::Change;
use super::statement::group_label;
use super::written::Acked;
use super::{DeliveryReport, EndOfRun, Reason, Statement, TopicPartition, counted, length};
use crate::cause::Cause;

/// A partition counts as new if it is first assigned more than this long after the group started.
const STARTUP_WINDOW: Duration = Duration::from_secs(10);

const IDEMPOTENT: &str = "make processing idempotent: deduplicate by ID, or store results and \
                          offsets in one transaction";

/// Why a group never processed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SkipCause {
    /// The group started after the record, at the end of the log.
    BeganLate(LateStart),
    /// The group had no committed offset in a partition that the members discovered later.
    NewPartition,
    Deleted,
    /// The group had passed the offset when it still held a record that was then lost.
    OffsetReused,
    /// The offset was committed before the record was processed.
    CommittedFirst,
    /// The application always fails on the record, and skips it.
    Poison,
}

impl DeliveryReport {
    /// Reports records that a group never processed and never will, because it has moved past them
    /// or they were deleted.
    pub(super) fn skipped(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let mut statements = Vec::new();
        for (name, group) in &self.groups {
            // The count, the topics and the first partition of each cause.
            let mut causes: BTreeMap<SkipCause, (u64, BTreeSet<&TopicName>, &TopicPartition)> =
                BTreeMap::new();
            for (missed, tp, count) in self.missed(end, logs, group) {
                let (sum, topics, _) = causes.entry(missed).or_insert((0, BTreeSet::new(), tp));
                *sum += count;
                topics.insert(&tp.0);
            }
            statements.extend(causes.into_iter().map(|(missed, (count, topics, tp))| {
                let summary =
                    format!("{} skipped {}", group_label(name), of_topics(count, &topics));
                let reason = self.explain_skip(end, group, missed, tp);
                let statement = reason.statement(ClaimKind::Skipped, count, summary);
                Statement { topic: only(&topics), group: Some(name.to_string()), ..statement }
            }));
        }
        statements
    }

    /// Returns the cause, the partition and the number of the records that a group skipped.
    fn missed<'a>(
        &'a self,
        end: &EndOfRun<'_>,
        logs: &Logs,
        group: &'a Group,
    ) -> Vec<(SkipCause, &'a TopicPartition, u64)> {
        let mut missed = Vec::new();
        for (tp, reader) in &group.parts {
            missed.push((SkipCause::Deleted, tp, reader.deleted));
            missed.push((SkipCause::Poison, tp, reader.discarded));
        }
        let parts = self.written.parts.iter().filter(|(it, _)| group.topics.contains(&it.0));
        for (tp, part) in parts {
            let (Some(id), Some(log)) = (self.id(tp), logs.get(tp)) else { continue };
            // A member that resets to the end of an idle partition has nothing to commit yet.
            let reset = || Some(group.parts.get(tp)?.late.last()?.0);
            let committed = (end.committed)(&group.name, tp).filter(|offset| *offset >= log.start);
            let end_offset = committed.or_else(reset).unwrap_or_default().max(log.start);
            let passed = part.acked.iter().filter(|acked| acked.offset < end_offset);
            let unprocessed = passed.filter(|acked| {
                group.has_missed(tp, acked)
                    || (acked.offset >= log.start && group.has_missed_from_start(tp, acked))
            });
            for acked in unprocessed {
                if acked.offset < log.start {
                    missed.push((SkipCause::Deleted, tp, 1));
                // One replica may have compacted away what another one still has.
                } else if is_readable(end, log, acked)
                    && !end.checkers.is_compacted(id, acked.offset)
                {
                    missed.push((classify_miss(group, tp, acked), tp, 1));
                }
            }
        }
        missed.retain(|(_, _, count)| *count > 0);
        missed
    }

    fn explain_skip(
        &self,
        end: &EndOfRun<'_>,
        group: &Group,
        missed: SkipCause,
        tp: &TopicPartition,
    ) -> Reason {
        let name = &*group.name;
        let latest = |cause, text: &str| Reason::new(cause, text).fix(end.earliest());
        match missed {
            SkipCause::BeganLate(LateStart::NoOffset) => without_offset(end, None),
            SkipCause::BeganLate(LateStart::Removed) => without_offset(end, too_slow(end, name)),
            SkipCause::BeganLate(LateStart::Invalid) => match lost_offsets(end, name) {
                Some(reason) => reason
                    .reworded(|text| {
                        format!("{text}, and auto.offset.reset=latest skips to the end")
                    })
                    .fix(end.earliest()),
                None => latest(
                    Cause::OffsetOutOfRange,
                    "its position was deleted or truncated from the log, and \
                     auto.offset.reset=latest skips to the end",
                ),
            },
            SkipCause::BeganLate(LateStart::Expired) => {
                let minutes = end.scenario.broker.offsets_retention_minutes;
                let text = format!(
                    "its offsets expired after offsets.retention.minutes={minutes} without a \
                     member, and auto.offset.reset=latest then skipped the records written in \
                     the meantime"
                );
                let longer = minutes.saturating_mul(2).max(10_080);
                let longer = format!("broker.offsets.retention.minutes={longer}");
                Reason::new(Cause::OffsetsExpired, text)
                    .fix(Change::when(true, longer, ""))
                    .fix(end.earliest())
            }
            SkipCause::NewPartition => {
                let time = end.consumer_of(name).metadata_max_age.as_millis();
                let text = format!(
                    "members discover new partitions only every metadata.max.age.ms={time}, and \
                     auto.offset.reset=latest skips the records written until then"
                );
                latest(Cause::NewPartition, &text)
            }
            SkipCause::Deleted => self.explain_deletion(end, name, tp),
            SkipCause::OffsetReused => {
                let text = "the partition lost records that the group had read, and wrote these at \
                           the same offsets";
                let id = self.id(tp).filter(|id| end.checkers.had_unclean_election(*id));
                match id {
                    Some(id) if end.unclean && (end.replicas)(id).len() > 1 => {
                        unclean_election(end, id)
                            .reworded(|_| format!("after an unclean election, {text}"))
                    }
                    Some(_) | None => Reason::new(Cause::OffsetsReused, text).fix(end.two_copies()),
                }
            }
            SkipCause::CommittedFirst => committed_first(end, name, group),
            SkipCause::Poison => {
                let keep = Change::when(true, "group.on-poison=dead-letter", "");
                Reason::new(
                    Cause::PoisonSkipped,
                    "the application always fails on them, and skips them",
                )
                .fix_as("write such records to a dead-letter topic", keep)
            }
        }
    }

    /// Names the request or the retention limit that deleted unread records.
    fn explain_deletion(&self, end: &EndOfRun<'_>, name: &str, tp: &TopicPartition) -> Reason {
        if end.trimmed {
            let text = "a DeleteRecords request deleted them before the group read them";
            return Reason::new(Cause::DeleteRecords, text)
                .advise("check the group's lag (kafka-consumer-groups) before deleting records");
        }
        let config = end.config(&tp.0);
        let ages = self.written.parts.get(tp).and_then(|part| part.deleted_ages);
        let ages = ages.unwrap_or(Span::new(Duration::ZERO, end.now.since(Instant::ZERO)));
        let skew = end.scenario.clock.skew.high();
        let by_time = config.retention.filter(|time| *time <= ages.high() + skew);
        let by_size = config.retention_bytes.filter(|_| by_time.is_none_or(|it| ages.low() < it));
        let (cause, limit) = match (by_time.map(|time| time.as_millis()), by_size) {
            (None, Some(bytes)) => (Cause::RetentionBytes, format!("retention.bytes={bytes}")),
            (Some(ms), None) => (Cause::RetentionMs, format!("retention.ms={ms}")),
            (Some(ms), Some(bytes)) => {
                (Cause::Retention, format!("retention.ms={ms} or retention.bytes={bytes}"))
            }
            (None, None) => (Cause::Retention, "a temporary retention setting".into()),
        };
        let is_match = |topic: &Topic, _: &TopicConfig| topic.name == tp.0;
        let raise = |key, value| end.topic_setting(key, value, is_match, "uses more disk space");
        let longer = Change::all([
            by_time.and_then(|_| raise("retention.ms", "604800000")),
            by_size.and_then(|_| raise("retention.bytes", "-1")),
        ]);
        Reason::new(cause, format!("{limit} deleted them before the group read them"))
            .fix(longer)
            .fix_as("run one member for each partition", end.more_members(name))
    }

    /// Reports records that groups processed more than once.
    pub(super) fn reprocessed(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let groups = self.groups.values().filter(|group| !group.exact);
        groups.filter_map(|group| self.reprocessed_by(end, group)).collect()
    }

    /// Returns the statement for one group, with the most frequent cause of reprocessing.
    fn reprocessed_by(&self, end: &EndOfRun<'_>, group: &Group) -> Option<Statement> {
        let name = &*group.name;
        let mut causes: BTreeMap<ReprocessCause, (u64, Option<&OwnerChange>)> = BTreeMap::new();
        let mut topics: BTreeSet<&TopicName> = BTreeSet::new();
        for ((topic, _), reader) in &group.parts {
            for (cause, (count, change)) in &reader.reprocessed {
                causes.entry(*cause).or_insert((0, change.as_ref())).0 += count;
                topics.insert(topic);
            }
        }
        let count = causes.values().map(|(count, _)| count).sum();
        let (_, (_, change)) = causes.into_iter().max_by_key(|(_, (count, _))| *count)?;
        let reason = lost_offsets(end, name).unwrap_or_else(|| match change {
            Some(change) => self.explain_reprocessing(end, group, change),
            None => self.explain_truncation(end, group).unwrap_or_else(|| rewound(end, group)),
        });
        let summary = format!("{} reprocessed {}", group_label(name), of_topics(count, &topics));
        Some(Statement {
            topic: only(&topics),
            group: Some(name.into()),
            at: change.map(|change| change.at),
            ..reason.statement(ClaimKind::Reprocessed, count, summary)
        })
    }

    /// Explains why a member went back in a partition, if the partition lost records.
    fn explain_truncation(&self, end: &EndOfRun<'_>, group: &Group) -> Option<Reason> {
        let (id, (topic, partition)) = group.parts.iter().find_map(|(tp, reader)| {
            let went_back =
                reader.reprocessed.contains_key(&ReprocessCause::Return) && !reader.was_reset;
            let id = self.id(tp).filter(|id| went_back && end.checkers.has_lost_records(*id))?;
            Some((id, tp))
        })?;
        let text = format!(
            "{topic}-{partition} lost records that the group had read, so the group read their \
             offsets again{}",
            self.data_losses_of_leaders(id)
        );
        Some(Reason::new(Cause::LogTruncated, text).fix(end.two_copies()).advise(IDEMPOTENT))
    }

    /// Explains why the next owner of a partition started before the last processed record.
    fn explain_reprocessing(
        &self,
        end: &EndOfRun<'_>,
        group: &Group,
        change: &OwnerChange,
    ) -> Reason {
        let name = &*group.name;
        let member = &change.member;
        let when = super::at(change.at);
        let exact = || end.delivery(name, Delivery::ExactlyOnce, "lower throughput");
        let commit = |reason: Reason| {
            let words = "commit synchronously after each poll";
            reason.fix_as(words, end.sync_commits(name)).fix(exact()).advise(IDEMPOTENT)
        };
        if end.work_of(name).is_some_and(|work| work.automatic && work.commit == CommitMode::None) {
            return commit(Reason::new(Cause::NoCommit, "its members never commit offsets"));
        }
        match change.cause {
            ReprocessCause::Poison => poison_fixes(format!(
                "{member} crashed at {when} on a record that it cannot process, before committing \
                 the earlier records of the poll"
            )),
            ReprocessCause::Crash => {
                let moment = Period::new(change.at, change.at);
                match self.outages.during(moment, |it| Some(it) == group.coordinator) {
                    Some(outage) => coordinator_outage(end, &outage.describe()).reworded(|text| {
                        format!("{member} crashed at {when} and had been unable to commit: {text}")
                    }),
                    None => commit(Reason::new(
                        Cause::CrashBeforeCommit,
                        format!(
                            "{member} crashed at {when} before committing the records it had \
                             processed"
                        ),
                    )),
                }
            }
            ReprocessCause::Timeout
                if end.fenced.iter().any(|it| it.setting == "group.instance.id") =>
            {
                let text = format!(
                    "{member} was fenced at {when}: another member has the same group.instance.id"
                );
                let unique = ["group.instances=[]", "group.static=true"].map(String::from);
                Reason::new(Cause::SharedId, text)
                    .fix_as("give each member a unique group.instance.id", Change::new(unique, ""))
            }
            ReprocessCause::Timeout => self
                .explain_removal(end, group, change)
                .reworded(|text| format!("{member} was removed from the group at {when}: {text}")),
            ReprocessCause::Rebalance => {
                let text = format!(
                    "a rebalance revoked partitions from {member} at {when} before it committed \
                     the records it had processed"
                );
                let set = format!("{}=true", end.member_key(name, "commit.before.rejoin"));
                let on_revoke = Change::when(!end.consumer_of(name).commit_before_rejoin, set, "");
                let words = "commit when partitions are revoked (onPartitionsRevoked)";
                commit(Reason::new(Cause::RebalanceBeforeCommit, text).fix_as(words, on_revoke))
            }
            ReprocessCause::Return => rewound(end, group),
        }
    }

    /// Explains why a running member was removed from its group.
    pub(super) fn explain_removal(
        &self,
        end: &EndOfRun<'_>,
        group: &Group,
        change: &OwnerChange,
    ) -> Reason {
        let name = &*group.name;
        let (setting, session) = end.session(name);
        let silent = format!("no heartbeat arrived within {setting}={}", session.as_millis());
        let from = Instant::ZERO + change.at.since(Instant::ZERO).saturating_sub(session * 2);
        let before = Period::new(from, change.at);
        let outage = self.outages.of(&change.member, before);
        if let Some(outage) =
            outage.filter(|it| matches!(it.cause, OutageCause::Paused | OutageCause::CutOff))
        {
            let silence = outage.within(Period::new(outage.from, end.now));
            let text = format!("{silent}, because {}", outage.describe());
            return Reason::new(Cause::SessionTimeout, text)
                .fix(end.longer_session(name, silence))
                .advise(IDEMPOTENT);
        }
        if let Some(reason) = too_slow(end, name) {
            return reason;
        }
        let former = || {
            let shard = shard_of(end.checkers.image(), CoordinatorKind::Group, name)?;
            let mut outage = self.outages.all_during(before, end.is_server).into_iter();
            let outage = outage.find(|it| self.leader_at(shard, it.from) == Some(it.process))?;
            Some(format!(" after the previous coordinator {}", outage.describe()))
        };
        match self.outages.during(before, |it| Some(it) == group.coordinator) {
            Some(outage) => coordinator_outage(end, &outage.describe()).advise(IDEMPOTENT),
            // No session can time out this early.
            None if change.at < Instant::ZERO + session => {
                let reason = match lost_offsets(end, name) {
                    Some(_) => Reason::from(Cause::GroupRecreated),
                    None => Reason::new(Cause::Unknown, "the cause is unknown"),
                };
                reason.advise(IDEMPOTENT)
            }
            None => Reason::new(Cause::SessionTimeout, silent + &former().unwrap_or_default())
                .fix(end.longer_session(name, session))
                .advise(IDEMPOTENT),
        }
    }

    /// Explains why the members of the scenario's group cannot make progress on a healthy cluster.
    pub(super) fn group_stall(&self, end: &EndOfRun<'_>) -> Option<Reason> {
        let name = &end.scenario.group.as_ref()?.id;
        let group = self.groups.get(name)?;
        let poison = group.parts.iter().find_map(|(tp, it)| poisoned(tp, it.poison.as_ref()));
        if poison.is_some() || group.removals.len() <= 1 {
            return poison;
        }
        let times = counted(length(group.removals.len()), "time");
        let reason = too_slow(end, name)?;
        Some(
            reason.reworded(|text| format!("members of group {name} were removed {times}: {text}")),
        )
    }
}

/// Returns whether consumers can read a record with their `isolation.level`.
pub(super) fn is_readable(end: &EndOfRun<'_>, found: &ReadableRecords, acked: &Acked) -> bool {
    match found.fate(acked.offset, acked.tag) {
        Some(TransactionOutcome::Visible) => true,
        Some(TransactionOutcome::Aborted | TransactionOutcome::Undecided) => {
            end.scenario.consumer.isolation_level == IsolationLevel::ReadUncommitted
        }
        None => false,
    }
}

fn classify_miss(group: &Group, tp: &TopicPartition, acked: &Acked) -> SkipCause {
    let Some(reader) = group.parts.get(tp) else { return SkipCause::CommittedFirst };
    let is_new = || reader.taken > group.since.map(|since| since + STARTUP_WINDOW);
    match reader.late.iter().find(|(began, _)| acked.offset < *began) {
        Some((_, LateStart::NoOffset)) if is_new() => SkipCause::NewPartition,
        Some((_, start)) => SkipCause::BeganLate(*start),
        None if reader.done.has_some(acked.offset) => SkipCause::OffsetReused,
        None => SkipCause::CommittedFirst,
    }
}

/// Explains a start at the end of the log. `removal` is why an earlier member could not commit.
fn without_offset(end: &EndOfRun<'_>, removal: Option<Reason>) -> Reason {
    let skips = "auto.offset.reset=latest skips existing records";
    let reason = match removal {
        Some(reason) => reason.reworded(|text| {
            format!("{text}, so a member was removed before the first commit, and {skips}")
        }),
        None => Reason::new(Cause::ResetLatest, format!("it had no committed offset, and {skips}")),
    };
    reason.fix(end.earliest())
}

/// Explains records whose offsets were committed before processing.
fn committed_first(end: &EndOfRun<'_>, name: &str, group: &Group) -> Reason {
    let work = end.work_of(name);
    let position = work.and_then(|work| work.workers).map(|workers| workers.position);
    let in_background = work.is_some_and(|work| work.is_client_to_commit())
        && end.scenario.consumer.auto_commit_in_background;
    let cost = "a crash then reprocesses records instead of skipping them";
    let done = (
        "commit only up to the first unfinished record",
        Change::when(true, "group.position=done", cost),
    );
    let early = "their offsets were committed before they were processed";
    let reason = match position {
        Some(CommitPosition::Highest) => Reason::new(
            Cause::CommitHighest,
            "members process records concurrently and commit the highest finished offset, even \
             if earlier records are unfinished",
        )
        .fix_as(done.0, done.1),
        Some(CommitPosition::Taken) if !in_background => {
            Reason::new(Cause::CommitQueued, format!("{early}, when they were queued for workers"))
                .fix_as(done.0, done.1)
        }
        _ if in_background => Reason::new(
            Cause::BackgroundCommit,
            "enable.auto.commit=true commits records once they are delivered to the application, \
             even if they are unfinished",
        )
        .fix_as(
            "store a record's offset only after processing it, with enable.auto.offset.store=false \
             in librdkafka",
            Change::all([
                Change::when(true, "consumer.auto.commit.in.background=false", cost),
                Change::when(position.is_some(), "group.position=done", ""),
            ]),
        ),
        Some(CommitPosition::Taken | CommitPosition::Done) | None => {
            let is_first = work.is_some_and(|work| work.delivery == MemberDelivery::AtMostOnce);
            let after = Change::when(is_first, "group.delivery=at-least-once", cost)
                .or_else(|| end.delivery(name, Delivery::AtLeastOnce, cost));
            Reason::new(Cause::CommitBeforeProcessing, early)
                .advise_with("commit after processing", after)
        }
    };
    let changes = group.parts.values().filter_map(|reader| reader.change.as_ref());
    let crashes =
        changes.filter(|it| matches!(it.cause, ReprocessCause::Crash | ReprocessCause::Poison));
    match crashes.min_by_key(|it| it.at) {
        Some(it) => {
            reason.reworded(|text| format!("{text}; {} crashed at {}", it.member, super::at(it.at)))
        }
        None => reason,
    }
}

/// Explains a problem by the loss of a group's committed offsets, if they were lost.
fn lost_offsets(end: &EndOfRun<'_>, name: &str) -> Option<Reason> {
    let shard = shard_of(end.checkers.image(), CoordinatorKind::Group, name)?;
    let factor = end.scenario.broker.offsets_topic_replication_factor;
    end.checkers.has_lost_records(shard).then(|| {
        let text = format!(
            "its committed offsets were lost from the offsets topic \
             (offsets.topic.replication.factor={factor})"
        );
        Reason::new(Cause::OffsetsLost, text).fix(end.replicated_offsets())
    })
}

/// Explains why a member went back in a partition that it kept.
fn rewound(end: &EndOfRun<'_>, group: &Group) -> Reason {
    if group.parts.values().any(|reader| reader.was_reset) {
        return truncated(end);
    }
    let text = "its committed offset moved backward: a commit was rejected, or was lost from the \
               offsets topic";
    Reason::new(Cause::OffsetRewound, text).advise(IDEMPOTENT)
}

/// Explains why a consumer read a partition again from its start.
pub(super) fn truncated(end: &EndOfRun<'_>) -> Reason {
    let text = "its position was truncated from the log, and auto.offset.reset=earliest reads the \
               partition again";
    Reason::new(Cause::OffsetOutOfRange, text).fix(end.two_copies()).advise(IDEMPOTENT)
}

/// Explains a problem by the outage of a group's coordinator.
pub(super) fn coordinator_outage(end: &EndOfRun<'_>, outage: &str) -> Reason {
    let text = format!("the group's coordinator {outage}");
    match end.replicated_offsets() {
        None => Reason::new(Cause::CoordinatorDown, text).fix(end.faster_fencing()),
        replicated => {
            let no_failover =
                "with offsets.topic.replication.factor=1 no other broker can take over";
            Reason::new(Cause::UnreplicatedOffsets, format!("{text}, and {no_failover}"))
                .fix(replicated)
        }
    }
}

/// Explains a stall by a record that crashes every member that receives it.
pub(super) fn poisoned(tp: &TopicPartition, poison: Option<&Poison>) -> Option<Reason> {
    let (topic, partition) = tp;
    let poison = poison?;
    Some(poison_fixes(format!(
        "the application always fails on {topic}-{partition} offset {}, and restarts at the same \
         record ({})",
        poison.offset,
        counted(poison.crashes, "crash")
    )))
}

fn poison_fixes(text: String) -> Reason {
    let set = |action: &str, cost| Change::when(true, format!("group.on-poison={action}"), cost);
    Reason::new(Cause::PoisonRecord, text)
        .fix_as(
            "catch the error and write the record to a dead-letter topic",
            set("dead-letter", ""),
        )
        .fix_as("skip it", set("skip", "the record is never processed"))
}

/// Explains the removal of members by a processing time that exceeds a timeout, if it can.
fn too_slow(end: &EndOfRun<'_>, name: &str) -> Option<Reason> {
    let work = end.work_of(name)?;
    let consumer = &end.scenario.consumer;
    let poll_records = end.scenario.workload.poll_records;
    // A member with workers polls again once they have taken all but the last records.
    let rounds = work.workers.map_or(1, |workers| poll_records.div_ceil(length(workers.count)));
    let busy = work.longest(poll_records).saturating_mul(u32::try_from(rounds).unwrap_or(u32::MAX));
    let fewer = |reason: Reason| match poll_records {
        1 => reason,
        _ => reason.advise("reduce max.poll.records"),
    };
    let (setting, session) = end.session(name);
    if !consumer.heartbeat_while_working && busy >= session {
        let text = format!(
            "its client sends heartbeats only between polls, and processing took longer than \
             {setting}={}",
            session.as_millis()
        );
        let heartbeats = Change::when(true, "consumer.heartbeat.while.working=true", "");
        let reason = Reason::new(Cause::NoHeartbeatWhileWorking, text)
            .fix(end.longer_session(name, busy))
            .fix_as("send heartbeats while processing", heartbeats);
        return Some(fewer(reason));
    }
    let limits = [
        (Cause::MaxPollInterval, "max.poll.interval.ms", consumer.max_poll_interval),
        (Cause::RebalanceTimeout, "rebalance.timeout.ms", consumer.rebalance_timeout()),
    ];
    let (cause, setting, time) = limits.into_iter().find(|(_, _, time)| busy >= *time)?;
    let mut text = format!("processing took longer than {setting}={}", time.as_millis());
    if !work.work_per_record.is_zero() {
        text = format!("{text} for a poll of {}", counted(poll_records, "record"));
    }
    let longer = format!("consumer.{setting}={}", double_ms(busy));
    let longer = Change::when(true, longer, "stuck members are detected later");
    let reason = Reason::new(cause, text).fix(longer);
    // Only with a time for each record does a smaller poll take less time in the simulation.
    let Some(fit) = (time / 2).as_micros().checked_div(work.work_per_record.as_micros()) else {
        return Some(fewer(reason));
    };
    let smaller = format!("consumer.max.poll.records={fit}");
    Some(reason.fix(Change::when(fit > 0, smaller, "more polls")))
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
    if topics.len() == 1 { topics.first().map(ToString::to_string) } else { None }
}
