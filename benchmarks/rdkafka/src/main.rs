//! Copies each record from `orders` to `copies` like the `copy` service, using the `rdkafka` crate.
//!
//! Usage: `copy-rdkafka BOOTSTRAP exactly-once|at-least-once`

use std::error::Error;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

/// Matches the service's `commit.interval.ms`.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(30);

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(bootstrap), Some(delivery)) = (arguments.next(), arguments.next()) else {
        return Err("usage: copy-rdkafka BOOTSTRAP exactly-once|at-least-once".into());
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
        producer.init_transactions(TIMEOUT)?;
    }
    loop {
        let Some(first) = consumer.poll(TIMEOUT) else { continue };
        let begun = Instant::now();
        if is_exactly_once {
            producer.begin_transaction()?;
        }
        let mut done = TopicPartitionList::new();
        let mut next = Some(first);
        while let Some(record) = next {
            let record = record?;
            copy(&producer, &record)?;
            let topic = record.topic();
            let partition = record.partition();
            let offset = Offset::Offset(record.offset() + 1);
            if done.set_partition_offset(topic, partition, offset).is_err() {
                done.add_partition_offset(topic, partition, offset)?;
            }
            let left = COMMIT_INTERVAL.saturating_sub(begun.elapsed());
            next = if left.is_zero() { None } else { consumer.poll(left) };
        }
        if is_exactly_once {
            let group = consumer.group_metadata().ok_or("the consumer has no group metadata")?;
            producer.send_offsets_to_transaction(&done, &group, TIMEOUT)?;
            producer.commit_transaction(TIMEOUT)?;
        } else {
            producer.flush(TIMEOUT)?;
            consumer.commit(&done, CommitMode::Async)?;
        }
    }
}

/// Produces a copy of a record. Blocks while the producer's queue is full.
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
