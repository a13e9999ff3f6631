//! The known client libraries, with their spellings and defaults.

use crate::files::Ecosystem::{self, DotNet, Go, Jvm, Node, Php, Python, Ruby, Rust};
use crate::key::Key::{self, *};
use crate::key::Role::{self, Consumer, Producer, Streams};
use crate::library::Takes::{self, *};
use crate::library::{Constructor, Former, Library, Preset, Spelling};

const fn option(key: Key, names: &'static str, values: &'static str) -> Spelling {
    Spelling { key, names, values, excess: 0 }
}

const fn creates(role: Role, names: &'static str, takes: Takes) -> Constructor {
    Constructor { names, role, takes, defaults: "", methods: "", needs: "" }
}

const fn library(name: &'static str, ecosystem: Ecosystem, preset: Preset) -> Library {
    Library {
        name,
        ecosystem,
        packages: name,
        imports: name,
        producer: preset,
        consumer: preset,
        constructors: &[],
        options: &[],
        builders: "",
        nested: "",
        defaults: "",
        former: &[],
    }
}

const fn librdkafka(name: &'static str, ecosystem: Ecosystem) -> Library {
    Library {
        options: &[LIBRDKAFKA],
        nested: "default.topic.config",
        ..library(name, ecosystem, Preset::Librdkafka)
    }
}

/// The defaults are those of `ProducerConfig`.
const fn java(name: &'static str, preset: Preset) -> Library {
    Library {
        options: &[JAVA],
        builders: "StreamsConfig",
        former: &[
            Former { before: [2, 1], defaults: "retries=0" },
            Former { before: [3, 0], defaults: "acks=1 enable.idempotence=false" },
        ],
        ..library(name, Jvm, preset)
    }
}

const JAVA: &[Spelling] = &[
    option(Acks, "acks ACKS_CONFIG producer.acks", ""),
    option(Idempotence, "enable.idempotence ENABLE_IDEMPOTENCE_CONFIG", ""),
    option(Retries, "retries RETRIES_CONFIG", ""),
    option(InFlight, "max.in.flight.requests.per.connection", ""),
    option(InFlight, "MAX_IN_FLIGHT_REQUESTS_PER_CONNECTION", ""),
    option(DeliveryTimeout, "delivery.timeout.ms DELIVERY_TIMEOUT_MS_CONFIG", ""),
    option(TransactionalId, "transactional.id TRANSACTIONAL_ID_CONFIG", ""),
    option(AutoCommit, "enable.auto.commit ENABLE_AUTO_COMMIT_CONFIG", ""),
    option(OffsetReset, "auto.offset.reset AUTO_OFFSET_RESET_CONFIG", ""),
    option(Isolation, "isolation.level ISOLATION_LEVEL_CONFIG", ""),
    option(PollInterval, "max.poll.interval.ms MAX_POLL_INTERVAL_MS_CONFIG", ""),
    option(PollRecords, "max.poll.records MAX_POLL_RECORDS_CONFIG", ""),
    option(Guarantee, "processing.guarantee PROCESSING_GUARANTEE_CONFIG", ""),
];

const MICRONAUT: &[Spelling] = &[
    option(Acks, "acks", "Acknowledge.ALL=all ONE=1 NONE=0 DEFAULT="),
    option(OffsetReset, "offsetReset", "OffsetReset.EARLIEST=earliest"),
];

const FS2: &[Spelling] = &[
    option(Acks, "withAcks", "Acks.All=all One=1 Zero=0"),
    option(Idempotence, "withEnableIdempotence", ""),
    option(Retries, "withRetries", ""),
    option(AutoCommit, "withEnableAutoCommit", ""),
    option(OffsetReset, "withAutoOffsetReset", "AutoOffsetReset.Earliest=earliest"),
];

