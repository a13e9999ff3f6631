//! The example `tests/clerk.rs` from `docs/how-to/test-a-processor.md`. It finds the guide's bug.

use std::collections::{BTreeMap, BTreeSet};

use super::seats::Clerk;
use bytes::Bytes;
use seedlog::op::SendRecord;
use seedlog_sim::Simulation;
use seedlog_sim::app::{Feed, keyed};
use seedlog_sim::check::{Invariant, Visible};
use seedlog_sim::world::Draw;

/// Generates the input: each buyer requests one of 100 seats.
#[derive(Clone, Default)]
struct Requests {
    buyers: u64,
}

impl Feed for Requests {
    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.buyers += 1;
        Some(keyed(format!("seat {}", rng.under(100)), format!("buyer {}", self.buyers)))
    }
}

/// Checks that no seat has two buyers.
#[derive(Clone, Default)]
struct SoldOnce {
    buyers: BTreeMap<Bytes, Bytes>,
}

impl Invariant for SoldOnce {
    fn name(&self) -> &str {
        "SoldOnce"
    }

    /// Checks each record that becomes visible to `read_committed` consumers.
    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        let Some(seat) = &visible.record.key else {
            return Ok(());
        };
        let Some(buyer) = &visible.record.value else {
            return Ok(());
        };
        if **visible.topic != *"sales" {
            return Ok(());
        }
        match self.buyers.insert(seat.clone(), buyer.clone()) {
            None => Ok(()),
            Some(first) => Err(format!("{seat:?} was sold to {first:?}, and then to {buyer:?}")),
        }
    }

    /// Checks the final state, after faults have ended and all clients have caught up.
    fn ended(&mut self) -> Result<(), String> {
        if self.buyers.is_empty() { Err("nothing was sold".into()) } else { Ok(()) }
    }

    fn clone_box(&self) -> Box<dyn Invariant> {
        Box::new(self.clone())
    }
}

#[test]
#[should_panic(expected = "seats seed 0: violated; shrunk to ")]
fn each_seat_is_sold_once() {
    Simulation::of("sim/examples/seats.toml")
        .processor("clerk", |setup| Clerk { sales: setup.output(), sold: BTreeSet::new() })
        .feed("requests", Requests::default())
        .invariant(SoldOnce::default())
        .check(0..100);
}
