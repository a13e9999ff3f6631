//! The defaults of real clients, selected with `client = ".."`. Each is taken from the sources of
//! one version.
//!
//! Settings use Kafka's names, even if the client calls them something else. A scenario's own
//! settings take precedence. Defaults that equal those of the Java client are omitted. Two
//! differences are not modeled: how a client picks a partition, and that KafkaJS retries a whole
//! request when one of its partitions fails.

use seedlog::config::{ConsumerConfig, ProducerConfig};

use super::named::named;
use super::read::{Table, one_of};
use super::text::{Error, Kind};

named!(
    /// The client library whose defaults a scenario uses.
    Client {
        /// The Apache Kafka Java client 4.3.0.
        Java,
        /// librdkafka 2.15.0, and clients built on it, such as confluent-kafka for Python, Go and
        /// .NET.
        Librdkafka,
        /// Sarama 1.60.1.
        Sarama,
        /// KafkaJS 2.2.4.
        #[strum(to_string = "kafkajs")]
        KafkaJs,
    }
);

named!(
    /// The offset that a member commits when it processes records concurrently.
    CommitPosition {
        /// After the last polled record, whether or not it is processed. Models an application that
        /// commits what it enqueues, and Java's auto-commit with a thread pool.
        Taken,
        /// After the highest processed record, even if earlier ones are unfinished. Models Sarama's
        /// `MarkMessage`.
        Highest,
        /// Up to the first unfinished record.
        Done,
    }
);

/// The client libraries of the producers and of the consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Clients {
    pub producer: Option<Client>,
    pub consumer: Option<Client>,
}

impl Clients {
    /// Reads `client`: one name, or a table with the keys `producer` and `consumer`.
    pub fn read(root: &mut Table<'_>) -> Result<Self, Error> {
        let read = |table: &mut Table<'_>, key| one_of(table, key, Client::NAMES, Client::parse);
        if !matches!(root.peek("client"), Some(Kind::Table(_))) {
            let both = read(root, "client")?;
            return Ok(Clients { producer: both, consumer: both });
        }
        let mut table = root.table("client")?.expect("the key is present");
        let producer = read(&mut table, "producer")?;
        let consumer = read(&mut table, "consumer")?;
        table.end()?;
        Ok(Clients { producer, consumer })
    }
}

type Settings = &'static [(&'static str, &'static str)];

/// The defaults of one client.
struct Preset {
    producer: Settings,
    /// Additional settings that the client applies or requires for idempotent producers.
    idempotent: Settings,
    consumer: Settings,
    /// The maximum number of records per poll.
    poll_records: u64,
    /// The offset that a member commits when it processes records concurrently.
    position: Option<CommitPosition>,
}

/// "No limit", in milliseconds.
const UNLIMITED: &str = "2147483647";

/// apache/kafka 4.3.0: clients/src/main/java/org/apache/kafka/clients/producer/ProducerConfig.java
/// and ../consumer/ConsumerConfig.java. All other Java defaults are already seedlog's defaults.
const JAVA: Preset = Preset {
    producer: &[],
    idempotent: &[],
    consumer: &[("auto.offset.reset", "latest")],
    poll_records: 500,
    position: None,
};

/// confluentinc/librdkafka 2.15.0: from CONFIGURATION.md, unless another file is named.
const LIBRDKAFKA: Preset = Preset {
    producer: &[
        ("acks", "all"),
        ("batch.size", "1000000"),
        // queue.buffering.max.kbytes
        ("buffer.memory", "1073741824"),
        ("delivery.timeout.ms", "300000"),
        ("enable.idempotence", "false"),
        ("linger.ms", "5"),
        ("max.in.flight.requests.per.connection", "1000000"),
        // message.max.bytes
        ("max.request.size", "1000000"),
        // topic.metadata.refresh.interval.ms
        ("metadata.max.age.ms", "300000"),
        // src/rdkafka_request.c, rd_kafka_handle_idempotent_Produce_error: "skipped sequence
        // numbers"; src/rdkafka_partition.c, rd_kafka_toppar_pid_change.
        ("producer.sequence.restart", "all"),
        ("reconnect.backoff.ms", "100"),
        ("reconnect.backoff.max.ms", "10000"),
        // socket.timeout.ms. librdkafka's request.timeout.ms applies only on the broker.
        ("request.timeout.ms", "60000"),
        ("retries", "2147483647"),
    ],
    idempotent: &[("max.in.flight.requests.per.connection", "5")],
    consumer: &[
        // src/rdkafka_op.c, rd_kafka_fetch_op_app_prepare: enable.auto.offset.store. A timer in
        // src/rdkafka_cgrp.c commits the stored offset.
        ("auto.commit.in.background", "true"),
        ("auto.commit.interval.ms", "5000"),
        ("auto.offset.reset", "latest"),
        ("check.crcs", "false"),
        ("heartbeat.interval.ms", "3000"),
        ("isolation.level", "read_committed"),
        ("max.poll.interval.ms", "300000"),
        ("metadata.max.age.ms", "300000"),
        ("partition.assignment.strategy", "range"),
        ("reconnect.backoff.ms", "100"),
        ("reconnect.backoff.max.ms", "10000"),
        ("request.timeout.ms", "60000"),
        ("session.timeout.ms", "45000"),
    ],
    // src/rdkafka.h, rd_kafka_consumer_poll
    poll_records: 1,
    position: None,
};