const LIBRDKAFKA: &[Spelling] = &[
    option(Acks, "acks request.required.acks topic.acks topic.request.required.acks", ""),
    option(Idempotence, "enable.idempotence", ""),
    option(Retries, "retries message.send.max.retries", ""),
    option(InFlight, "max.in.flight.requests.per.connection max.in.flight", ""),
    option(DeliveryTimeout, "message.timeout.ms delivery.timeout.ms", ""),
    option(TransactionalId, "transactional.id", ""),
    option(AutoCommit, "enable.auto.commit", ""),
    option(OffsetStore, "enable.auto.offset.store", ""),
    option(OffsetReset, "auto.offset.reset", ""),
    option(Isolation, "isolation.level", ""),
    option(PollInterval, "max.poll.interval.ms", ""),
];

const DOT_NET: &[Spelling] = &[
    option(Acks, "Acks", "Acks.All=all Acks.Leader=1 Acks.None=0"),
    option(Idempotence, "EnableIdempotence", ""),
    option(Retries, "MessageSendMaxRetries", ""),
    option(InFlight, "MaxInFlight", ""),
    option(DeliveryTimeout, "MessageTimeoutMs", ""),
    option(TransactionalId, "TransactionalId", ""),
    option(AutoCommit, "EnableAutoCommit", ""),
    option(OffsetStore, "EnableAutoOffsetStore", ""),
    option(OffsetReset, "AutoOffsetReset", "AutoOffsetReset.Earliest=earliest"),
    option(Isolation, "IsolationLevel", "IsolationLevel.ReadCommitted=read_committed"),
    option(PollInterval, "MaxPollIntervalMs", ""),
];

const SARAMA: &[Spelling] = &[
    option(Acks, "Producer.RequiredAcks", "sarama.WaitForAll=all WaitForLocal=1 NoResponse=0"),
    option(Idempotence, "Producer.Idempotent", ""),
    option(Retries, "Producer.Retry.Max", ""),
    option(TransactionalId, "Producer.Transaction.ID", ""),
    option(AutoCommit, "Consumer.Offsets.AutoCommit.Enable", ""),
    option(
        OffsetReset,
        "Consumer.Offsets.Initial",
        "sarama.OffsetOldest=earliest OffsetNewest=latest -2=earliest -1=latest",
    ),
    option(Isolation, "Consumer.IsolationLevel", "sarama.ReadCommitted=read_committed"),
];

/// A field that is zero has its default, so `RequireNone` means `all` for `NewWriter`.
const KAFKA_GO: &[Spelling] = &[
    option(
        Acks,
        "RequiredAcks SetRequiredAcks",
        "-1=all RequireAll=all RequireOne=1 RequireNone=0",
    ),
    Spelling { excess: 1, ..option(Retries, "MaxAttempts", "0=") },
    option(
        OffsetReset,
        "StartOffset",
        "kafka.FirstOffset=earliest LastOffset=latest -2=earliest -1=latest 0=",
    ),
    option(Isolation, "IsolationLevel", "kafka.ReadCommitted=read_committed"),
    option(GroupId, "GroupID ID", ""),
];

const FRANZ_GO: &[Spelling] = &[
    option(Acks, "RequiredAcks", "kgo.AllISRAcks()=all LeaderAck=1 NoAck=0"),
    option(Idempotence, "DisableIdempotentWrite", "present=false absent=true"),
    option(Retries, "RecordRetries", ""),
    option(InFlight, "MaxProduceRequestsInflightPerBroker", ""),
    option(TransactionalId, "TransactionalID", ""),
    option(AutoCommit, "DisableAutoCommit AutoCommitMarks", "present=false"),
    option(AutoCommit, "GreedyAutoCommit", ""),
    option(
        OffsetReset,
        "ConsumeResetOffset ConsumeStartOffset",
        "kgo.NewOffset().AtStart()=earliest AtEnd=latest",
    ),
    option(Isolation, "FetchIsolationLevel", "kgo.ReadCommitted()=read_committed"),
    option(GroupId, "ConsumerGroup", ""),
];

const AIOKAFKA: &[Spelling] = &[
    option(Acks, "acks", ""),
    option(Idempotence, "enable_idempotence", ""),
    option(TransactionalId, "transactional_id", ""),
    option(AutoCommit, "enable_auto_commit", ""),
    option(OffsetReset, "auto_offset_reset", ""),
    option(Isolation, "isolation_level", ""),
    option(PollInterval, "max_poll_interval_ms", ""),
    option(GroupId, "group_id", ""),
];

