//! Handles the tickets of each customer in their order: one that fails is tried again, and only
//! those of its customer wait.
//!
//! `cargo run --release -p seedlog-services --bin tickets` starts it with brokers of its own, and
//! prints where they are: that is `BOOTSTRAP` here.
//!
//! ```text
//! echo 'ann:{"id": "1", "order_id": 1, "data": "seat 7"}' |
//!     cargo seedlog produce --bootstrap BOOTSTRAP --topic tickets --key-separator :
//! ```

use seedlog::client::app::format::Format;
use seedlog::client::app::tickets::Tickets;
use seedlog_runtime::{Brokers, Service, Topics};

fn tickets() -> Tickets {
    Tickets { output: "handled".into(), format: Format::json() }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    let (brokers, config) = Brokers::at_hand().await?;
    if let Some(brokers) = &brokers {
        println!("bootstrap: {}", brokers.bootstrap());
    }
    // Whoever has made it before has said how many partitions it has.
    let _ = Topics::of(&config)?.create("tickets", Some(6), None).await;
    Service::new("tickets", tickets()).input("tickets").config(config).run().await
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

    /// What each customer's handled tickets are; one that is new there is the newest.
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
            let customer = visible.record.key.clone().ok_or("nobody's ticket")?;
            let format = Format::<Ticket>::json();
            let ticket = format.decode(visible.record.value.as_ref()).map_err(|_| "no ticket")?;
            let handled = self.0.entry(customer).or_default();
            let newest = handled.last().copied().unwrap_or(0);
            if handled.insert(ticket.order_id) && ticket.order_id < newest {
                return Err(format!("ticket {} came after {newest}", ticket.order_id));
            }
            Ok(())
        }

        fn clone_box(&self) -> Box<dyn Invariant> {
            Box::new(self.clone())
        }
    }

    /// Puts a ticket that fails back to the end of its topic, so that nobody waits for it: the bug.
    #[derive(Clone)]
    struct Impatient(Tickets);

    impl Processor for Impatient {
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
    fn a_handler_that_lets_others_pass_breaks_their_order() {
        let simulation = Simulation::of(SCENARIO).processor("handler", |_| Impatient(tickets()));
        let report = simulation.invariant(InOrder::default()).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }

    #[test]
    fn tickets_are_handled_in_the_order_of_their_customer() {
        let simulation = Simulation::of(SCENARIO).processor("handler", |_| tickets());
        simulation.invariant(InOrder::default()).check(0..20);
    }
}
