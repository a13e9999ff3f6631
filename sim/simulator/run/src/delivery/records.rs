//! Reports sends that failed, and records that were written twice or out of order.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::config::{AcksSetting, ProducerConfig, SequenceRestart, TopicConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::TopicName;
use seedlog::message::quota::ByteRate;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Topic;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::{Misplaced, ReadableRecords, Tag};

use super::changes::{ProducerSection, double_ms};
use super::end::Logs;
use super::reason::Change;
use super::written::{Failure, Records};
use super::{DeliveryReport, EndOfRun, Period, Reason, Statement, counted, length, were};
use crate::cause::Cause;

/// A `retries` value of at least this counts as unlimited.
pub(super) const UNLIMITED_RETRIES: u32 = 1_000;

/// How long after its timeout a send may be reported as failed.
const TIMEOUT_SLACK: Duration = Duration::from_secs(1);

/// An upper bound on the bytes that a record and its batch need besides the padding.
const OVERHEAD: u64 = 1 << 10;

impl DeliveryReport {
    /// Returns the names of the producers without transactions.
    pub(super) fn plain_producers(&self, end: &EndOfRun<'_>) -> impl Iterator<Item = &str> {
        let transactional = end.scenario.transactions.as_ref().map_or(0, |all| all.producers);
        let all = (0..).zip(&self.producers);
        all.filter(move |(number, _)| *number >= transactional).map(|(_, name)| &**name)
    }

    /// Reports failed sends. Excludes transactional producers, which abort, and feeds, which
    /// resend.
    pub(super) fn failed_sends(&self, end: &EndOfRun<'_>, stall: Duration) -> Option<Statement> {
        let senders = self.plain_producers(end).filter_map(|name| self.written.senders.get(name));
        let mut count = 0;
        let mut uncertain = 0;
        let mut last = None;
        for sender in senders {
            count += sender.failed;
            uncertain += sender.uncertain;
            last = sender.failure.or(last);
        }
        let failure = last?;
        let since = Instant::ZERO + failure.at.since(Instant::ZERO + failure.after);
        let during = Period::new(since, failure.at);
        let limited = self.limits.explain_throttling(end, ByteRate::Producer, |_| true, during);
        let limited = limited.or_else(|| self.limits.explain_full_disk(end, |_| true, during));
        // A record that joins an old batch expires with it, before its own timeout.
        let has_expired = limited.is_some() && failure.error == ErrorCode::RequestTimedOut;
        let early = if has_expired { None } else { failed_early(end, failure) };
        let reason = early.unwrap_or_else(|| {
            let config = &end.scenario.producer;
            let blocked =
                config.max_block..config.delivery_timeout.min(config.max_block + TIMEOUT_SLACK);
            let (name, time) = match blocked.contains(&failure.after) {
                true => ("max.block.ms", config.max_block),
                false => ("delivery.timeout.ms", config.delivery_timeout),
            };
            let expired =
                format!("{name}={} expired; last error: {}", time.as_millis(), failure.error);
            let longer = format!("producer.{name}={}", double_ms(time.max(stall)));
            let longer =
                Change::when(double_ms(time) > time.as_millis(), longer, "sends wait longer");
            match limited.or_else(|| self.without_replicas(end, failure.at)) {
                Some(reason) => reason.reworded(|text| format!("{text}; {expired}")).fix(longer),
                None => Reason::new(Cause::SendTimeout, expired).fix(longer).advise(RESEND),
            }
        });
        let mut ids = self.written.parts.keys().filter_map(|tp| self.id(tp));
        let reason = match ids.find(|id| end.checkers.has_lost_records(*id)) {
            Some(id) if failure.error == ErrorCode::OutOfOrderSequenceNumber => {
                let lost = "because the partition lost the producer's earlier records";
                reason.reworded(|text| format!("{text}, {lost}{}", self.data_losses_of_leaders(id)))
            }
            Some(_) | None => reason,
        };
        let maybe_written = match uncertain {
            0 => String::new(),
            _ => format!(" ({uncertain} may have been written)"),
        };
        let summary = format!("{} failed{maybe_written}", counted(count, "send"));
        Some(reason.statement(ClaimKind::Failed, count, summary))
    }

