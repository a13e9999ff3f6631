//! A ledger of accounts and transfers. It must never overdraw an account, spend funds twice, or
//! create or lose money.
//!
//! [`Ledger`] implements three [`Design`]s to show which of them meet these requirements:
//!
//! - `check_then_act` reads the balances from the store, checks them, and writes them back.
//! - `atomic` has the store check a request, apply all its legs and record its id in one step, like
//!   a Redis script. A fencing token rejects processes that have lost the partition.
//! - `transactions` keeps each balance in one partition's state, backed by a changelog. The
//!   postings, the changelog records and the offset are committed in one transaction. Money sent to
//!   another account is held in the [`TRANSIT`] account until it is credited.
//!
//! [`format`] defines the requests and postings. `legs` computes the account changes of a request.

mod atomic;
mod check_then_act;
pub mod format;
mod legs;
#[cfg(test)]
mod tests;
mod transactions;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use self::format::{Action, Formats, LedgerRequest, Receipt};
pub use self::legs::{EXTERNAL, TRANSIT, balance_key};
use crate::client::app::processor::{Context, Processor};
use crate::config::Setting;
use crate::defect::{Defect, Defects};
use crate::event::ApplicationNote;
use crate::ids::{Offset, TopicName};
use crate::message::store::{StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, SendRecord};
use crate::time::Duration;

/// The backoff before a record is retried after an unexpected store response.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How a ledger changes balances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Design {
    CheckThenAct,
    AtomicApply,
    Transactions,
}

impl Setting for Design {
    fn parse(text: &str) -> Result<Self, &'static str> {
        match text.trim() {
            "check-then-act" => Ok(Design::CheckThenAct),
            "atomic-apply" => Ok(Design::AtomicApply),
            "transactions" => Ok(Design::Transactions),
            _ => Err("one of: check-then-act atomic-apply transactions"),
        }
    }

    fn print(&self) -> alloc::string::String {
        match self {
            Design::CheckThenAct => "check-then-act",
            Design::AtomicApply => "atomic-apply",
            Design::Transactions => "transactions",
        }
        .into()
    }
}

/// The parameters for creating a ledger.
#[derive(Clone, Debug)]
pub struct LedgerSetup {
    pub design: Design,
    pub formats: Formats,
    /// The input topic. With transactions, the record key must be [`LedgerRequest::account`], so
    /// that each account has a single writer.
    pub requests: TopicName,
    /// The topic for the legs of accepted requests. Only the transactional design uses it. The
    /// other designs keep everything in the store.
    pub postings: TopicName,
    /// The topic for the outcome of each request.
    pub receipts: Option<TopicName>,
    /// The overdraft limit of each account.
    pub limit: i64,
    pub defects: Defects,
}

/// The ledger's processor.
#[derive(Clone, Debug)]
pub struct Ledger {
    setup: Arc<LedgerSetup>,
    /// For `check_then_act`: the values read so far for each record.
    read: BTreeMap<(i32, Offset), Vec<i64>>,
    /// Only with `Defect::LedgerSplitLegs`: legs that are delayed until the next request.
    held: Vec<SendRecord>,
}

impl Ledger {
    #[must_use]
    pub fn new(setup: LedgerSetup) -> Self {
        Ledger { setup: Arc::new(setup), read: BTreeMap::new(), held: Vec::new() }
    }

    fn design(&self) -> Design {
        match self.setup.design {
            // A balance can change between the read and the write (write skew). The check must
            // therefore run where the change is applied, or in the account's single writer. The
            // defect ignores this.
            Design::AtomicApply if self.setup.defects.has(Defect::LedgerCheckThenAct) => {
                Design::CheckThenAct
            }
            design @ (Design::CheckThenAct | Design::AtomicApply | Design::Transactions) => design,
        }
    }

    /// Sends the receipt of a request.
    fn conclude(
        &self,
        record: &ConsumedRecord,
        request: &LedgerRequest,
        accepted: bool,
        context: &mut Context<'_>,
    ) {
        // The receipt of a transfer is sent with its first half. A credit is the second half, which
        // the ledger sent to itself.
        if matches!(request.action, Action::Credit { .. }) {
            return;
        }
        let Some(topic) = self.setup.receipts.clone() else { return };
        let receipt = Receipt { request: request.id.clone(), accepted };
        let value = self.setup.formats.receipts.encode(&receipt);
        context.emit(SendRecord::new(topic, record.key.clone(), Some(value)));
    }

    fn duplicate(&self, request: &LedgerRequest, context: &mut Context<'_>) {
        let group = Arc::clone(context.group());
        let id = request.id.as_str().into();
        context.note(ApplicationNote::Duplicate { group, id });
    }
}

impl Processor for Ledger {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        // A malformed record is skipped.
        let Some(request) = context.read(record, &self.setup.formats.requests) else { return };
        match self.design() {
            Design::CheckThenAct => self.begin_reading(record, &request, context),
            Design::AtomicApply => self.apply(record, &request, context),
            Design::Transactions => self.post(record, &request, context),
        }
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        call: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        let Some(request) = context.read(record, &self.setup.formats.requests) else { return };
        match self.design() {
            Design::CheckThenAct => self.go_on(record, &request, call, response, context),
            Design::AtomicApply => self.applied(record, &request, call, response, context),
            Design::Transactions => panic!("the transactional design never calls the store"),
        }
    }
}
