//! Handles the messages in `mail`. A failed message is retried with increasing delays through
//! `mail-retry-1`, `-2` and `-3`, and then goes to the dead letter topic `mail-dlt`.
//!
//! `cargo run --release -p seedlog-services --bin retry` starts the service with embedded brokers
//! and prints their address (`BOOTSTRAP` below). The `fails` field sets how many attempts fail:
//!
//! ```text
//! echo '{"id": "1", "body": "hello", "fails": 2}' |
//!     cargo seedlog produce --bootstrap BOOTSTRAP --topic mail
//! ```

use std::process::ExitCode;

use clap::Parser;
use seedlog::client::app::format::Format;
use seedlog::client::app::retry::{Retry, Schedule};
use seedlog_runtime::args::{ProcessorArgs, exit_code};
use seedlog_runtime::{Redis, Service, Topics};

fn pipeline() -> Retry {
    let format = Format::json();
    Retry { name: "mail".into(), output: "handled".into(), format, schedule: Schedule::default() }
}

/// Handles the messages in the topic `mail`, with three retry topics and a dead-letter topic.
#[derive(Parser)]
#[command(name = "retry", version)]
struct Cli {
    #[command(flatten)]
    args: ProcessorArgs,
    /// Redis server of the store. Without it, the store is in memory [env: REDIS_URL]
    #[arg(long, value_name = "URL")]
    redis_url: Option<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(run(Cli::parse()).await)
}

async fn run(cli: Cli) -> Result<(), String> {
    let (_brokers, config) = seedlog_services::connect(&cli.args).await?;
    let topics = Topics::of(&config)?;
    // The store records which messages have been handled.
    let mut service =
        Service::new("mail", pipeline()).config(config).store(Redis::at(cli.redis_url.as_deref())?);
    for topic in pipeline().inputs() {
        // If the topic already exists, it keeps its partition count.
        let _ = topics.create(&topic, None, None).await;
        service = service.input(&topic);
    }
    service.start()?.run(cli.args.service.listen()).await
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use seedlog::client::app::retry::Message;
    use seedlog_sim::Simulation;
    use seedlog_sim::check::{Invariant, Visible};

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/retry.toml");

    /// Checks that every message is eventually handled or dead-lettered, and that it is
    /// dead-lettered only after all of its retries.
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
                Format::json().decode(value).map_err(|_| "malformed message")?;
            match &**visible.topic {
                "mail" => {
                    self.sent.insert(id, fails);
                }
                "mail-dlt" if fails <= Schedule::default().retries => {
                    return Err(format!("{id} was dead-lettered before {fails} attempts"));
                }
                "mail-dlt" | "handled" => {
                    self.settled.insert(id);
                }
                _ => {}
            }
            Ok(())
        }

        fn ended(&mut self) -> Result<(), String> {
            let lost = self.sent.keys().find(|id| !self.settled.contains(*id));
            lost.map_or(Ok(()), |id| Err(format!("{id} was neither handled nor dead-lettered")))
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
    fn no_message_is_lost_or_dead_lettered_too_early() {
        simulation(Schedule::default().retries).check(0..20);
    }

    #[test]
    fn too_few_retries_violate_the_invariant() {
        let report = simulation(Schedule::default().retries - 1).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }
}
