//! Copies each record from `orders` to `copies` exactly once.
//!
//! `cargo run --release -p seedlog-services --bin copy` starts the service with embedded brokers.
//! Pass `--brokers` to use an existing cluster.

use std::process::ExitCode;

use clap::Parser;
use seedlog::client::app::{Context, Processor};
use seedlog::config::Delivery;
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};
use seedlog_runtime::Service;
use seedlog_runtime::args::{ProcessorArgs, exit_code};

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

/// Copies each record from the topic `orders` to the topic `copies` exactly once.
#[derive(Parser)]
#[command(name = "copy", version)]
struct Cli {
    #[command(flatten)]
    args: ProcessorArgs,
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(run(Cli::parse()).await)
}

async fn run(cli: Cli) -> Result<(), String> {
    let (_brokers, config) = seedlog_services::connect(&cli.args).await?;
    let copier = Service::new("copier", Copier { output: "copies".into() }).input("orders");
    copier
        .delivery(Delivery::ExactlyOnce)
        .config(config)
        .start()?
        .run(cli.args.service.listen())
        .await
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
        fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
            self.0 += 1;
            Some(keyed(format!("customer {}", rng.under(20)), format!("order {}", self.0)))
        }
    }

    fn simulation<P, F>(copier: F) -> Simulation
    where
        P: Processor + Send + Sync + 'static,
        F: Fn(Copier) -> P + Clone + Send + Sync + 'static,
    {
        Simulation::of(SCENARIO)
            .processor("copier", move |setup| copier(Copier { output: setup.output() }))
            .expect_output("copier", |record| {
                let key = record.key.clone();
                let value = record.value.clone();
                vec![keyed(key.expect("orders have keys"), value.expect("orders have values"))]
            })
            .feed("orders", Orders::default())
    }

    #[test]
    fn each_record_has_one_copy() {
        simulation(|copier| copier).check(0..20);
    }

    /// A deliberately buggy copier that skips offsets that it has already seen. After an aborted
    /// transaction, it drops the redelivered records.
    #[derive(Clone)]
    struct Deduplicating {
        copier: Copier,
        copied: BTreeSet<(i32, Offset)>,
    }

    impl Processor for Deduplicating {
        fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
            if self.copied.insert((record.partition, record.offset)) {
                self.copier.process(record, context);
            }
        }
    }

    #[test]
    fn in_memory_deduplication_loses_records() {
        let buggy = simulation(|copier| Deduplicating { copier, copied: BTreeSet::new() });
        let report = buggy.first_failure(0..200).expect("within 200 seeds");
        assert_eq!(report.broken(), ["A1"]);
    }
}
