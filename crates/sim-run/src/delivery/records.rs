//! Reports records that were lost, failed, duplicated or reordered.

use std::collections::BTreeMap;

use seedlog::config::{AcksSetting, ProducerConfig, SequenceRestart};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{Misplaced, ReadableRecords};
use seedlog_sim_cluster::scenario::claims::ClaimKind;

use super::waits::Reason;
use super::written::{Acked, WrittenPartition};
use super::{DeliveryReport, EndOfRun, Statement, TopicPartition, counted};

/// The lost records of one partition.
struct LostRecords {
    id: PartitionId,
    place: TopicPartition,
    records: Vec<Acked>,
}

impl DeliveryReport {
    /// Reports records that were acknowledged but are no longer in the log.
    pub(super) fn lost(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, ReadableRecords>,
    ) -> Vec<Statement> {
        let mut topics: BTreeMap<&TopicName, Vec<LostRecords>> = BTreeMap::new();
        for (place, part) in &self.written.parts {
            let (Some(id), Some(found)) = (self.id(place), found.get(place)) else { continue };
            let records = gone(part, found, |offset| end.checkers.is_compacted(id, offset));
            if !records.is_empty() {
                let loss = LostRecords { id, place: place.clone(), records };
                topics.entry(&place.0).or_default().push(loss);
            }
        }
        let reported =
            topics.into_iter().map(|(topic, losses)| self.loss_statement(end, topic, &losses));
        reported.chain(self.lost_without_acks(end, found)).collect()
    }

    fn loss_statement(
        &self,
        end: &EndOfRun<'_>,
        topic: &TopicName,
        losses: &[LostRecords],
    ) -> Statement {
        let count: u64 = losses.iter().map(|loss| length(&loss.records)).sum();
        let place = match losses {
            [only] => format!("{topic}-{}", only.place.1),
            several => format!("{topic} ({} partitions)", several.len()),
        };
        let first = losses.iter().min_by_key(|loss| loss.records.iter().map(|it| it.at).min());
        let was_alone = losses.iter().any(|loss| self.was_alone(loss));
        let how = first.and_then(|loss| {
            let by_all = end.scenario.producer.acks == AcksSetting::All && !was_alone;
            let power = by_all.then(|| self.power_loss(end, loss)).flatten();
            power.or_else(|| self.how_lost(loss))
        });
        let (event, at) = how.map_or((String::new(), None), |(event, at)| (event, Some(at)));
        let (why, cure) = allows_loss(end, topic, was_alone);
        let is = if count == 1 { "was" } else { "were" };
        Statement {
            harm: ClaimKind::Lost,
            topic: Some(topic.to_string()),
            group: None,
            count,
            at,
            what: format!("{} of {place} {is} lost", counted(count, "acknowledged record")),
            why: format!("{why}{event}"),
            cure,
            cause: "",
            fixes: Vec::new(),
        }
    }

    /// Returns whether the leader was the only in-sync replica when it acknowledged a lost record.
    fn was_alone(&self, loss: &LostRecords) -> bool {
        let Some(sizes) = self.in_sync.get(&loss.id) else { return false };
        let size =
            |at: Instant| sizes.iter().rfind(|(since, _)| *since <= at).map(|(_, size)| *size);
        loss.records.iter().any(|acked| size(acked.at) == Some(1))
    }

    /// Describes the first power loss of a replica after the records were acknowledged.
    fn power_loss(&self, end: &EndOfRun<'_>, loss: &LostRecords) -> Option<(String, Instant)> {
        let first = loss.records.iter().map(|acked| acked.at).min()?;
        let replicas = (end.replicas)(loss.id);
        let absence = self.absences.power_loss(first, |who| replicas.contains(&who))?;
        Some((format!("; {}", absence.describe()), absence.from))
    }

    /// Describes what happened to the leader that acknowledged the records, and returns when.
    fn how_lost(&self, loss: &LostRecords) -> Option<(String, Instant)> {
        let last = loss.records.iter().map(|acked| acked.at).max()?;
        let leaders = self.leaders.get(&loss.id)?;
        let (_, old) = leaders.iter().rfind(|(since, _)| *since <= last)?;
        let next = leaders.iter().find(|(since, _)| *since > last);
        let until = next.map_or(last, |(since, _)| *since);
        if let Some(absence) = self.absences.before(until, *old).filter(|it| it.is_on(last)) {
            return Some((format!("; {}", absence.describe()), absence.from));
        }
        let (since, _) = next?;
        let (topic, partition) = &loss.place;
        let when = super::at(*since);
        let event =
            format!("; the leader of {topic}-{partition} changed at {when} without a crash");
        Some((event, *since))
    }

