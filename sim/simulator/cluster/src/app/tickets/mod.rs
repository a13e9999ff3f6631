//! `kind = "tickets"`: ordered processing of tickets, with its feed and its invariant.

mod claims;
mod feed;

use seedlog::client::app::tickets::Tickets;
use seedlog::machine::Effects;
use seedlog_invariants::{Invariant, Values};

use super::{AppKind, AppTable, Begin, HostSetup, HostedApp, ValueFormat, host};
use claims::InOrder;
pub use feed::TicketsFeed;

#[derive(Clone)]
pub struct TicketsKind;

impl AppKind for TicketsKind {
    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn needs_output(&self) -> bool {
        true
    }

    fn invariants(&self, table: &AppTable) -> Vec<Box<dyn Invariant>> {
        let input = Values::new(table.input[0].clone(), table.format.of());
        let output = Values::new(table.output[0].clone(), table.format.of());
        let config = &table.config;
        vec![Box::new(InOrder::new(input, output, config.delivery, config.ordered))]
    }

    fn start(&self, setup: &HostSetup, begin: Begin, out: &mut Effects) -> Box<dyn HostedApp> {
        host(setup, Tickets { output: setup.output(), format: setup.format() }, begin, out)
    }

    fn clone_box(&self) -> Box<dyn AppKind> {
        Box::new(self.clone())
    }
}
