//! Coordinators, which keep their state in a log. Each change is decided, appended and applied, and
//! the response is sent once the change is committed.
//!
//! The offsets of a group and the state of a transaction are each stored in one partition of an
//! internal topic. The leader of that partition is their coordinator. When a broker becomes the
//! leader, it replays the log ([`Coordinator::replay`]) and then serves requests. When it loses
//! leadership, it drops the state, and the next leader replays what was committed.

pub mod group;
pub mod internal;
pub mod pattern;
pub mod transaction;

use alloc::sync::Arc;
use core::fmt::Debug;

use bytes::Bytes;

use crate::config::BrokerConfig;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{ConnId, CorrelationId, LeaderEpoch, NodeId, Offset, ProducerId};
use crate::machine::{Effect, Effects};
use crate::message::coordinator::CoordinatorKind;
use crate::message::{Request, Response, error_response};
use crate::metadata::Image;
use crate::time::{Instant, Now};

pub use internal::{kind_of, shard_of};

/// The connection and correlation id of a request that awaits a response.
pub type Requester = (ConnId, CorrelationId);

/// The client request that is being handled.
struct ClientRequest<'a> {
    to: Requester,
    request: &'a Arc<Request>,
}

pub(crate) fn respond((to, correlation): Requester, response: Response, out: &mut Effects) {
    out.push(Effect::Respond { to, correlation, response: Arc::new(response) });
}

/// Sends an error response to a coordinator request.
pub(crate) fn refuse(to: Requester, request: &Request, error: ErrorCode, out: &mut Effects) {
    let response = error_response::coordinated(request, error);
    respond(to, response.expect("every coordinator request has an error response"), out);
}

/// The broker state that a coordinator can read during one call.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    pub now: Now,
    /// This broker's id.
    pub node: NodeId,
    /// The latest metadata that this broker has applied.
    pub image: &'a Arc<Image>,
    pub config: &'a BrokerConfig,
    pub defects: Defects,
}

/// The leader's write access to the log in which a coordinator keeps its state.
pub trait Journal {
    /// Appends a batch and returns the offset of its last record. As with acks=all, the batch is
    /// rejected if the ISR is too small. The batch is committed only when the broker calls
    /// [`Coordinator::committed`], which may never happen.
    ///
    /// # Errors
    /// Returns the error that a producer would receive. Nothing is appended in that case.
    fn append(&mut self, batch: &Bytes, out: &mut Effects) -> Result<Offset, ErrorCode>;

    /// Returns an unused producer id. Returns `None` while the broker waits for a new block of ids
    /// from the controller (KIP-730), in which case the client must retry.
    fn producer_id(&mut self) -> Option<ProducerId>;
}

/// The coordinator of one partition of an internal topic.
///
/// A coordinator makes each decision from its latest state, committed or not, and appends the
/// resulting records. It applies them only if the append succeeds, so a rejected append changes
/// nothing. The response then waits for the high watermark.
pub trait Coordinator: Clone + Debug {
    const KIND: CoordinatorKind;

    /// Creates an empty coordinator for partition `shard` of its topic.
    fn new(shard: i32) -> Self;

    /// Applies the next data or marker batch of the log. Before the coordinator becomes active, it
    /// receives every batch this way, once and in order.
    fn replay(&mut self, ctx: &Context<'_>, batch: &Bytes);

    /// Activates the coordinator in this leader epoch. Called when the whole log is replayed and
    /// committed.
    fn lead(
        &mut self,
        ctx: &Context<'_>,
        epoch: LeaderEpoch,
        journal: &mut impl Journal,
        out: &mut Effects,
    );

    /// Handles a request for a key in this partition. The response is added to `out` in this call
    /// or a later one.
    fn request(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        to: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    );

    /// Handles a marker that WriteTxnMarkers has appended to the partition at `offset`.
    fn marker(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        marker: &Bytes,
        offset: Offset,
        out: &mut Effects,
    );

    /// Handles an advance of the high watermark. All records below it are committed.
    fn committed(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        high_watermark: Offset,
        out: &mut Effects,
    );

    /// Runs the timers that are due.
    fn wake(&mut self, ctx: &Context<'_>, journal: &mut impl Journal, out: &mut Effects);

    /// Returns when to call [`Self::wake`] next.
    fn deadline(&self) -> Option<Instant>;

    /// Handles a closed connection, whose requests no longer need responses.
    fn hang_up(&mut self, conn: ConnId);

    /// Rejects all waiting requests with `NOT_COORDINATOR`. Called when this broker loses
    /// leadership of the partition.
    fn resign(self, out: &mut Effects);

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    fn check(&self);
}