    /// Reports records sent with acks=0 that are in no log. Reports nothing if any log start offset
    /// has advanced, because they may have been deleted.
    fn lost_without_acks(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, ReadableRecords>,
    ) -> Option<Statement> {
        if end.scenario.producer.acks != AcksSetting::None
            || found.values().any(|found| found.start > Offset::ZERO)
        {
            return None;
        }
        let senders = self.written.senders.values();
        let blind = senders.flat_map(|sender| &sender.blind);
        let is_there = |topic: &TopicName, tag| {
            let mut parts = found.iter().filter(|((name, _), _)| name == topic);
            parts.any(|(_, found)| found.has(tag))
        };
        let lost: Vec<_> = blind.filter(|(topic, tag)| !is_there(topic, *tag)).collect();
        let (topic, _) = lost.first()?;
        let (why, cure) = allows_loss(end, topic, true);
        Some(Statement {
            harm: ClaimKind::Lost,
            topic: Some(topic.to_string()),
            group: None,
            count: length(&lost),
            at: None,
            what: format!("{} of {topic} never arrived", counted(length(&lost), "record")),
            why,
            cure,
            cause: "",
            fixes: Vec::new(),
        })
    }

    /// Reports failed sends. Excludes transactional producers, which abort, and feeds, which
    /// resend.
    pub(super) fn given_up(&self, end: &EndOfRun<'_>) -> Option<Statement> {
        let transacts = |number| {
            let all = end.scenario.transactions.as_ref();
            all.is_some_and(|all| all.id(number).is_some())
        };
        let plain = (0..).zip(&self.producers).filter(|(number, _)| !transacts(*number));
        let senders = plain.filter_map(|(_, name)| self.written.senders.get(name));
        let (mut count, mut uncertain, mut last) = (0, 0, None);
        for sender in senders {
            count += sender.given_up.0;
            uncertain += sender.given_up.1;
            last = sender.error.or(last);
        }
        let (error, after) = last?;
        let config = &end.scenario.producer;
        let (why, cure) = failed_early(config, error, after)
            .or_else(|| self.without_replicas(end, end.now))
            .unwrap_or_else(|| timed_out(config, error));
        let there = match uncertain {
            0 => String::new(),
            _ => format!(" ({uncertain} may have been written)"),
        };
        Some(Statement {
            harm: ClaimKind::Failed,
            topic: None,
            group: None,
            count,
            at: None,
            what: format!("{} failed{there}", counted(count, "send")),
            why,
            cure,
            cause: "",
            fixes: Vec::new(),
        })
    }

    /// Reports records that were duplicated, or written after later records of the same producer.
    pub(super) fn misplaced(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let idempotent = end.scenario.producer.is_idempotent();
        let restarts = end.scenario.producer.sequence_restart == SequenceRestart::All;
        let (again, order) = match idempotent {
            true if restarts => (
                "after an error in one partition, this client (librdkafka; here \
                 producer.sequence.restart=all) resends records of other partitions with new \
                 sequence numbers, so brokers cannot detect the duplicates",
                "this happened even though the producer is idempotent",
            ),
            true if end.checkers.are_doubles_excused() => (
                "the network delivered a request twice (network.duplicate, which TCP never \
                 does), and the producer received only the response that rejected the copy",
                "this happened even though the producer is idempotent",
            ),
            true => (
                "this happened even though the producer is idempotent",
                "this happened even though the producer is idempotent",
            ),
            false => (
                "the producer retried sends that got no response, and with \
                 enable.idempotence=false brokers cannot detect the duplicates",
                "with enable.idempotence=false, a retry is written after later sends that were \
                 already in flight (max.in.flight.requests.per.connection)",
            ),
        };
        let cure = match idempotent {
            true if restarts => "deduplicate by ID in consumers, or use the Java client",
            true => "",
            false => "set enable.idempotence=true (requires acks=all)",
        };
        let all = [
            (ClaimKind::Doubled, end.checkers.doubled(), "written more than once", again),
            (
                ClaimKind::Reordered,
                end.checkers.overtaken(),
                "written after later records of the same producer",
                order,
            ),
        ];
        let reported =
            |(harm, found, what, why)| self.misplaced_statement(harm, found, (what, why, cure));
        all.into_iter().flat_map(reported).collect()
    }

    /// Returns one statement per affected topic.
    fn misplaced_statement(
        &self,
        harm: ClaimKind,
        found: &BTreeMap<PartitionId, Misplaced>,
        (what, why, cure): (&str, &str, &str),
    ) -> Vec<Statement> {
        let mut statements = Vec::new();
        for (topic, id) in &self.topics {
            let mine = found.iter().filter(|(partition, _)| partition.topic == *id);
            let mine: Vec<_> = mine.collect();
            let Some((first, oddity)) = mine.first() else { continue };
            let count: u64 = mine.iter().map(|(_, oddity)| oddity.count).sum();
            let records = counted(count, "record");
            let (partition, offset) = (first.partition, oddity.first);
            let were = if count == 1 { "was" } else { "were" };
            statements.push(Statement {
                harm,
                topic: Some(topic.to_string()),
                group: None,
                count,
                at: None,
                what: format!("{records} of {topic} {were} {what}"),
                why: format!("{why}; the first is {topic}-{partition} offset {offset}"),
                cure: cure.into(),
                cause: "",
                fixes: Vec::new(),
            });
        }
        statements
    }
}

