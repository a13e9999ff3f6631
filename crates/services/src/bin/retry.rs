//! Handles the messages of `mail`. One that fails goes round again, with a longer pause each time:
//! by `mail-retry-1`, `-2` and `-3`, and then to the dead letters in `mail-dlt`.
//!
//! `cargo run --release -p seedlog-services --bin retry` starts it with brokers of its own, and
//! prints where they are: that is `BOOTSTRAP` here. A message says itself how many attempts fail:
//!
//! ```text
//! echo '{"id": "1", "body": "hello", "fails": 2}' |
//!     cargo seedlog produce --bootstrap BOOTSTRAP --topic mail
//! ```

use seedlog::client::app::format::Format;
use seedlog::client::app::retry::{Retry, Schedule};
use seedlog_runtime::{Brokers, Redis, Service, Topics};

fn pipeline() -> Retry {
    let (format, schedule) = (Format::json(), Schedule::default());
    Retry { name: "mail".into(), output: "handled".into(), format, schedule }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    let (brokers, config) = Brokers::at_hand().await?;
    if let Some(brokers) = &brokers {
        println!("bootstrap: {}", brokers.bootstrap());
    }
    let topics = Topics::of(&config)?;
    // It knows by the store what it has handled.
    let mut service = Service::new("mail", pipeline()).config(config).store(Redis::at_hand()?);
    for topic in pipeline().inputs() {
        // Whoever has made it before has said how many partitions it has.
        let _ = topics.create(&topic, None, None).await;
        service = service.input(&topic);
    }
    service.run().await
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use seedlog::client::app::retry::Message;
    use seedlog_sim::Simulation;
    use seedlog_sim::check::{Invariant, Visible};

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/retry.toml");

    /// Every message is handled or given up in the end, and given up only after all its attempts.
    #[derive(Clone, Default)]
    struct Settled {
        sent: BTreeMap<String, u32>,
        settled: BTreeSet<String>,
    }

    impl Invariant for Settled {
        fn name(&self) -> &str {
            "Settled"
        }

        fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
            let value = visible.record.value.as_ref();
            let Message { id, fails, .. } =
                Format::json().decode(value).map_err(|_| "no message")?;
            match &**visible.topic {
                "mail" => drop(self.sent.insert(id, fails)),
                "mail-dlt" if fails <= Schedule::default().retries => {
                    return Err(format!("{id} was given up after fewer than {fails} attempts"));
                }
                "mail-dlt" | "handled" => drop(self.settled.insert(id)),
                _ => {}
            }
            Ok(())
        }

        fn ended(&mut self) -> Result<(), String> {
            let lost = self.sent.keys().find(|id| !self.settled.contains(*id));
            lost.map_or(Ok(()), |id| Err(format!("nobody knows what became of {id}")))
        }

        fn clone_box(&self) -> Box<dyn Invariant> {
            Box::new(self.clone())
        }
    }

    fn simulation(retries: u32) -> Simulation {
        let schedule = Schedule { retries, ..Schedule::default() };
        let simulation = Simulation::of(SCENARIO)
            .processor("handler", move |_| Retry { schedule, ..pipeline() });
        simulation.invariant(Settled::default())
    }

    #[test]
    fn no_message_is_lost_or_given_up_too_early() {
        simulation(Schedule::default().retries).check(0..20);
    }

    #[test]
    fn a_pipeline_that_counts_its_attempts_wrongly_is_found_out() {
        let report = simulation(Schedule::default().retries - 1).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }
}
