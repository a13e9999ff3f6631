//! Sells each seat to the first buyer who requests it. The first processor has a bug that sells
//! some seats twice, which the simulator finds. The second one is correct.
//!
//! `cargo run --release --example seats` runs both, and `cargo test --example seats` asserts the
//! results. With arguments, the example is the `sim` command with the first processor:
//! `cargo run --release --example seats -- explain sim/examples/seats.toml --seed 0`.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use bytes::Bytes;
use seedlog::client::app::{Context, Processor};
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};
use seedlog_sim::app::{Feed, HostSetup, keyed};
use seedlog_sim::check::{Invariant, Visible};
use seedlog_sim::world::Draw;
use seedlog_sim::{Simulation, run::Report};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/seats.toml");

/// Tracks the sold seats in memory only.
#[derive(Clone)]
struct InMemory {
    sales: TopicName,
    sold: BTreeSet<Bytes>,
}

impl Processor for InMemory {
    fn process(&mut self, request: &ConsumedRecord, context: &mut Context<'_>) {
        let Some(seat) = &request.key else { return };
        let Some(buyer) = &request.value else { return };
        // The bug: in-memory state is lost in a crash, and is not available to the instance that
        // takes over the partitions.
        if self.sold.insert(seat.clone()) {
            context.emit(sale(&self.sales, seat, buyer));
        }
    }
}

/// Stores each sold seat in the state store, in the same transaction as the sale.
#[derive(Clone)]
struct Stateful {
    sales: TopicName,
}

impl Processor for Stateful {
    fn process(&mut self, request: &ConsumedRecord, context: &mut Context<'_>) {
        let Some(seat) = &request.key else { return };
        let Some(buyer) = &request.value else { return };
        if context.get(seat).is_none() {
            context.set(seat.clone(), Some(buyer.clone()));
            context.emit(sale(&self.sales, seat, buyer));
        }
    }
}

fn sale(topic: &TopicName, seat: &Bytes, buyer: &Bytes) -> SendRecord {
    SendRecord { topic: topic.clone(), ..keyed(seat.clone(), buyer.clone()) }
}

/// Generates requests for random seats out of 100.
#[derive(Clone, Default)]
struct Requests {
    buyers: u64,
}

impl Feed for Requests {
    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.buyers += 1;
        let seat = rng.under(100);
        Some(keyed(format!("seat {seat}"), format!("buyer {}", self.buyers)))
    }
}

/// No seat is sold twice.
#[derive(Clone, Default)]
struct SoldOnce {
    buyers: BTreeMap<Bytes, Bytes>,
}

impl Invariant for SoldOnce {
    fn name(&self) -> &str {
        "SoldOnce"
    }

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        if **visible.topic != *"sales" {
            return Ok(());
        }
        let (Some(seat), Some(buyer)) = (&visible.record.key, &visible.record.value) else {
            return Err("a sale without seat or buyer".into());
        };
        match self.buyers.insert(seat.clone(), buyer.clone()) {
            None => Ok(()),
            Some(first) => Err(format!("{seat:?} was sold to {first:?}, and then to {buyer:?}")),
        }
    }

    fn clone_box(&self) -> Box<dyn Invariant> {
        Box::new(self.clone())
    }
}

fn simulation<P, F>(clerk: F) -> Simulation
where
    P: Processor + Send + Sync + 'static,
    F: Fn(&HostSetup) -> P + Clone + Send + Sync + 'static,
{
    Simulation::of(SCENARIO)
        .processor("clerk", clerk)
        .feed("requests", Requests::default())
        .invariant(SoldOnce::default())
}

fn in_memory() -> Simulation {
    simulation(|setup| InMemory { sales: setup.output(), sold: BTreeSet::new() })
}

fn stateful() -> Simulation {
    simulation(|setup| Stateful { sales: setup.output() })
}

fn describe(report: Option<Report>) -> String {
    match report {
        None => "no seat was sold twice".into(),
        Some(report) => match report.findings.first() {
            Some(finding) => format!("seed {}: {}", report.seed, finding.detail),
            None => format!("seed {}: {} {}", report.seed, report.verdict.name(), report.why),
        },
    }
}

#[cfg_attr(feature = "cli", expect(clippy::disallowed_methods, reason = "the entry point"))]
fn main() -> ExitCode {
    #[cfg(feature = "cli")]
    if std::env::args_os().len() > 1 {
        return in_memory().main();
    }
    println!("the in-memory clerk: {}", describe(in_memory().first_failure(0..20)));
    println!("the stateful clerk:  {}", describe(stateful().first_failure(0..20)));
    ExitCode::SUCCESS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_in_memory_clerk_sells_a_seat_twice() {
        let report = in_memory().first_failure(0..20).expect("it is found within 20 seeds");
        assert_eq!(report.broken(), ["U1"], "{report:?}");
        assert!(report.findings[0].detail.starts_with("SoldOnce: "), "{report:?}");
    }

    #[test]
    fn a_failed_check_prints_a_short_timeline_and_writes_a_page_and_a_scenario() {
        let failed = std::panic::catch_unwind(|| in_memory().check(0..20));
        let text = *failed.expect_err("a seat is sold twice").downcast::<String>().expect("text");
        assert!(text.lines().count() <= 25 && text.contains("): emits sales \"seat "), "{text}");
        let row = |label| text.lines().find_map(|it| it.strip_prefix(label)).expect(label).trim();
        assert!(row("rerun").starts_with("SEED=0 cargo test -p seedlog-sim --example seats "));
        assert!(std::fs::read_to_string(row("page")).expect("a page").contains("SoldOnce"));

        let regression = Simulation::of(row("scenario"))
            .processor("clerk", |setup| InMemory { sales: setup.output(), sold: BTreeSet::new() })
            .feed("requests", Requests::default())
            .invariant(SoldOnce::default());
        assert_eq!(regression.first_failure(0..120).expect("it fails").broken(), ["U1"]);
    }

    #[test]
    fn the_stateful_clerk_sells_each_seat_once() {
        stateful().check(0..20);
    }
}
