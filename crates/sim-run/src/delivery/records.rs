//! What became of acknowledged records: lost, written twice, out of order.

use std::collections::BTreeMap;

use seedlog::config::{AcksSetting, ProducerConfig, SequenceRestart};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{Found, Misplaced};
use seedlog_sim_cluster::scenario::claims::Harm;

use super::waits::Reason;
use super::written::{Acked, WrittenPartition};
use super::{Account, EndOfRun, Statement, TopicPartition, counted};

/// Records of one partition that are gone.
struct LostRecords {
    id: PartitionId,
    place: TopicPartition,
    records: Vec<Acked>,
}

impl Account {
    /// Records that were acknowledged and that nobody will read.
    pub(super) fn lost(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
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
        let told =
            topics.into_iter().map(|(topic, losses)| self.loss_statement(end, topic, &losses));
        told.chain(self.unheard(end, found)).collect()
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
        let is = if count == 1 { "is" } else { "are" };
        Statement {
            harm: Harm::Lost,
            topic: Some(topic.to_string()),
            group: None,
            count,
            at,
            what: format!("{} of {place} {is} gone", counted(count, "acknowledged record")),
            why: format!("{why}{event}"),
            cure,
        }
    }

    /// Whether their leader was the only replica in sync when it acknowledged one of them.
    fn was_alone(&self, loss: &LostRecords) -> bool {
        let Some(sizes) = self.in_sync.get(&loss.id) else { return false };
        let size =
            |at: Instant| sizes.iter().rfind(|(since, _)| *since <= at).map(|(_, size)| *size);
        loss.records.iter().any(|acked| size(acked.at) == Some(1))
    }

    /// The first power loss of one of the replicas after the records were acknowledged.
    fn power_loss(&self, end: &EndOfRun<'_>, loss: &LostRecords) -> Option<(String, Instant)> {
        let first = loss.records.iter().map(|acked| acked.at).min()?;
        let replicas = (end.replicas)(loss.id);
        let absence = self.absences.power_loss(first, |who| replicas.contains(&who))?;
        Some((format!("; {}", absence.describe()), absence.from))
    }

    /// What happened to the leader that had acknowledged them, and when.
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
        let event = format!("; {topic}-{partition} got another leader at {when}, without a crash");
        Some((event, *since))
    }

    /// Records sent with acks=0 that are in no log. Not counted if anything was deleted from a log:
    /// they may have been there.
    fn unheard(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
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
            harm: Harm::Lost,
            topic: Some(topic.to_string()),
            group: None,
            count: length(&lost),
            at: None,
            what: format!("{} of {topic} never arrived", counted(length(&lost), "record")),
            why,
            cure,
        })
    }

    /// Sends that producers gave up. Transactional producers do not count, as they abort, nor do
    /// feeds, as they send again.
    pub(super) fn given_up(&self, end: &EndOfRun<'_>) -> Option<Statement> {
        let transacts = |number| {
            let all = end.scenario.transactions.as_ref();
            all.is_some_and(|all| all.id(number).is_some())
        };
        let plain = (0..).zip(&self.producers).filter(|(number, _)| !transacts(*number));
        let senders = plain.filter_map(|(_, name)| self.written.senders.get(name));
        let (mut count, mut perhaps, mut last) = (0, 0, None);
        for sender in senders {
            count += sender.given_up.0;
            perhaps += sender.given_up.1;
            last = sender.error.or(last);
        }
        let (error, after) = last?;
        let config = &end.scenario.producer;
        let (why, cure) = refused(config, error, after)
            .or_else(|| self.without_replicas(end, end.now))
            .unwrap_or_else(|| too_late(config, error));
        let there = match perhaps {
            0 => String::new(),
            _ => format!(" ({perhaps} of them may be there all the same)"),
        };
        let were = if count == 1 { "was" } else { "were" };
        Some(Statement {
            harm: Harm::Failed,
            topic: None,
            group: None,
            count,
            at: None,
            what: format!("{} {were} given up by producers{there}", counted(count, "record")),
            why,
            cure,
        })
    }

    /// Records that were written more than once, or after later ones of their producer.
    pub(super) fn misplaced(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let idempotent = end.scenario.producer.is_idempotent();
        let restarts = end.scenario.producer.sequence_restart == SequenceRestart::All;
        let (again, order) = match idempotent {
            true if restarts => (
                "after an error in one partition this client (librdkafka; here \
                 producer.sequence.restart=all) sends records of others again with new sequence \
                 numbers, by which brokers cannot tell that they have them",
                "although its producer is idempotent",
            ),
            true if end.checkers.are_doubles_excused() => (
                "the network delivered a request twice (network.duplicate; no TCP does), and the \
                 producer heard only of the copy that was refused",
                "although its producer is idempotent",
            ),
            true => ("although its producer is idempotent", "although its producer is idempotent"),
            false => (
                "the producer retried sends whose answer it did not get, and with \
                 enable.idempotence=false brokers cannot tell that they have them",
                "with enable.idempotence=false a retry is written after the sends that were in \
                 flight behind it (max.in.flight.requests.per.connection)",
            ),
        };
        let cure = match idempotent {
            true if restarts => "consumers that skip ids which they have seen, or the Java client",
            true => "",
            false => "enable.idempotence=true (needs acks=all)",
        };
        let all = [
            (Harm::Doubled, end.checkers.doubled(), "written more than once", again),
            (
                Harm::Reordered,
                end.checkers.overtaken(),
                "written after later ones of their producer",
                order,
            ),
        ];
        let told =
            |(harm, found, what, why)| self.misplaced_statement(harm, found, (what, why, cure));
        all.into_iter().flat_map(told).collect()
    }

    /// One statement per topic.
    fn misplaced_statement(
        &self,
        harm: Harm,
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
            });
        }
        statements
    }
}

