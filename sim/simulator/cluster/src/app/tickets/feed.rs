//! The feed of tickets. Each customer's tickets are numbered in order.

use std::collections::BTreeMap;

use seedlog::client::app::format::Format;
use seedlog::client::app::tickets::Ticket;
use seedlog::op::SendRecord;
use seedlog_world::value::{Draw, Ratio};

use crate::app::{Described, Feed, ValueFormat, keyed, number, probability};

impl Described for Ticket {
    const SCHEMA: &'static str = r#"{"type": "record", "name": "Ticket", "fields": [
        {"name": "id", "type": "string"},
        {"name": "order_id", "type": "long"},
        {"name": "data", "type": "string"},
        {"name": "fails", "type": "long", "default": 0},
        {"name": "handled", "type": "boolean", "default": false}]}"#;
}

/// Generates tickets for a set of customers. Some fail on the first attempt.
#[derive(Clone)]
pub struct TicketsFeed {
    customers: u64,
    fails: Ratio,
    format: Format<Ticket>,
    generated: u64,
    orders: BTreeMap<u64, i64>,
}

impl Default for TicketsFeed {
    fn default() -> Self {
        TicketsFeed {
            customers: 50,
            fails: Ratio::NEVER,
            format: Format::json(),
            generated: 0,
            orders: BTreeMap::new(),
        }
    }
}

impl Feed for TicketsFeed {
    fn keys(&self) -> &'static [&'static str] {
        &["customers", "fails"]
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "customers" => self.customers = number(value)?,
            _ => self.fails = probability(value)?,
        }
        if self.customers > 0 { Ok(()) } else { Err("customers must be at least 1".into()) }
    }

    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn write_in(&mut self, format: ValueFormat) {
        self.format = format.of();
    }

    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.generated += 1;
        let customer = rng.under(self.customers);
        let order = self.orders.entry(customer).or_insert(0);
        *order += 1;
        let fails = rng.chance(self.fails.numerator.into(), self.fails.denominator.into());
        let ticket = Ticket {
            id: format!("t{}", self.generated),
            order_id: *order,
            data: "one seat".into(),
            fails: u32::from(fails),
            handled: false,
        };
        Some(keyed(format!("customer-{customer}"), self.format.encode(&ticket)))
    }
}
