//! The option of each client library that has the effect of a simulated setting.
//!
//! The sources are `CONFIGURATION.md` of librdkafka, `config.go` of Sarama, and `types/index.d.ts`
//! of KafkaJS.

use super::{Class, Resolved, Section, lists};
use crate::scenario::client::Client;

/// Settings that describe other libraries, and that the Java client does not have.
const NOT_IN_JAVA: &str = "\
    auto.commit.in.background commit.before.rejoin heartbeat.while.working producer.sequence.max \
    producer.sequence.restart rebalance.timeout.ms transaction.protocol";

/// Java settings that librdkafka does not have, or has only with another unit.
const NOT_IN_LIBRDKAFKA: &str = "\
    buffer.memory default.api.timeout.ms max.block.ms max.poll.records";

/// Each setting, with its options in Sarama and in KafkaJS. An empty option does not exist. `*`
/// stands for `Producer` or `Consumer`.
const OPTIONS: &[(&str, &str, &str)] = &[
    ("acks", "Producer.RequiredAcks", "acks"),
    ("auto.commit.interval.ms", "Consumer.Offsets.AutoCommit.Interval", "autoCommitInterval"),
    ("auto.offset.reset", "Consumer.Offsets.Initial", "fromBeginning"),
    ("batch.size", "Producer.Flush.Bytes", ""),
    ("client.rack", "RackID", "rackId"),
    ("compression.type", "Producer.Compression", "compression"),
    ("enable.auto.commit", "Consumer.Offsets.AutoCommit.Enable", "autoCommit"),
    ("enable.idempotence", "Producer.Idempotent", "idempotent"),
    ("fetch.max.bytes", "Consumer.Fetch.MaxBytes", "maxBytes"),
    ("fetch.max.wait.ms", "Consumer.MaxWaitTime", "maxWaitTimeInMs"),
    ("fetch.min.bytes", "Consumer.Fetch.Min", "minBytes"),
    ("group.id", "groupID", "groupId"),
    ("group.instance.id", "Consumer.Group.InstanceId", ""),
    ("heartbeat.interval.ms", "Consumer.Group.Heartbeat.Interval", "heartbeatInterval"),
    ("isolation.level", "Consumer.IsolationLevel", "readUncommitted"),
    ("linger.ms", "Producer.Flush.Frequency", ""),
    ("max.in.flight.requests.per.connection", "Net.MaxOpenRequests", "maxInFlightRequests"),
    ("max.partition.fetch.bytes", "Consumer.Fetch.Default", "maxBytesPerPartition"),
    ("max.request.size", "Producer.MaxMessageBytes", ""),
    ("metadata.max.age.ms", "Metadata.RefreshFrequency", "metadataMaxAge"),
    ("partition.assignment.strategy", "Consumer.Group.Rebalance.Strategy", "partitionAssigners"),
    ("partitioner", "Producer.Partitioner", "createPartitioner"),
    ("rebalance.timeout.ms", "Consumer.Group.Rebalance.Timeout", "rebalanceTimeout"),
    ("request.timeout.ms", "Net.ReadTimeout", "requestTimeout"),
    ("retries", "Producer.Retry.Max", "retry.retries"),
    ("retry.backoff.max.ms", "", "retry.maxRetryTime"),
    ("retry.backoff.ms", "*.Retry.Backoff", "retry.initialRetryTime"),
    ("session.timeout.ms", "Consumer.Group.Session.Timeout", "sessionTimeout"),
    ("transaction.timeout.ms", "Producer.Transaction.Timeout", "transactionTimeout"),
    ("transactional.id", "Producer.Transaction.ID", "transactionalId"),
];

/// Returns the option of a client that is configured in code.
fn option(client: Client, name: &str) -> Option<&'static str> {
    let (_, sarama, kafkajs) = OPTIONS.iter().find(|(known, ..)| *known == name)?;
    let option = match client {
        Client::Sarama => *sarama,
        Client::KafkaJs => *kafkajs,
        Client::Java | Client::Librdkafka => "",
    };
    (!option.is_empty()).then_some(option)
}