/// Acknowledged records that are not at their offsets, although nobody deleted or compacted them.
fn gone(
    part: &WrittenPartition,
    found: &Found,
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

/// More `retries` than this count as no limit.
const SOME_RETRIES: u32 = 1_000;

/// Why a producer gives a record up before `delivery.timeout.ms`, and what would have prevented it.
fn refused(config: &ProducerConfig, error: ErrorCode, after: Duration) -> Option<Reason> {
    let (why, cure) = if error == ErrorCode::MessageTooLarge {
        (
            format!("they are larger than the topic takes ({error})"),
            "a larger max.message.bytes, or smaller records",
        )
    } else if config.retries == 0 {
        (
            format!("retries=0 gives up at the first error, the last of which was {error}"),
            "retries (delivery.timeout.ms says for how long)",
        )
    } else if after < config.delivery_timeout && config.retries < SOME_RETRIES {
        (
            format!("they were sent again retries={} times, at last with {error}", config.retries),
            "more retries (delivery.timeout.ms says for how long)",
        )
    } else if after < config.delivery_timeout && error != ErrorCode::RequestTimedOut {
        let after = super::seconds(super::ms(after));
        (
            format!("a broker refused them for good; the last, after {after}, with {error}"),
            "an application that sends them again",
        )
    } else {
        return None;
    };
    Some((why, cure.into()))
}

/// The reason where `delivery.timeout.ms` ran out.
fn too_late(config: &ProducerConfig, error: ErrorCode) -> Reason {
    let time = config.delivery_timeout.as_millis();
    let why = format!("delivery.timeout.ms={time} was over, at last with {error}");
    let cure = "a longer delivery.timeout.ms, or an application that sends them again";
    (why, cure.into())
}

/// The setting that let acknowledged records of a topic be lost, and those that prevent it.
fn allows_loss(end: &EndOfRun<'_>, topic: &TopicName, was_alone: bool) -> (String, String) {
    let image = end.checkers.image();
    let id = image.names.get(topic);
    let replicas =
        id.and_then(|id| image.topics.get(id)).and_then(|topic| topic.partitions.first());
    let replicas = replicas.map_or(1, |partition| partition.replicas.len());
    let config = id.and_then(|id| image.topic_config(*id));
    let (min, unclean) =
        config.map_or((1, false), |it| (it.min_insync_replicas, it.unclean_leader_election));
    let safe = "acks=all and min.insync.replicas=2 (a send waits for a second replica, and is \
                refused while there is none)";
    let (why, cure): (&str, &str) = match end.scenario.producer.acks {
        AcksSetting::None => ("acks=0 asks nobody whether a record has arrived", safe),
        AcksSetting::Leader | AcksSetting::All if replicas == 1 => (
            "the topic has one replica",
            "replication-factor=3, acks=all and min.insync.replicas=2 (three times the disk)",
        ),
        AcksSetting::Leader | AcksSetting::All if unclean && end.unclean => (
            "unclean.leader.election.enable=true let a replica lead that lacks them",
            "unclean.leader.election.enable=false (nobody leads until one that has all is back)",
        ),
        AcksSetting::Leader => {
            ("acks=1 lets a leader acknowledge alone, before another replica has the record", safe)
        }
        AcksSetting::All if min <= 1 && was_alone => (
            "acks=all with min.insync.replicas=1 lets a leader acknowledge alone",
            "min.insync.replicas=2 (sends are refused while one replica is left)",
        ),
        AcksSetting::All => (
            "a replica led next that had lost them with its power, before they were on its disk",
            "brokers that do not lose power together, or log.flush.interval.messages=1 (slow)",
        ),
    };
    (why.into(), cure.into())
}