const KAFKA_PYTHON: &[Spelling] = &[
    option(Retries, "retries", ""),
    option(InFlight, "max_in_flight_requests_per_connection", ""),
    option(DeliveryTimeout, "delivery_timeout_ms", ""),
    option(PollRecords, "max_poll_records", ""),
];

const KAFKAJS: &[Spelling] = &[
    option(Acks, "acks", "-1=all LEADER=1 NO_RESPONSE=0"),
    option(Idempotence, "idempotent", ""),
    option(Retries, "retry.retries retries", ""),
    option(InFlight, "maxInFlightRequests", ""),
    option(TransactionalId, "transactionalId", ""),
    option(AutoCommit, "autoCommit", ""),
    option(OffsetReset, "fromBeginning", "true=earliest false=latest"),
    option(Isolation, "readUncommitted", "false=read_committed true=read_uncommitted"),
];

const RUBY_KAFKA: &[Spelling] = &[
    option(Acks, "required_acks", ":all=all"),
    option(Idempotence, "idempotent", ""),
    option(Retries, "max_retries", ""),
    option(OffsetReset, "start_from_beginning", "true=earliest false=latest"),
];

/// Stands for every library that is not in [`LIBRARIES`].
pub static UNKNOWN: Library = library("unknown Kafka library", Ecosystem::Other, Preset::Java);

/// The parts of the names of packages that are clients or wrap one.
pub const CLIENT_WORDS: &str = "kafka karafka sarama faust quixstreams faststream lovoo/goka \
    racecar delivery_boy phobos sentry-arroyo jackdaw kaffe :brod {brod \
    go-queue/kq";

/// The parts of the names of such packages that create no client for the application.
pub const HELPER_WORDS: &str = "test mock junit embedded serializer serde schema avro otel \
    opentelemetry instrumentation tracing trace prometheus diagnostics health types stubs snappy \
    lz4 zstd msk oauth admin hosting redist -sys -bom connect-api karafka-web karafka-core \
    cloudevents-kafka";

