//! Producer ids for InitProducerId, taken from blocks that the controller allocates (KIP-730).

use alloc::vec::Vec;

use crate::broker::component::Component;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::coordinator::Requester;
use crate::error::ErrorCode;
use crate::ids::{ConnId, ProducerEpoch, ProducerId};
use crate::message::Response;
use crate::message::cluster::AllocateProducerIdsResponse;
use crate::message::produce::InitProducerIdResponse;
use crate::time::Instant;
use crate::tuning::FORWARD_RETRY_BACKOFF;
use crate::tuning::PRODUCER_ID_TIMEOUT;

/// The unused ids of the current block.
#[derive(Clone, Debug, Default)]
struct Block {
    next: i64,
    end: i64,
}

impl Block {
    fn next_id(&mut self) -> Option<ProducerId> {
        let id = self.next;
        (id < self.end).then(|| {
            self.next += 1;
            ProducerId(id)
        })
    }
}

/// The current block, and the producers that wait for the next one.
#[derive(Clone, Debug, Default)]
pub(super) struct ProducerIds {
    block: Block,
    /// All requests wait on the same key, the next block. Each receives one id from it.
    waiting: Purgatory<(), Option<ProducerId>, ()>,
    /// Whether a coordinator found the block exhausted. Its client retries later.
    needs_block: bool,
    in_flight: bool,
    retry_at: Instant,
}

impl ProducerIds {
    /// Returns a new producer id. If the block is exhausted, delays the request and returns `None`.
    pub(super) fn take(&mut self, now: Instant, client: Requester) -> Option<ProducerId> {
        let id = self.block.next_id();
        if id.is_none() {
            self.waiting.park(client, now + PRODUCER_ID_TIMEOUT, None, [((), ())].into());
        }
        id
    }

    /// Returns a new producer id for a coordinator. If the block is exhausted, schedules a request
    /// for a new block and returns `None`.
    pub(super) fn take_now(&mut self) -> Option<ProducerId> {
        let id = self.block.next_id();
        self.needs_block |= id.is_none();
        id
    }

    /// Returns when to request a block, or `None` if no block is needed or a request is in flight.
    pub(super) fn next_send(&self) -> Option<Instant> {
        let needed = self.needs_block || self.deadline().is_some();
        (needed && !self.in_flight).then_some(self.retry_at)
    }

    pub(super) fn on_sent(&mut self) {
        assert!(!self.in_flight, "at most one block request is in flight");
        self.in_flight = true;
    }

    /// Handles the controller's response. Returns the waiting producers that received an id.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        block: &AllocateProducerIdsResponse,
    ) -> Vec<(Requester, ProducerId)> {
        if block.error != ErrorCode::None || block.count <= 0 || block.first < ProducerId(0) {
            self.on_failure(now);
            return Vec::new();
        }
        self.in_flight = false;
        self.needs_block = false;
        let next = block.first.0;
        self.block = Block { next, end: next.saturating_add(i64::from(block.count)) };
        let served = self.waiting.check_and_complete((), |id, ()| {
            *id = self.block.next_id();
            if id.is_some() { WaitResult::Complete } else { WaitResult::StopChecking }
        });
        served.into_iter().filter_map(|done| Some((done.client, done.request?))).collect()
    }

    pub(super) fn on_failure(&mut self, now: Instant) {
        self.in_flight = false;
        self.retry_at = now + FORWARD_RETRY_BACKOFF;
    }

    /// Removes and returns the next waiting producer that has timed out.
    pub(super) fn expire(&mut self, now: Instant) -> Option<Requester> {
        self.waiting.expire(now).map(|late| late.client)
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        self.waiting.hang_up(conn);
    }

    /// Returns when the first waiting producer times out.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.deadline()
    }

    pub(super) fn check(&self) {
        assert!(self.block.next <= self.block.end, "the next id is within the block");
        self.waiting.check();
    }
}

/// Builds the InitProducerId response. A new producer id starts at epoch 0.
pub(super) fn id_response(id: Result<ProducerId, ErrorCode>) -> Response {
    Response::InitProducerId(match id {
        Ok(producer_id) => InitProducerIdResponse {
            error: ErrorCode::None,
            producer_id,
            producer_epoch: ProducerEpoch(0),
        },
        Err(error) => InitProducerIdResponse {
            error,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::CorrelationId;

    fn client(number: u64) -> Requester {
        (ConnId::inbound(number), CorrelationId(0))
    }

    #[test]
    fn producers_wait_for_a_block_and_get_distinct_ids_in_order() {
        let mut ids = ProducerIds::default();
        let now = Instant::ZERO;
        assert_eq!(ids.next_send(), None, "no block is requested before it is needed");
        for number in 1..=3 {
            assert_eq!(ids.take(now, client(number)), None);
        }
        assert_eq!(ids.next_send(), Some(now));
        ids.on_sent();
        let block = |first| AllocateProducerIdsResponse {
            error: ErrorCode::None,
            first: ProducerId(first),
            count: 2,
        };
        let served = ids.on_response(now, &block(1000));
        let got = |number, id| (client(number), ProducerId(id));
        assert_eq!(served, [got(1, 1000), got(2, 1001)]);
        assert_eq!(ids.next_send(), Some(now), "the third producer needs another block");
        ids.on_sent();
        assert_eq!(ids.on_response(now, &block(4000)).len(), 1);
        assert_eq!(ids.take(now, client(4)), Some(ProducerId(4001)));
    }

    #[test]
    fn waiting_producer_times_out() {
        let mut ids = ProducerIds::default();
        let now = Instant::ZERO;
        ids.take(now, client(1));
        ids.on_sent();
        ids.on_failure(now);
        assert_eq!(ids.next_send(), Some(now + FORWARD_RETRY_BACKOFF));
        assert_eq!(ids.expire(now + PRODUCER_ID_TIMEOUT), Some(client(1)));
        assert_eq!(ids.next_send(), None);
    }
}