/// IBM/sarama 1.60.1: from config.go, unless another file is named.
const SARAMA: Preset = Preset {
    producer: &[
        ("acks", "1"),
        ("batch.size", "1048576"),
        // No timeout: the client limits the number of retries instead.
        ("delivery.timeout.ms", UNLIMITED),
        ("enable.idempotence", "false"),
        ("linger.ms", "0"),
        // Net.MaxOpenRequests is 5, but partitionMuter in async_producer.go sends the next batch of
        // a partition only after the response to the previous one.
        ("max.in.flight.requests.per.connection", "1"),
        ("max.request.size", "1048576"),
        ("metadata.max.age.ms", "600000"),
        // Net.ReadTimeout
        ("request.timeout.ms", "30000"),
        ("retries", "3"),
        ("retry.backoff.ms", "100"),
        ("retry.backoff.max.ms", "100"),
    ],
    idempotent: &[("acks", "all")],
    consumer: &[
        ("auto.commit.interval.ms", "1000"),
        ("auto.offset.reset", "latest"),
        ("heartbeat.interval.ms", "3000"),
        ("isolation.level", "read_uncommitted"),
        // No timeout: consumer_group.go leaves the group only when it is closed.
        ("max.poll.interval.ms", UNLIMITED),
        ("metadata.max.age.ms", "600000"),
        ("partition.assignment.strategy", "range"),
        ("rebalance.timeout.ms", "60000"),
        ("request.timeout.ms", "30000"),
        ("retry.backoff.ms", "2000"),
        ("retry.backoff.max.ms", "2000"),
        ("session.timeout.ms", "10000"),
    ],
    // consumer.go, PartitionConsumer.Messages
    poll_records: 1,
    // offset_manager.go, MarkOffset
    position: Some(CommitPosition::Highest),
};

/// tulios/kafkajs 2.2.4: from src/index.js, src/producer/index.js and src/consumer/index.js, unless
/// another file is named.
const KAFKAJS: Preset = Preset {
    producer: &[
        // src/producer/messageProducer.js
        ("acks", "all"),
        // No timeout: the client limits the number of retries instead.
        ("delivery.timeout.ms", UNLIMITED),
        ("enable.idempotence", "false"),
        ("linger.ms", "0"),
        // maxInFlightRequests: no limit
        ("max.in.flight.requests.per.connection", "1000000"),
        ("metadata.max.age.ms", "300000"),
        // src/cluster/index.js
        ("request.timeout.ms", "30000"),
        // src/retry/defaults.js: five retries, with a backoff that starts at 0.3 s and doubles.
        ("retries", "5"),
        ("retry.backoff.ms", "300"),
        ("retry.backoff.max.ms", "4800"),
    ],
    // src/producer/eosManager/index.js, acquireBrokerLock
    idempotent: &[("max.in.flight.requests.per.connection", "1")],
    consumer: &[
        // src/consumer/runner.js, handleBatch: after each batch
        ("auto.commit.interval.ms", "1"),
        ("auto.offset.reset", "latest"),
        // src/protocol/recordBatch/v0/decoder.js
        ("check.crcs", "false"),
        ("fetch.max.bytes", "10485760"),
        ("fetch.max.wait.ms", "5000"),
        ("heartbeat.interval.ms", "3000"),
        // src/consumer/runner.js, heartbeat: sent only between messages and between batches
        ("heartbeat.while.working", "false"),
        ("isolation.level", "read_committed"),
        // No timeout: src/consumer/consumerGroup.js leaves the group only when it is stopped.
        ("max.poll.interval.ms", UNLIMITED),
        ("metadata.max.age.ms", "300000"),
        ("partition.assignment.strategy", "roundrobin"),
        ("rebalance.timeout.ms", "60000"),
        ("request.timeout.ms", "30000"),
        ("retry.backoff.ms", "300"),
        ("retry.backoff.max.ms", "4800"),
        ("session.timeout.ms", "30000"),
    ],
    // A poll models one batch (eachBatch). For slow messages, a poll size of one is more accurate:
    // processEachMessage in src/consumer/runner.js sends a heartbeat after each message.
    poll_records: 500,
    position: None,
};