    /// Reports records that were duplicated, or written after later records of the same producer.
    pub(super) fn misplaced(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let mut all = [end.checkers.duplicated().clone(), end.checkers.overtaken().clone()];
        // The checkers stop counting once a partition has lost committed records. A swarm causes
        // such losses on purpose, and a known Kafka issue makes the claim undecided instead.
        let recounts = !end.scenario.swarm && end.checkers.known_issues().next().is_none();
        for (tp, log) in logs.iter().filter(|(_, log)| recounts && log.is_of_one_replica) {
            let id = self.id(tp).filter(|id| end.checkers.has_lost_records(*id));
            let Some(id) = id else { continue };
            if !end.scenario.workload.topics.contains(&tp.0) {
                continue;
            }
            for (known, found) in all.iter_mut().zip(misplaced_in(log)) {
                let count = known.get(&id).map_or(0, |it| it.count);
                known.extend(found.filter(|it| it.count > count).map(|it| (id, it)));
            }
        }
        let mut statements = Vec::new();
        for (kind, found) in [ClaimKind::Duplicated, ClaimKind::Reordered].into_iter().zip(&all) {
            for (topic, id) in &self.topics {
                let matching: Vec<_> = found.iter().filter(|(it, _)| it.topic == *id).collect();
                let Some((first, misplaced)) = matching.first() else { continue };
                let count: u64 = matching.iter().map(|(_, misplaced)| misplaced.count).sum();
                let reason = retried(end, kind, end.checkers.has_lost_records(**first));
                let records =
                    Records { count, partition: first.partition, offset: misplaced.first };
                statements.push(written(reason, kind, topic, records));
            }
        }
        statements
    }

    /// Reports records of feeds that were written more than once.
    pub(super) fn resent(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let advice = "skip records with a known ID in the consumer";
        let uncovered = "idempotence and transactions cover only the client's own retries";
        let mut statements = Vec::new();
        for (topic, repeats) in &self.written.fed {
            if let Some(records) = *repeats {
                let feeds = end.scenario.feeds.iter().enumerate();
                let feeds = feeds.filter(|(_, feed)| feed.repeat.numerator > 0);
                let once = Change::new(feeds.map(|(at, _)| format!("feed.{at}.repeat=0/1")), "");
                let text = format!("the application sent acknowledged records again; {uncovered}");
                let reason = Reason::new(Cause::ApplicationResend, text)
                    .advise(advice)
                    .fix_as("never resend an acknowledged record", once);
                statements.push(written(reason, ClaimKind::Duplicated, topic, records));
            }
            let Some(records) = self.unacknowledged_copies(topic, logs) else { continue };
            let reason = if !end.scenario.producer.is_idempotent() {
                retried(end, ClaimKind::Duplicated, false)
            } else if end.resent {
                let text = format!(
                    "the application sent records again whose outcome was unknown; {uncovered}"
                );
                Reason::new(Cause::ApplicationRetry, text).advise(advice)
            } else {
                continue;
            };
            statements.push(written(reason, ClaimKind::Duplicated, topic, records));
        }
        statements
    }

    /// Counts the copies of acknowledged records that exceed their acknowledgments, and returns
    /// the first. Records of feeds are identified by their content.
    fn unacknowledged_copies(&self, topic: &TopicName, logs: &Logs) -> Option<Records> {
        let parts = self.written.parts.iter().filter(|((name, _), _)| name == topic);
        let mut acks: BTreeMap<Tag, u64> = BTreeMap::new();
        for acked in parts.flat_map(|(_, part)| &part.acked) {
            *acks.entry(acked.tag).or_default() += 1;
        }
        let mut copies = Vec::new();
        let logs = logs.iter().filter(|((name, _), log)| name == topic && log.is_of_one_replica);
        for ((_, partition), log) in logs {
            for (offset, tag, _) in log.records() {
                match acks.get_mut(&tag) {
                    Some(0) => copies.push((*partition, offset)),
                    Some(left) => *left -= 1,
                    None => {}
                }
            }
        }
        let (partition, offset) = *copies.first()?;
        Some(Records { count: length(copies.len()), partition, offset })
    }
}

const RESEND: &str = "resend failed records in the application";

/// Returns the duplicated and the reordered records of a log that producers wrote.
fn misplaced_in(log: &ReadableRecords) -> [Option<Misplaced>; 2] {
    let mut seen = BTreeSet::new();
    let mut latest = BTreeMap::new();
    let mut found = [None, None];
    for (offset, tag, _) in log.records() {
        let record = tag.record();
        let last = latest.entry(record.source).or_insert(0);
        let is_copy = !seen.insert(tag);
        if is_copy || record.number < *last {
            let kind = &mut found[usize::from(!is_copy)];
            kind.get_or_insert(Misplaced { count: 0, first: offset }).count += 1;
        }
        *last = record.number.max(*last);
    }
    found
}

pub(super) fn written(
    reason: Reason,
    kind: ClaimKind,
    topic: &TopicName,
    records: Records,
) -> Statement {
    let Records { count, partition, offset } = records;
    let verb = match kind == ClaimKind::Duplicated {
        true => "more than once",
        false => "after later records of the same producer",
    };
    let summary = format!("{} of {topic} {} written {verb}", counted(count, "record"), were(count));
    let reason =
        reason.reworded(|text| format!("{text}; the first is {topic}-{partition} offset {offset}"));
    Statement { topic: Some(topic.to_string()), ..reason.statement(kind, count, summary) }
}

