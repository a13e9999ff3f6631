//! The reference model of a producer: its sends and its transactions.

mod batches;
mod keys;
mod sends;
mod transactions;

use seedlog::config::ProducerCompression;
use seedlog::message::{Request, Response};
use seedlog::time::Instant;
use seedlog_cluster::scenario::script::Role;

use self::batches::header_of;
use self::sends::Sends;
use self::transactions::Transactions;
use super::ClusterState;
use super::context::{ClientContext, ClientEvent};

#[derive(Clone, Default)]
pub struct Producer {
    sends: Sends,
    transactions: Transactions,
    /// The time of the last response, which a send may have been waiting for.
    responded_at: Instant,
    /// The number of brokers in the last metadata response.
    brokers: usize,
}

/// Returns whether individual records can be tracked. Only the workload's records are unique.
fn shows_records(ctx: &ClientContext<'_, '_>) -> bool {
    let is_uncompressed = ctx.settings.producer.compression_type == ProducerCompression::None;
    ctx.role == Role::Producer && is_uncompressed
}

impl Producer {
    pub fn take(
        &mut self,
        event: ClientEvent<'_>,
        known: &mut ClusterState,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        if let ClientEvent::Response(_, response) = event {
            self.responded_at = ctx.now;
            if let Response::Metadata(it) = response
                && std::mem::replace(&mut self.brokers, it.brokers.len()) != it.brokers.len()
            {
                known.links.on_failure(ctx);
            }
        }
        if let ClientEvent::Sent(flight) = event
            && let Request::Produce(request) = &*flight.request
        {
            let codec = ctx.settings.producer.compression_type.into();
            let mut all = request.partitions.iter().filter_map(|it| header_of(it.records.chunks()));
            must!(
                ctx,
                all.all(|it| it.compression() == codec),
                "used a compression that contradicts its settings"
            );
        }
        if shows_records(ctx) {
            self.sends.take(event, known, &self.transactions, ctx);
        }
        self.transactions.take(event, &known.leaders, ctx);
    }

    /// Returns whether an application call is waiting for a coordinator.
    pub fn has_waiting_call(&self) -> bool {
        self.transactions.has_waiting_call()
    }

    pub fn settled(&self, known: &ClusterState, ctx: &mut ClientContext<'_, '_>) {
        self.sends.settled(ctx);
        self.transactions.settled(ctx);
        let Some(failed_at) = known.links.idle().filter(|_| shows_records(ctx)) else { return };
        // With nothing in flight and complete metadata, only linger and backoff can delay the
        // producer.
        let (action, deadline) =
            match self.sends.deadline(&known.leaders, self.responded_at, &self.transactions, ctx) {
                Some(deadline) => ("send a batch", deadline),
                None if self.transactions.has_waiting_call() => {
                    ("continue its transaction", ctx.now)
                }
                None => return,
            };
        if known.leaders.is_complete(ctx) {
            let config = ctx.settings.producer;
            let backoffs = (config.retry_backoff_max + config.reconnect_backoff_max) * 6 / 5;
            ctx.must_wake_by(deadline.max(failed_at + backoffs), action);
        }
    }
}