/// Returns the acknowledged records that are missing from their offsets, but were not deleted or
/// compacted.
fn gone(
    part: &WrittenPartition,
    found: &ReadableRecords,
    is_compacted: impl Fn(Offset) -> bool,
) -> Vec<Acked> {
    let is_gone = |acked: &&Acked| {
        acked.offset >= found.start
            && found.fate(acked.offset, acked.tag).is_none()
            && !is_compacted(acked.offset)
    };
    part.acked.iter().filter(is_gone).copied().collect()
}

fn length<T>(list: &[T]) -> u64 {
    u64::try_from(list.len()).expect("a length fits u64")
}

/// A `retries` value of at least this counts as unlimited.
const SOME_RETRIES: u32 = 1_000;

/// Returns the cause and mitigation for a send that failed before `delivery.timeout.ms` expired.
fn failed_early(config: &ProducerConfig, error: ErrorCode, after: Duration) -> Option<Reason> {
    let (why, cure) = if error == ErrorCode::MessageTooLarge {
        (
            format!("the records exceed the topic's size limit ({error})"),
            "increase max.message.bytes, or send smaller records",
        )
    } else if config.retries == 0 {
        (
            format!("with retries=0, a send fails at the first error; last error: {error}"),
            "enable retries (delivery.timeout.ms limits their duration)",
        )
    } else if after < config.delivery_timeout && config.retries < SOME_RETRIES {
        (
            format!("retries={} was exhausted; last error: {error}", config.retries),
            "increase retries (delivery.timeout.ms limits their duration)",
        )
    } else if after < config.delivery_timeout && error != ErrorCode::RequestTimedOut {
        let after = super::seconds(super::ms(after));
        (
            format!(
                "a broker rejected them with a non-retriable error; last error, after {after}: \
                 {error}"
            ),
            "resend failed records in the application",
        )
    } else {
        return None;
    };
    Some((why, cure.into()))
}

/// Returns the cause and mitigation for a send that failed because `delivery.timeout.ms` expired.
fn timed_out(config: &ProducerConfig, error: ErrorCode) -> Reason {
    let time = config.delivery_timeout.as_millis();
    let why = format!("delivery.timeout.ms={time} expired; last error: {error}");
    let cure = "increase delivery.timeout.ms, or resend failed records in the application";
    (why, cure.into())
}

/// Returns the setting that allowed a topic to lose acknowledged records, and the mitigation.
fn allows_loss(end: &EndOfRun<'_>, topic: &TopicName, was_alone: bool) -> (String, String) {
    let image = end.checkers.image();
    let id = image.names.get(topic);
    let replicas =
        id.and_then(|id| image.topics.get(id)).and_then(|topic| topic.partitions.first());
    let replicas = replicas.map_or(1, |partition| partition.replicas.len());
    let config = id.and_then(|id| image.topic_config(*id));
    let (min, unclean) =
        config.map_or((1, false), |it| (it.min_insync_replicas, it.unclean_leader_election));
    let safe = "set acks=all and min.insync.replicas=2 (sends wait for a second replica, and are \
         rejected while there is none)";
    let (why, cure): (&str, &str) = match end.scenario.producer.acks {
        AcksSetting::None => {
            ("with acks=0, the producer does not wait for an acknowledgment", safe)
        }
        AcksSetting::Leader | AcksSetting::All if replicas == 1 => (
            "the topic has only one replica",
            "set replication-factor=3, acks=all and min.insync.replicas=2 (uses three times the \
             disk space)",
        ),
        AcksSetting::Leader | AcksSetting::All if unclean && end.unclean => (
            "unclean.leader.election.enable=true allowed a replica without them to become leader",
            "set unclean.leader.election.enable=false (the partition stays offline until an \
             in-sync replica returns)",
        ),
        AcksSetting::Leader => {
            ("with acks=1, the leader acknowledges a record before it is replicated", safe)
        }
        AcksSetting::All if min <= 1 && was_alone => (
            "with acks=all and min.insync.replicas=1, the leader can acknowledge a record that \
             no other replica has",
            "set min.insync.replicas=2 (sends are rejected while only one replica is in sync)",
        ),
        AcksSetting::All => (
            "the next leader had lost them in a power failure before they were flushed to disk",
            "put brokers on independent power supplies, or set log.flush.interval.messages=1 \
             (slow)",
        ),
    };
    (why.into(), cure.into())
}
