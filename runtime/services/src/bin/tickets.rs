//! Handles each customer's tickets in order. A failed ticket is retried, and blocks only the later
//! tickets of the same customer.
//!
//! `cargo run --release -p seedlog-services --bin tickets` starts the service with embedded brokers
//! and prints their address (`BOOTSTRAP` below).
//!
//! ```text
//! echo 'ann:{"id": "1", "order_id": 1, "data": "seat 7"}' |
//!     cargo seedlog produce --bootstrap BOOTSTRAP --topic tickets --key-separator :
//! ```

use std::process::ExitCode;

use clap::Parser;
use seedlog::client::app::format::Format;
use seedlog::client::app::tickets::Tickets;
use seedlog_runtime::args::{ProcessorArgs, exit_code};
use seedlog_runtime::{Service, Topics};

fn tickets() -> Tickets {
    Tickets { output: "handled".into(), format: Format::json() }
}

/// Handles each customer's tickets in the topic `tickets` in order.
#[derive(Parser)]
#[command(name = "tickets", version)]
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
    // If the topic already exists, it keeps its partition count.
    let _ = Topics::of(&config)?.create("tickets", Some(6), None).await;
    let service = Service::new("tickets", tickets()).input("tickets").config(config);
    service.start()?.run(cli.args.service.listen()).await
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use bytes::Bytes;
    use seedlog::client::app::tickets::Ticket;
    use seedlog::client::app::{Context, Processor};
    use seedlog::op::{ConsumedRecord, SendRecord};
    use seedlog_sim::Simulation;
    use seedlog_sim::check::{Invariant, Visible};

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/tickets.toml");

    /// The handled tickets of each customer. Checks that each newly handled ticket has the highest
    /// `order_id` so far.
    #[derive(Clone, Default)]
    struct InOrder(BTreeMap<Bytes, BTreeSet<i64>>);

    impl Invariant for InOrder {
        fn name(&self) -> &str {
            "InOrder"
        }

        fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
            if **visible.topic != *"handled" {
                return Ok(());
            }
            let customer = visible.record.key.clone().ok_or("ticket without a key")?;
            let format = Format::<Ticket>::json();
            let ticket =
                format.decode(visible.record.value.as_ref()).map_err(|_| "malformed ticket")?;
            let handled = self.0.entry(customer).or_default();
            let newest = handled.last().copied().unwrap_or(0);
            if handled.insert(ticket.order_id) && ticket.order_id < newest {
                return Err(format!("ticket {} was handled after {newest}", ticket.order_id));
            }
            Ok(())
        }

        fn clone_box(&self) -> Box<dyn Invariant> {
            Box::new(self.clone())
        }
    }

    /// A deliberately buggy handler that requeues a failed ticket at the end of its topic, so later
    /// tickets of the same customer overtake it.
    #[derive(Clone)]
    struct Requeuing(Tickets);

    impl Processor for Requeuing {
        fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
            let format = Format::<Ticket>::json();
            match context.read(record, &format) {
                Some(ticket) if ticket.fails > 0 => context.emit(SendRecord {
                    topic: record.topic.clone(),
                    partition: None,
                    key: record.key.clone(),
                    value: Some(format.encode(&Ticket { fails: ticket.fails - 1, ..ticket })),
                    headers: record.headers.clone(),
                    timestamp: None,
                }),
                Some(_) | None => self.0.process(record, context),
            }
        }
    }

    #[test]
    fn requeuing_a_failed_ticket_breaks_the_order() {
        let simulation = Simulation::of(SCENARIO).processor("handler", |_| Requeuing(tickets()));
        let report = simulation.invariant(InOrder::default()).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }

    #[test]
    fn tickets_are_handled_in_order_per_customer() {
        let simulation = Simulation::of(SCENARIO).processor("handler", |_| tickets());
        simulation.invariant(InOrder::default()).check(0..20);
    }
}
