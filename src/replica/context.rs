//! The arguments and results of a replica's methods.

use crate::config::BrokerConfig;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, NodeId};
use crate::message::fetch::{FetchRequest, Isolation};
use crate::metadata::Image;
use crate::time::Now;

/// The broker state that a replica may read during one call.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    pub now: Now,
    /// This broker.
    pub node: NodeId,
    /// This broker's epoch, or [`BrokerEpoch::NONE`] until it is registered.
    pub broker_epoch: BrokerEpoch,
    pub config: &'a BrokerConfig,
    pub defects: Defects,
    /// The newest metadata that this broker has applied.
    pub image: &'a Image,
}

impl Context<'_> {
    /// Returns whether the image contains this incarnation's registration. If not, its leaders were
    /// elected for the previous incarnation, whose log may have been longer, so the broker must not
    /// act on the image.
    #[must_use]
    pub fn knows_this_incarnation(&self) -> bool {
        self.image.brokers.get(&self.node).is_some_and(|broker| broker.epoch == self.broker_epoch)
    }
}

/// The sender of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reader {
    Consumer(Isolation),
    /// A follower, with the broker epoch from its request (KIP-903).
    Replica(NodeId, BrokerEpoch),
    /// A consumer with a `client.rack`, which followers also serve (KIP-392).
    RackAwareConsumer(Isolation),
}

impl Reader {
    /// Returns the sender of a fetch request.
    #[must_use]
    pub const fn of_request(request: &FetchRequest) -> Self {
        if request.replica.is_none() && request.rack.is_some() {
            return Reader::RackAwareConsumer(request.isolation);
        }
        Reader::of(request.replica, request.isolation)
    }

    /// Returns the sender of a fetch request that names no rack.
    #[must_use]
    pub const fn of(replica: Option<(NodeId, BrokerEpoch)>, isolation: Isolation) -> Self {
        match replica {
            Some((node, epoch)) => Reader::Replica(node, epoch),
            None => Reader::Consumer(isolation),
        }
    }
}

/// How much a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget {
    /// The remainder of the whole request's limit. The partition's own limit is in the fetch.
    pub bytes: u32,
    /// Return the first batch even if it is larger than the limits (KIP-74), so that a reader makes
    /// progress.
    pub at_least_one: bool,
}

/// The changes since the last [`super::Replica::take_changes`]. They may complete requests in
/// purgatory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Changes {
    /// The high watermark changed, which may complete `acks=all` produces and consumer fetches.
    pub high_watermark: bool,
    /// The log end offset changed, which may complete follower fetches.
    pub end_offset: bool,
    /// The log start offset changed here or on a follower, which may complete DeleteRecords.
    pub start_offset: bool,
    /// The replica's role or leader epoch has changed: all waiting requests must be checked, and
    /// the fetchers updated.
    pub role: bool,
    /// An ISR proposal may be ready: call [`super::Replica::isr_proposal`].
    pub proposal: bool,
    /// A follower's backoff has ended: call [`super::Replica::fetch_request`].
    pub fetch: bool,
}

impl Changes {
    pub const NONE: Changes = Changes {
        high_watermark: false,
        end_offset: false,
        start_offset: false,
        role: false,
        proposal: false,
        fetch: false,
    };

    #[must_use]
    pub fn any(self) -> bool {
        self != Changes::NONE
    }
}

/// The outcome of a follower's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fetched {
    /// Records were appended.
    Progress,
    /// Nothing new to append; the high watermark may have moved.
    Idle,
    /// The log diverged from the leader's and was truncated. Fetch again immediately.
    Truncated,
    /// The fetch failed. [`super::Replica::fetch_request`] returns `None` until the backoff ends
    /// (see [`super::Replica::deadline`]).
    BackOff(ErrorCode),
    /// The response belongs to an outdated fetch and was ignored.
    Stale,
}