pub static LIBRARIES: &[Library] = &[
    // config.go
    Library {
        packages: "github.com/ibm/sarama github.com/shopify/sarama",
        imports: "github.com/IBM/sarama github.com/Shopify/sarama",
        constructors: &[
            creates(Producer, "NewSyncProducer NewAsyncProducer", Argument(1)),
            creates(Producer, "NewSyncProducerFromClient NewAsyncProducerFromClient", Argument(0)),
            creates(Consumer, "NewConsumerGroup", Argument(2)),
            creates(Consumer, "NewConsumerGroupFromClient", Argument(1)),
            Constructor {
                defaults: "group.id=",
                ..creates(Consumer, "NewConsumer NewConsumerFromClient", Methods)
            },
        ],
        options: &[SARAMA],
        defaults: "acks=1",
        ..library("Sarama", Go, Preset::Sarama)
    },
    // pkg/kafka/publisher.go
    Library {
        packages: "github.com/threedotslabs/watermill-kafka",
        imports: "github.com/ThreeDotsLabs/watermill-kafka",
        constructors: &[
            creates(Producer, "NewPublisher", Argument(0)),
            creates(Consumer, "NewSubscriber", Argument(0)),
        ],
        options: &[SARAMA],
        builders: "sarama.NewConfig",
        nested: "OverwriteSaramaConfig",
        defaults: "acks=1 retries=10",
        ..library("Watermill", Go, Preset::Sarama)
    },
    // writer.go and reader.go. `ReadMessage` commits a record before it is processed.
    Library {
        packages: "github.com/segmentio/kafka-go",
        imports: "github.com/segmentio/kafka-go",
        consumer: Preset::Librdkafka,
        constructors: &[
            Constructor { defaults: "acks=0", ..creates(Producer, "Writer", Fields) },
            creates(Producer, "NewWriter", Argument(0)),
            Constructor {
                defaults: "retries=0",
                needs: "WriteMessages",
                ..creates(Producer, "DialLeader", Methods)
            },
            creates(Producer, "ProduceRequest", Unknown),
            creates(Consumer, "NewReader NewConsumerGroup", Argument(0)),
        ],
        options: &[KAFKA_GO],
        defaults: "acks=all enable.idempotence=false retries=9 group.id= \
            max.in.flight.requests.per.connection=1 enable.auto.commit=false \
            auto.offset.reset=earliest isolation.level=read_uncommitted",
        ..library("kafka-go", Go, Preset::Java)
    },
    // pkg/kgo/config.go
    Library {
        packages: "github.com/twmb/franz-go",
        imports: "github.com/twmb/franz-go",
        constructors: &[
            Constructor {
                needs: "Produce ProduceSync TryProduce",
                ..creates(Producer, "NewClient NewGroupTransactSession", Arguments)
            },
            Constructor {
                needs: "PollFetches PollRecords",
                ..creates(Consumer, "NewClient NewGroupTransactSession", Arguments)
            },
        ],
        options: &[FRANZ_GO],
        defaults: "max.in.flight.requests.per.connection=1 auto.offset.reset=earliest group.id=",
        ..library("franz-go", Go, Preset::Java)
    },
    Library {
        packages: "github.com/confluentinc/confluent-kafka-go \
            gopkg.in/confluentinc/confluent-kafka-go.v1",
        imports: "github.com/confluentinc/confluent-kafka-go \
            gopkg.in/confluentinc/confluent-kafka-go",
        constructors: &[
            creates(Producer, "NewProducer", Argument(0)),
            creates(Consumer, "NewConsumer", Argument(0)),
        ],
        ..librdkafka("confluent-kafka-go", Go)
    },
    // kafka/producer/kafka.py
    Library {
        packages: "kafka-python kafka-python-ng kafka",
        imports: "kafka",
        constructors: &[
            creates(Producer, "KafkaProducer", Keywords),
            creates(Producer, "SimpleProducer KeyedProducer", Unknown),
            creates(Consumer, "KafkaConsumer", Keywords),
        ],
        options: &[AIOKAFKA, KAFKA_PYTHON],
        defaults: "group.id=",
        former: &[
            Former { before: [2, 2], defaults: "retries=0" },
            Former { before: [3, 0], defaults: "acks=1 enable.idempotence=false" },
        ],
        ..library("kafka-python", Python, Preset::Java)
    },
    // aiokafka/producer/producer.py. A background task commits, as in librdkafka.
    Library {
        consumer: Preset::Librdkafka,
        constructors: &[
            creates(Producer, "AIOKafkaProducer", Keywords),
            creates(Consumer, "AIOKafkaConsumer", Keywords),
        ],
        options: &[AIOKAFKA],
        defaults: "acks=1 enable.idempotence=false max.in.flight.requests.per.connection=1 \
            isolation.level=read_uncommitted group.id=",
        ..library("aiokafka", Python, Preset::Java)
    },
    Library {
        imports: "confluent_kafka",
        constructors: &[
            creates(Producer, "Producer SerializingProducer AvroProducer AIOProducer", Arguments),
            creates(Consumer, "Consumer DeserializingConsumer AvroConsumer AIOConsumer", Arguments),
        ],
        ..librdkafka("confluent-kafka", Python)
    },
    // NestJS passes the options of `Transport.KAFKA` on.
    Library {
        packages: "kafkajs",
        imports: "kafkajs",
        constructors: &[
            Constructor { methods: "send sendBatch", ..creates(Producer, ".producer", Arguments) },
            Constructor { methods: "subscribe run", ..creates(Consumer, ".consumer", Arguments) },
            Constructor {
                needs: "ClientKafka ClientKafkaProxy ClientProxy ClientsModule",
                ..creates(Producer, "Transport.KAFKA", Literal)
            },
            Constructor {
                needs: "EventPattern MessagePattern",
                ..creates(Consumer, "Transport.KAFKA", Literal)
            },
        ],
        options: &[KAFKAJS],
        builders: "Kafka",
        nested: "retry options producer send subscribe run",
        ..library("KafkaJS", Node, Preset::KafkaJs)
    },
    // lib/kafkajs/_producer.js and _consumer.js
    Library {
        packages: "@confluentinc/kafka-javascript",
        imports: "@confluentinc/kafka-javascript",
        constructors: &[
            creates(Producer, ".producer Producer HighLevelProducer", Arguments),
            Constructor {
                defaults: "enable.auto.offset.store=false",
                ..creates(Consumer, ".consumer", Arguments)
            },
            creates(Consumer, "KafkaConsumer", Arguments),
        ],
        options: &[LIBRDKAFKA, KAFKAJS],
        builders: "Kafka",
        nested: "kafkaJS retry",
        ..librdkafka("confluent-kafka-javascript", Node)
    },
    Library {
        constructors: &[
            creates(Producer, "Producer HighLevelProducer", Arguments),
            creates(Producer, "Producer.createWriteStream Kafka.createWriteStream", Arguments),
            creates(Consumer, "KafkaConsumer KafkaConsumer.createReadStream", Arguments),
        ],
        ..librdkafka("node-rdkafka", Node)
    },
    // lib/baseProducer.js
    Library {
        constructors: &[
            creates(Producer, "Producer HighLevelProducer", Argument(1)),
            creates(Producer, "ProducerStream", Unknown),
            creates(Consumer, "Consumer ConsumerGroup ConsumerGroupStream", Unknown),
        ],
        options: &[&[option(Acks, "requireAcks", "-1=all")]],
        defaults: "acks=1 enable.idempotence=false",
        ..library("kafka-node", Node, Preset::Java)
    },
    // clients/producer/producer.js
    Library {
        constructors: &[
            Constructor { methods: "send", ..creates(Producer, "Producer", Arguments) },
            creates(Consumer, "Consumer", Unknown),
        ],
        options: &[KAFKAJS],
        defaults: "acks=1",
        ..library("@platformatic/kafka", Node, Preset::KafkaJs)
    },
    Library {
        packages: "kafka-clients kafka-streams kafka-streams-scala kafka",
        imports: "org.apache.kafka",
        constructors: &[
            creates(Producer, "KafkaProducer", Argument(0)),
            creates(Consumer, "KafkaConsumer", Argument(0)),
            creates(Streams, "KafkaStreams", Argument(1)),
        ],
        ..java("kafka-clients", Preset::Java)
    },
    Library {
        packages: "micronaut-kafka micronaut-kafka-streams",
        imports: "io.micronaut.configuration.kafka",
        constructors: &[
            creates(Producer, "KafkaClient", Overrides),
            creates(Consumer, "KafkaListener", Overrides),
        ],
        options: &[MICRONAUT, JAVA],
        ..java("Micronaut Kafka", Preset::Java)
    },
    Library {
        packages: "spring-kafka spring-boot-starter-kafka spring-boot-kafka \
            spring-integration-kafka spring-cloud-starter-stream-kafka \
            spring-cloud-stream-binder-kafka spring-cloud-stream-binder-kafka-streams",
        imports: "org.springframework.kafka",
        constructors: &[
            creates(Producer, "DefaultKafkaProducerFactory", Argument(0)),
            creates(Consumer, "DefaultKafkaConsumerFactory", Argument(0)),
            creates(Streams, "KafkaStreamsConfiguration", Argument(0)),
            creates(Producer, ".updateConfigs", Overrides),
            creates(Consumer, ".updateConfigs", Overrides),
            creates(Producer, "KafkaTemplate", Nothing),
            creates(Consumer, "KafkaListener", Nothing),
        ],
        ..java("Spring Kafka", Preset::Spring)
    },
    Library {
        packages: "quarkus-messaging-kafka quarkus-smallrye-reactive-messaging-kafka \
            quarkus-kafka-client quarkus-kafka-streams smallrye-reactive-messaging-kafka",
        ..java("Quarkus", Preset::Java)
    },
    Library {
        imports: "reactor.kafka",
        constructors: &[
            creates(Producer, "SenderOptions.create", Argument(0)),
            creates(Consumer, "ReceiverOptions.create", Argument(0)),
        ],
        defaults: "enable.auto.commit=false",
        ..java("reactor-kafka", Preset::Java)
    },
    Library {
        imports: "io.vertx.kafka",
        constructors: &[
            creates(Producer, "KafkaProducer.create", Argument(1)),
            creates(Producer, "KafkaProducer.createShared", Argument(2)),
            creates(Consumer, "KafkaConsumer.create", Unknown),
        ],
        ..java("vertx-kafka-client", Preset::Java)
    },
    Library {
        packages: "fs2-kafka",
        imports: "fs2.kafka",
        constructors: &[
            creates(Producer, "ProducerSettings", Methods),
            creates(Consumer, "ConsumerSettings", Unknown),
        ],
        options: &[FS2, JAVA],
        ..java("fs2-kafka", Preset::Java)
    },
    Library {
        packages: "confluent.kafka aspire.confluent.kafka",
        constructors: &[
            creates(Producer, "ProducerBuilder", Argument(0)),
            creates(Consumer, "ConsumerBuilder", Argument(0)),
            creates(Producer, "builder.AddKafkaProducer builder.AddKeyedKafkaProducer", Overrides),
            creates(Consumer, "builder.AddKafkaConsumer builder.AddKeyedKafkaConsumer", Overrides),
        ],
        options: &[DOT_NET, LIBRDKAFKA],
        builders: "ProducerConfig ConsumerConfig ClientConfig",
        ..librdkafka("Confluent.Kafka", DotNet)
    },
    Library {
        constructors: &[
            creates(Producer, ".create .create_with_context", Receiver),
            creates(Consumer, ".create .create_with_context", Receiver),
            creates(Producer, "FutureProducer.from_config BaseProducer.from_config", Argument(0)),
            creates(Producer, "ThreadedProducer.from_config", Argument(0)),
            creates(Consumer, "StreamConsumer.from_config BaseConsumer.from_config", Argument(0)),
        ],
        builders: "ClientConfig.new ClientConfig.default",
        ..librdkafka("rdkafka", Rust)
    },
    // src/producer.rs
    Library {
        packages: "kafka",
        imports: "",
        constructors: &[
            creates(Producer, "Producer.from_hosts Producer.from_client", Methods),
            creates(Consumer, "Consumer.from_hosts Consumer.from_client", Unknown),
        ],
        options: &[&[option(Acks, "with_required_acks", "RequiredAcks::All=all One=1 None=0")]],
        defaults: "acks=1 enable.idempotence=false retries=0",
        ..library("kafka-rust", Rust, Preset::Java)
    },
    // lib/kafka/client.rb
    Library {
        imports: "kafka",
        constructors: &[
            creates(Producer, ".producer .async_producer", Keywords),
            Constructor { defaults: "acks=1", ..creates(Producer, ".deliver_message", Methods) },
            Constructor { methods: "subscribe", ..creates(Consumer, ".consumer", Keywords) },
        ],
        options: &[RUBY_KAFKA],
        defaults: "enable.idempotence=false retries=2 max.in.flight.requests.per.connection=1 \
            auto.offset.reset=earliest",
        ..library("ruby-kafka", Ruby, Preset::Java)
    },
    Library {
        constructors: &[
            creates(Producer, ".producer", Receiver),
            creates(Consumer, ".consumer", Receiver),
        ],
        builders: "Config.new",
        ..librdkafka("rdkafka", Ruby)
    },
    // lib/karafka/routing/subscription_group.rb
    Library {
        packages: "karafka waterdrop",
        imports: "karafka waterdrop",
        constructors: &[
            creates(Producer, "Karafka.App WaterDrop.Producer", Block),
            creates(Consumer, "Karafka.App", Block),
        ],
        options: &[LIBRDKAFKA, &[option(OffsetReset, "initial_offset", "")]],
        nested: "kafka",
        defaults: "enable.auto.offset.store=false auto.offset.reset=earliest",
        ..librdkafka("Karafka", Ruby)
    },
    Library {
        packages: "ext-rdkafka",
        imports: "RdKafka",
        constructors: &[
            creates(Producer, "Producer", Argument(0)),
            creates(Consumer, "KafkaConsumer", Argument(0)),
            creates(Consumer, "Consumer", Unknown),
        ],
        builders: "Conf",
        ..librdkafka("php-rdkafka", Php)
    },
];
