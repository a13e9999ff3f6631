//! Copies each record of `orders` to `copies` exactly once.
//!
//! `cargo run --release -p seedlog-services --bin copy` starts it with brokers of its own;
//! `KAFKA_BROKERS` names others.

use seedlog::client::app::{Context, Processor};
use seedlog::config::Delivery;
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};
use seedlog_runtime::{Brokers, Service};

#[derive(Clone)]
struct Copier {
    output: TopicName,
}

impl Processor for Copier {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        context.emit(SendRecord {
            topic: self.output.clone(),
            partition: None,
            key: record.key.clone(),
            value: record.value.clone(),
            headers: record.headers.clone(),
            timestamp: Some(record.timestamp),
        });
    }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    let (brokers, config) = Brokers::at_hand().await?;
    if let Some(brokers) = &brokers {
        println!("bootstrap: {}", brokers.bootstrap());
    }
    let copier = Service::new("copier", Copier { output: "copies".into() }).input("orders");
    copier.delivery(Delivery::ExactlyOnce).config(config).run().await
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use seedlog::ids::Offset;
    use seedlog_sim::Simulation;
    use seedlog_sim::app::{Feed, keyed};
    use seedlog_sim::world::Draw;

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/copy.toml");

    #[derive(Clone, Default)]
    struct Orders(u64);

    impl Feed for Orders {
        fn next(&mut self, dice: &mut dyn Draw) -> Option<SendRecord> {
            self.0 += 1;
            Some(keyed(format!("customer {}", dice.under(20)), format!("order {}", self.0)))
        }
    }

    fn simulation<P, F>(copier: F) -> Simulation
    where
        P: Processor + Send + Sync + 'static,
        F: Fn(Copier) -> P + Clone + Send + Sync + 'static,
    {
        Simulation::of(SCENARIO)
            .processor("copier", move |setup| copier(Copier { output: setup.output() }))
            .promise("copier", |record| {
                let (key, value) = (record.key.clone(), record.value.clone());
                vec![keyed(key.expect("it has one"), value.expect("it has one"))]
            })
            .feed("orders", Orders::default())
    }

    #[test]
    fn each_record_has_one_copy() {
        simulation(|copier| copier).check(0..20);
    }

    /// Copies nothing twice that it remembers: the bug. If the transaction is taken back, the
    /// record comes again.
    #[derive(Clone)]
    struct Proud {
        copier: Copier,
        copied: BTreeSet<(i32, Offset)>,
    }

    impl Processor for Proud {
        fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
            if self.copied.insert((record.partition, record.offset)) {
                self.copier.process(record, context);
            }
        }
    }

    #[test]
    fn a_copier_that_trusts_its_memory_loses_records() {
        let proud = simulation(|copier| Proud { copier, copied: BTreeSet::new() });
        let report = proud.first_failure(0..200).expect("within 200 seeds");
        assert_eq!(report.broken(), ["A1"]);
    }
}