impl Client {
    const fn preset(self) -> &'static Preset {
        match self {
            Client::Java => &JAVA,
            Client::Librdkafka => &LIBRDKAFKA,
            Client::Sarama => &SARAMA,
            Client::KafkaJs => &KAFKAJS,
        }
    }

    /// Returns the client's producer defaults.
    #[must_use]
    pub fn producer(self, is_idempotent: bool) -> ProducerConfig {
        let preset = self.preset();
        let mut config = ProducerConfig::default();
        let extra = if is_idempotent { preset.idempotent } else { &[] };
        for (name, value) in preset.producer.iter().chain(extra) {
            config.set(name, value).expect("preset settings are valid");
        }
        config.enable_idempotence |= is_idempotent;
        config
    }

    /// Returns the client's consumer defaults.
    #[must_use]
    pub fn consumer(self) -> ConsumerConfig {
        let mut config = ConsumerConfig::default();
        for (name, value) in self.preset().consumer {
            config.set(name, value).expect("preset settings are valid");
        }
        config
    }

    /// Returns the maximum number of records per poll.
    #[must_use]
    pub fn poll_records(self) -> u64 {
        self.preset().poll_records
    }

    /// Returns the offset that the client commits when it processes records concurrently.
    #[must_use]
    pub fn position(self) -> Option<CommitPosition> {
        self.preset().position
    }
}

#[cfg(test)]
mod tests {
    use seedlog::config::AcksSetting;

    use super::*;
    use crate::scenario::Scenario;

    fn parse(text: &str) -> Scenario {
        let text = format!("# Nothing is lost.\n{text}");
        Scenario::parse("s.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn every_preset_is_valid_and_consistent() {
        for client in Client::ALL {
            for is_idempotent in [false, true] {
                assert_eq!(client.producer(is_idempotent).is_idempotent(), {
                    is_idempotent || *client == Client::Java
                });
            }
            for text in ["", "[group]\n", "[group]\nworkers = 8\n", "[transactions]\n"] {
                let scenario = parse(&format!("client = {:?}\n{text}", client.name()));
                let enabled = scenario.transactions.is_some() || *client == Client::Java;
                assert_eq!(scenario.producer.enable_idempotence, enabled, "{}", client.name());
            }
        }
    }

    /// Covers the settings that users most often change or overlook.
    #[test]
    fn presets_match_the_client_sources() {
        let shown = |client: &Client| {
            let producer = client.producer(false);
            let consumer = client.consumer();
            let sent = ["acks", "enable.idempotence", "retries", "metadata.max.age.ms"];
            let read = ["session.timeout.ms", "isolation.level", "partition.assignment.strategy"];
            let sent = sent.iter().map(|name| producer.get(name));
            let read = read.iter().map(|name| consumer.get(name));
            sent.chain(read).flatten().collect::<Vec<String>>().join(" ")
        };
        let all: Vec<String> = Client::ALL.iter().map(shown).collect();
        assert_eq!(
            all,
            [
                "all true 4294967295 300000 45000 read_uncommitted range",
                "all false 2147483647 300000 45000 read_committed range",
                "1 false 3 600000 10000 read_uncommitted range",
                "all false 5 300000 30000 read_committed roundrobin",
            ]
        );
    }

    #[test]
    fn scenario_settings_override_the_preset() {
        let text = "client = \"sarama\"\n[producer]\nretries = 9\n[consumer]\n\
                    auto.offset.reset = \"earliest\"\n[workload]\npoll-records = 7\n\
                    [group]\nworkers = 4\nposition = \"done\"\n";
        let scenario = parse(text);
        assert_eq!((scenario.producer.retries, scenario.workload.poll_records), (9, 7));
        assert_eq!(scenario.producer.acks, AcksSetting::Leader);
        assert_eq!(scenario.consumer.get("auto.offset.reset").as_deref(), Some("earliest"));
        let workers =
            scenario.group.and_then(|group| group.workers).expect("the group has workers");
        assert_eq!((workers.count, workers.position), (4, CommitPosition::Done));
    }

    #[test]
    fn idempotence_applies_the_clients_in_flight_limit() {
        let text = "[producer]\nenable.idempotence = true\n";
        for (client, in_flight) in [("java", 5), ("librdkafka", 5), ("sarama", 1), ("kafkajs", 1)] {
            let scenario = parse(&format!("client = {client:?}\n{text}"));
            assert!(scenario.producer.is_idempotent(), "{client}");
            assert_eq!(scenario.producer.max_in_flight, in_flight, "{client}");
        }
    }

    #[test]
    fn exactly_once_applications_are_idempotent_with_every_client() {
        let text = "[consumer]\nauto.offset.reset = \"earliest\"\n[[topics]]\nname = \"in\"\n\
                    [[topics]]\nname = \"out\"\n[workload]\nproducers = 0\n[[feed]]\n\
                    kind = \"messages\"\ntopic = \"in\"\n[[app]]\nkind = \"copy\"\ninput = \"in\"\n\
                    output = \"out\"\nretries = 77\ndelivery = \"exactly-once\"\n";
        for client in Client::NAMES {
            let scenario = parse(&format!("client = {client:?}\n{text}"));
            let app_producer = &scenario.apps[0].producer;
            assert!(app_producer.is_idempotent() && app_producer.retries == 77, "{client}");
        }
    }

    #[test]
    fn the_default_producer_matches_java() {
        let plain = parse("");
        let java = parse("client = \"java\"\n");
        assert_eq!(plain.producer, java.producer);
        assert_eq!(plain.producer, ProducerConfig::default());
        assert_eq!(plain.workload, java.workload);
    }
}