/// Returns the name of a simulated setting in a client's configuration file, or `None` if its users
/// cannot set it with the same value. Files that describe Sarama or KafkaJS use Kafka's names.
#[must_use]
pub fn name_in(client: Client, section: Section, name: &str) -> Option<&str> {
    match client {
        _ if section > Section::Consumer => Some(name),
        Client::Java => (!lists(NOT_IN_JAVA, name)).then_some(name),
        Client::Sarama | Client::KafkaJs => option(client, name).map(|_| name),
        Client::Librdkafka => match name {
            "auto.commit.in.background" => Some("enable.auto.offset.store"),
            "delivery.timeout.ms" => Some("message.timeout.ms"),
            "fetch.max.wait.ms" => Some("fetch.wait.max.ms"),
            "max.request.size" => Some("message.max.bytes"),
            "metadata.max.age.ms" => Some("topic.metadata.refresh.interval.ms"),
            "request.timeout.ms" => Some("socket.timeout.ms"),
            _ => (!lists(NOT_IN_JAVA, name) && !lists(NOT_IN_LIBRDKAFKA, name)).then_some(name),
        },
    }
}

/// Returns a simulated setting as a client's users write it, such as `fromBeginning=true`, or
/// `None` if they cannot set it.
#[must_use]
pub fn setting_in(client: Client, section: Section, name: &str, value: &str) -> Option<String> {
    let Some(option) = option(client, name).filter(|_| section <= Section::Consumer) else {
        return Some(format!("{}={value}", name_in(client, section, name)?));
    };
    let is_sarama = client == Client::Sarama;
    let (sarama, kafkajs) = match (name, value) {
        ("acks", "0") => ("NoResponse", value),
        ("acks", "1") => ("WaitForLocal", value),
        ("acks", "all") => ("WaitForAll", "-1"),
        (_, "earliest") => ("OffsetOldest", "true"),
        (_, "latest") => ("OffsetNewest", "false"),
        (_, "read_committed") => ("ReadCommitted", "false"),
        (_, "read_uncommitted") => ("ReadUncommitted", "true"),
        (_, "murmur2") => ("NewHashPartitioner", "Partitioners.DefaultPartitioner"),
        _ => (value, value),
    };
    let unit = if is_sarama && name.ends_with(".ms") { "*time.Millisecond" } else { "" };
    let owner = if section == Section::Producer { "Producer" } else { "Consumer" };
    let value = if is_sarama { sarama } else { kafkajs };
    Some(format!("{}={value}{unit}", option.replace('*', owner)))
}

impl Section {
    /// Translates a setting of a configuration file. A scenario can use Kafka's names with every
    /// client, but in a file a name has only the effect that the client gives it.
    #[must_use]
    pub fn resolve_in_file(self, client: Client, name: &str, value: &str) -> Option<Resolved> {
        let class = self.class(Some(client), name)?;
        let native = name_in(client, self, name);
        let is_foreign =
            matches!(class, Class::Simulated(it) if it == name) && native != Some(name);
        match (client, name, value.trim()) {
            _ if !is_foreign => self.resolve(Some(client), name, value),
            // librdkafka has this as an alias.
            (Client::Librdkafka, "delivery.timeout.ms", _) => {
                self.resolve(Some(client), name, value)
            }
            // These are librdkafka's defaults.
            (Client::Librdkafka, "request.timeout.ms", "30000")
            | (Client::Librdkafka, "metadata.max.age.ms", "900000") => Some(Resolved::default()),
            _ => {
                let client = client.name();
                let reason = match native {
                    Some(native) => {
                        format!("in {client}, {native} has the effect of this Java setting")
                    }
                    None => format!("the {client} client does not have this setting"),
                };
                let warning = Some(format!("is not simulated; {reason}"));
                Some(Resolved { setting: None, warning })
            }
        }
    }
}
