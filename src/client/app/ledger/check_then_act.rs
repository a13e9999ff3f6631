//! The check-then-act design: reads the balances, checks them, and writes them back. Other writers
//! can interleave, and a duplicate request is applied twice.

use alloc::sync::Arc;

use crate::client::app::ledger::format::LedgerRequest;
use crate::client::app::ledger::legs::{is_sound, legs};
use crate::client::app::ledger::{Ledger, RETRY_BACKOFF};
use crate::client::app::processor::Context;
use crate::message::store::{Change, StoreRequest, StoreResponse};
use crate::op::ConsumedRecord;

impl Ledger {
    pub(super) fn begin_reading(
        &mut self,
        record: &ConsumedRecord,
        request: &LedgerRequest,
        context: &mut Context<'_>,
    ) {
        if !is_sound(request) {
            return self.conclude(record, request, false, context);
        }
        self.read.insert((record.partition, record.offset), [].into());
        let legs = legs(request, self.setup.limit, false);
        context.call(StoreRequest::Get { key: Arc::clone(&legs[0].key) });
    }

    pub(super) fn go_on(
        &mut self,
        record: &ConsumedRecord,
        request: &LedgerRequest,
        call: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        let legs = legs(request, self.setup.limit, false);
        let at = (record.partition, record.offset);
        let read = self.read.entry(at).or_default();
        let written = match (call, response) {
            (StoreRequest::Get { .. }, StoreResponse::Value(value)) => {
                read.push(value.unwrap_or(0));
                if let Some(next) = legs.get(read.len()) {
                    return context.call(StoreRequest::Get { key: Arc::clone(&next.key) });
                }
                let is_below_floor = |(leg, value): (&Change, &i64)| {
                    leg.floor.is_some_and(|floor| value + leg.delta < floor)
                };
                if legs.iter().zip(read.iter()).any(is_below_floor) {
                    self.read.remove(&at);
                    return self.conclude(record, request, false, context);
                }
                0
            }
            (StoreRequest::Put { key, .. }, StoreResponse::Done) => {
                legs.iter().take_while(|leg| leg.key != *key).count() + 1
            }
            // The store has not confirmed the request, so retry the record.
            _ => {
                self.read.remove(&at);
                return context.nack(RETRY_BACKOFF);
            }
        };
        if let (Some(leg), Some(value)) = (legs.get(written), read.get(written)) {
            return context.call(StoreRequest::Put {
                request: request.id.as_str().into(),
                by: Arc::clone(context.client()),
                key: Arc::clone(&leg.key),
                value: value + leg.delta,
                fence: context.fence(),
            });
        }
        self.read.remove(&at);
        self.conclude(record, request, true, context);
    }
}
