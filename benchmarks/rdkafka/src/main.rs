//! Copies each record of `orders` to `copies`, like the `copy` service, by the crate `rdkafka`.
//!
//! `copy-rdkafka 127.0.0.1:9092 exactly-once`, or `at-least-once`

use std::error::Error;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

/// As long as that of the service (`commit.interval.ms`).
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(30);

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(bootstrap), Some(delivery)) = (arguments.next(), arguments.next()) else {
        return Err("copy-rdkafka BOOTSTRAP exactly-once|at-least-once".into());
    };
    let is_exactly_once = delivery == "exactly-once";
    let mut client = ClientConfig::new();
    client.set("bootstrap.servers", bootstrap);
    let mut producer = client.clone();
    producer.set("enable.idempotence", "true").set("linger.ms", "5");
    if is_exactly_once {
        producer.set("transactional.id", "copier");
    }
    let producer: BaseProducer = producer.create()?;
    let mut consumer = client;
    consumer.set("group.id", "copier").set("enable.auto.commit", "false");
    let consumer = consumer.set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = consumer.set("isolation.level", "read_committed").create()?;
    consumer.subscribe(&["orders"])?;
    if is_exactly_once {
        producer.init_transactions(PATIENCE)?;
    }
    loop {
        let Some(first) = consumer.poll(PATIENCE) else { continue };
        let begun = Instant::now();
        if is_exactly_once {
            producer.begin_transaction()?;
        }
        let mut done = TopicPartitionList::new();
        let mut next = Some(first);
        while let Some(record) = next {
            let record = record?;
            copy(&producer, &record)?;
            let (topic, partition) = (record.topic(), record.partition());
            let offset = Offset::Offset(record.offset() + 1);
            if done.set_partition_offset(topic, partition, offset).is_err() {
                done.add_partition_offset(topic, partition, offset)?;
            }
            let left = COMMIT_INTERVAL.saturating_sub(begun.elapsed());
            next = if left.is_zero() { None } else { consumer.poll(left) };
        }
        if is_exactly_once {
            let group = consumer.group_metadata().ok_or("it is in no group")?;
            producer.send_offsets_to_transaction(&done, &group, PATIENCE)?;
            producer.commit_transaction(PATIENCE)?;
        } else {
            producer.flush(PATIENCE)?;
            consumer.commit(&done, CommitMode::Async)?;
        }
    }
}

/// Waits for room when too many records are on their way.
fn copy(producer: &BaseProducer, record: &BorrowedMessage<'_>) -> Result<(), KafkaError> {
    let mut copy = BaseRecord::<[u8], [u8]>::to("copies");
    copy.key = record.key();
    copy.payload = record.payload();
    copy.timestamp = record.timestamp().to_millis();
    copy.headers = record.headers().map(|headers| headers.detach());
    loop {
        match producer.send(copy) {
            Ok(()) => return Ok(()),
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), unsent)) => {
                producer.poll(Duration::from_millis(1));
                copy = unsent;
            }
            Err((error, _)) => return Err(error),
        }
    }
}