/// Explains why a producer's retries duplicated or reordered records. `has_lost` is whether the
/// partition lost committed records.
pub(super) fn retried(end: &EndOfRun<'_>, kind: ClaimKind, has_lost: bool) -> Reason {
    retried_by(end, &end.producer(), kind, has_lost)
}

/// Like [`retried`], for a producer with its own settings.
pub(super) fn retried_by(
    end: &EndOfRun<'_>,
    section: &ProducerSection<'_>,
    kind: ClaimKind,
    has_lost: bool,
) -> Reason {
    let producer = section.config;
    if !producer.is_idempotent() {
        let setting = without_idempotence(producer);
        if kind == ClaimKind::Duplicated {
            let text = format!(
                "the producer retried sends that got no response, and with {setting} brokers \
                 cannot detect the duplicates"
            );
            return Reason::new(Cause::NoIdempotence, text).fix(section.idempotence());
        }
        let name = "max.in.flight.requests.per.connection";
        let many = producer.max_in_flight > 1;
        let text = match many {
            true => format!(
                "with {setting}, a retry is written after later sends that were already in \
                 flight ({name}={})",
                producer.max_in_flight
            ),
            false => format!("with {setting}, brokers accept a request that arrives late"),
        };
        let one = section.change(many, &format!("{name}=1"), "lower throughput");
        return Reason::new(Cause::NoIdempotence, text).fix(section.idempotence()).fix(one);
    }
    if has_lost {
        let text = "the partition lost committed records, and with them the sequence numbers that \
                   brokers check retries against";
        Reason::new(Cause::ProducerStateLost, text).fix(end.two_copies())
    } else if producer.sequence_restart == SequenceRestart::All {
        let text = "after an error in one partition, this client (librdkafka; here \
                   producer.sequence.restart=all) resends records of other partitions with new \
                   sequence numbers, so brokers cannot detect the duplicates";
        let java = section.change(true, "producer.sequence.restart=partition", "");
        Reason::new(Cause::SequenceRestart, text)
            .advise("deduplicate by ID in consumers")
            .fix_as("use the Java client", java)
    } else if kind == ClaimKind::Duplicated && end.checkers.are_doubles_excused() {
        let text = "the network delivered a request twice (network.duplicate, which TCP never \
                   does), and the producer received only the response that rejected the copy";
        Reason::new(Cause::NetworkDuplicate, text).fix(Change::when(
            true,
            "network.duplicate=0/1",
            "as on a real network",
        ))
    } else {
        Reason::new(Cause::Unknown, "this happened even though the producer is idempotent")
    }
}

/// Returns the setting that disables idempotence.
pub(super) fn without_idempotence(producer: &ProducerConfig) -> &'static str {
    match producer.acks {
        _ if !producer.enable_idempotence => "enable.idempotence=false",
        AcksSetting::None => "acks=0 (which disables idempotence)",
        AcksSetting::Leader => "acks=1 (which disables idempotence)",
        AcksSetting::All => "retries=0 (which disables idempotence)",
    }
}

/// Explains a send that failed before a timeout expired.
fn failed_early(end: &EndOfRun<'_>, Failure { error, after, .. }: Failure) -> Option<Reason> {
    let config = &end.scenario.producer;
    if error == ErrorCode::MessageTooLarge {
        return Some(too_large(end));
    }
    let is_early = after < config.delivery_timeout;
    let text = if config.retries == 0 && is_early {
        format!("with retries=0, a send fails at the first error; last error: {error}")
    } else if is_early && config.retries < UNLIMITED_RETRIES {
        format!("retries={} was exhausted; last error: {error}", config.retries)
    } else if is_early && error != ErrorCode::RequestTimedOut {
        let after = super::seconds(super::ms(after));
        let text = format!("the client cannot retry the error; last error, after {after}: {error}");
        return Some(Reason::new(Cause::FatalError, text).advise(RESEND));
    } else {
        return None;
    };
    let cost = "sends wait longer";
    let more = Change::when(config.acks != AcksSetting::None, "producer.retries=2147483647", cost);
    Some(Reason::new(Cause::ProducerRetriesExhausted, text).fix(more).advise(RESEND))
}

fn too_large(end: &EndOfRun<'_>) -> Reason {
    let config = &end.scenario.producer;
    let size = end.scenario.workload.padding.high + OVERHEAD;
    let batch = size.max(config.batch_size.into());
    let is_small = |_: &Topic, config: &TopicConfig| u64::from(config.max_message_bytes) < batch;
    let larger = Change::all([
        Change::when(
            u64::from(config.max_request_size) < size,
            format!("producer.max.request.size={size}"),
            "",
        ),
        end.topic_setting("max.message.bytes", &batch.to_string(), is_small, ""),
    ]);
    let text = format!("the records exceed a size limit ({})", ErrorCode::MessageTooLarge);
    Reason::new(Cause::RecordTooLarge, text).fix(larger).advise("send smaller records")
}
