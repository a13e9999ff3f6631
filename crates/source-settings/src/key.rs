//! The settings that are read.

use seedlog_text::letters;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Producer,
    Consumer,
    Streams,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Key {
    Acks,
    Idempotence,
    Retries,
    InFlight,
    DeliveryTimeout,
    TransactionalId,
    AutoCommit,
    OffsetStore,
    OffsetReset,
    Isolation,
    PollInterval,
    PollRecords,
    GroupId,
    Guarantee,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Role::Producer => "producer",
            Role::Consumer => "consumer",
            Role::Streams => "stream",
        }
    }

    pub fn keys(self) -> &'static [Key] {
        use Key::*;
        match self {
            Role::Producer => {
                &[Acks, Idempotence, Retries, InFlight, DeliveryTimeout, TransactionalId]
            }
            Role::Consumer => &[
                AutoCommit,
                OffsetStore,
                OffsetReset,
                Isolation,
                PollInterval,
                PollRecords,
                GroupId,
            ],
            Role::Streams => &[Acks, Idempotence, Guarantee],
        }
    }
}

impl Key {
    /// Returns the name in the Java client, or else in librdkafka.
    pub fn name(self) -> &'static str {
        match self {
            Key::Acks => "acks",
            Key::Idempotence => "enable.idempotence",
            Key::Retries => "retries",
            Key::InFlight => "max.in.flight.requests.per.connection",
            Key::DeliveryTimeout => "delivery.timeout.ms",
            Key::TransactionalId => "transactional.id",
            Key::AutoCommit => "enable.auto.commit",
            Key::OffsetStore => "enable.auto.offset.store",
            Key::OffsetReset => "auto.offset.reset",
            Key::Isolation => "isolation.level",
            Key::PollInterval => "max.poll.interval.ms",
            Key::PollRecords => "max.poll.records",
            Key::GroupId => "group.id",
            Key::Guarantee => "processing.guarantee",
        }
    }

    /// Returns the valid values with the safest first. Numbers and ids have none.
    pub fn values(self) -> &'static [&'static str] {
        match self {
            Key::Acks => &["all", "1", "0"],
            Key::Idempotence => &["true", "false"],
            Key::AutoCommit | Key::OffsetStore => &["false", "true"],
            Key::OffsetReset => &["earliest", "latest", "none"],
            Key::Isolation => &["read_committed", "read_uncommitted"],
            Key::Guarantee => &["exactly_once_v2", "at_least_once"],
            Key::Retries
            | Key::InFlight
            | Key::DeliveryTimeout
            | Key::TransactionalId
            | Key::PollInterval
            | Key::PollRecords
            | Key::GroupId => &[],
        }
    }

    /// Returns whether it only matters that the key is set.
    pub(crate) fn is_id(self) -> bool {
        matches!(self, Key::TransactionalId | Key::GroupId)
    }

    /// Returns a value in Kafka's spelling, if it is valid.
    pub(crate) fn validated(self, text: &str) -> Option<String> {
        if self.values().is_empty() {
            let number: i32 = text.trim_end_matches('L').replace('_', "").parse().ok()?;
            let least = i32::from(!matches!(self, Key::Retries | Key::DeliveryTimeout));
            return (number >= least).then(|| number.to_string());
        }
        let plain = letters(text);
        let plain = match plain.as_str() {
            _ if text == "-1" => "all",
            "1" if self != Key::Acks => "true",
            "0" if self != Key::Acks => "false",
            "smallest" | "beginning" => "earliest",
            "largest" | "end" => "latest",
            "error" => "none",
            "exactlyonce" | "exactlyoncebeta" => "exactlyoncev2",
            other => other,
        };
        self.values().iter().find(|value| letters(value) == plain).map(|value| (*value).into())
    }
}
