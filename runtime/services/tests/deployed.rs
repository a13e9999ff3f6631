//! Runs a processor as a real service while brokers stop and restart.

use std::collections::BTreeSet;

use seedlog::client::app::{Context, Processor};
use seedlog::config::Delivery;
use seedlog::op::{ConsumedRecord, SeekTo, SendRecord};
use seedlog_runtime::{Brokers, Config, Consumer, Producer, Service, Topics};

/// Sells each seat to the first buyer, and records the sale in the partition's state.
#[derive(Clone)]
struct Clerk;

impl Processor for Clerk {
    fn process(&mut self, request: &ConsumedRecord, context: &mut Context<'_>) {
        let seat = request.key.clone();
        let buyer = request.value.clone();
        let key = seat.clone().expect("a request has a seat");
        if context.get(&key).is_none() {
            context.set(key, buyer.clone());
            context.emit(SendRecord { key: seat, value: buyer, ..record("sales") });
        }
    }
}

fn record(topic: &str) -> SendRecord {
    SendRecord {
        topic: topic.into(),
        partition: None,
        key: None,
        value: None,
        headers: Vec::new(),
        timestamp: None,
    }
}

const SEATS: usize = 200;

fn request(seat: usize, buyer: &str) -> SendRecord {
    let key = Some(format!("seat {seat}").into());
    let value = Some(buyer.to_owned().into());
    SendRecord { key, value, ..record("requests") }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_seat_is_sold_once_while_brokers_restart() {
    let mut brokers = Brokers::start(3).await.expect("the brokers start");
    let config = Config::new()
        .set("bootstrap.servers", &brokers.bootstrap())
        .set("isolation.level", "read_committed")
        .set("reconnect.backoff.ms", "50")
        .set("reconnect.backoff.max.ms", "1000");
    let topics = Topics::of(&config).expect("the config is valid");
    for topic in ["requests", "sales"] {
        topics.create(topic, Some(3), None).await.expect("the topic is created");
    }
    let service = Service::new("clerk", Clerk).input("requests").changelog("sold");
    let service = service.delivery(Delivery::ExactlyOnce).members(2).config(config.clone());
    let running = service.start().expect("the config is valid");
    let producer = Producer::start(&config).expect("the config is valid");
    let mut sales =
        Consumer::of_topic(&config, "sales", SeekTo::Earliest).await.expect("the consumer starts");
    for broker in 1..=3 {
        for seat in 0..SEATS {
            producer
                .send(request(seat, &format!("buyer {broker}")))
                .await
                .expect("the send succeeds");
        }
        brokers.stop(broker).await;
        brokers.restart(broker).await.expect("the broker restarts");
    }
    let mut sold = BTreeSet::new();
    while sold.len() < SEATS {
        for sale in &*sales.poll().await.expect("the poll succeeds") {
            let seat = sale.key.clone().expect("a sale has a seat");
            assert!(sold.insert(seat.clone()), "{seat:?} was sold twice");
        }
    }
    let changelog = topics.find("sold").await.expect("the service created the changelog");
    assert_eq!(changelog.partitions, 3, "the changelog has as many partitions as the input");
    running.stop().await;
    brokers.end().await;
}
