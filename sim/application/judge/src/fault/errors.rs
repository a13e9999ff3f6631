//! The temporary errors of Kafka 4.3, of HTTP and of bulk requests. Those of the stores are in the
//! catalog.
//!
//! Each error of Kafka can follow from a state that has passed when the client retries: a leader or
//! a coordinator has moved and come back, a replica was slow, or a transaction was still being
//! completed. Errors that need a lasting state, such as UNKNOWN_MEMBER_ID, come only from faults
//! that create it.

use seedlog::error::ErrorCode::{self, *};
use seedlog::message::Api;
use seedlog_catalog::stores::Site;

use super::{Action, CallKind, Effect, Failure, Fault, Target, When};

/// The errors with which a leader reports that it could not replicate a write. They need acks=all.
pub const REPLICATION_ERRORS: [ErrorCode; 3] =
    [NotEnoughReplicas, NotEnoughReplicasAfterAppend, RequestTimedOut];

/// The errors of a read that are known to reach a client if it sends leader epochs (KIP-320). An
/// older client gets others in their place.
pub const EPOCH_ERRORS: [ErrorCode; 3] =
    [UnknownLeaderEpoch, OffsetNotAvailable, KafkaStorageError];

/// Returns the errors for a request before or after it takes effect.
#[expect(clippy::wildcard_enum_match_arm, reason = "no fault fires at the other requests")]
pub const fn retriable_errors(api: Api, when: When) -> &'static [ErrorCode] {
    if !matches!(when, When::Before) {
        return match api {
            Api::Produce => &[RequestTimedOut, NotEnoughReplicasAfterAppend, NotLeaderOrFollower],
            Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn => {
                &[NotCoordinator, CoordinatorNotAvailable]
            }
            _ => &[],
        };
    }
    match api {
        Api::Produce => &[NotEnoughReplicas, NotLeaderOrFollower, KafkaStorageError],
        Api::Fetch => &[NotLeaderOrFollower, UnknownLeaderEpoch, KafkaStorageError],
        Api::ListOffsets => &[NotLeaderOrFollower, OffsetNotAvailable],
        Api::OffsetForLeaderEpoch => &[NotLeaderOrFollower, UnknownLeaderEpoch],
        Api::Metadata => &[LeaderNotAvailable],
        Api::FindCoordinator => &[CoordinatorNotAvailable],
        // A coordinator that still loads its groups responds to these without that error.
        Api::Heartbeat | Api::SyncGroup => &[CoordinatorNotAvailable, NotCoordinator],
        Api::JoinGroup
        | Api::ConsumerGroupHeartbeat
        | Api::OffsetCommit
        | Api::OffsetFetch
        | Api::TxnOffsetCommit
        | Api::InitProducerId
        | Api::EndTxn => &[CoordinatorNotAvailable, NotCoordinator, CoordinatorLoadInProgress],
        Api::AddPartitionsToTxn | Api::AddOffsetsToTxn => &[
            CoordinatorNotAvailable,
            NotCoordinator,
            CoordinatorLoadInProgress,
            ConcurrentTransactions,
        ],
        _ => &[],
    }
}

/// Returns the statuses after which a client may repeat a request, from RFC 9110 and RFC 6585. A
/// gateway or a failing server can also send some of them after the request has taken effect.
pub const fn temporary_statuses(when: When) -> &'static [u16] {
    match when {
        When::Before => &[408, 429, 500, 502, 503, 504],
        When::After | When::EarlyCommit => &[500, 502, 504],
    }
}

/// An error of one item in a bulk request to Elasticsearch or OpenSearch.
pub struct ItemError {
    pub name: &'static str,
    pub status: u16,
    pub reason: &'static str,
}

/// Those that Logstash and Beats retry. The first is the default.
pub const ITEM_ERRORS: [ItemError; 4] = [
    ItemError {
        name: "es_rejected_execution_exception",
        status: 429,
        reason: "the write queue is full",
    },
    ItemError {
        name: "circuit_breaking_exception",
        status: 429,
        reason: "[parent] Data too large",
    },
    ItemError {
        name: "cluster_block_exception",
        status: 429,
        reason: "disk usage exceeded flood-stage watermark",
    },
    ItemError {
        name: "unavailable_shards_exception",
        status: 503,
        reason: "primary shard is not active",
    },
];

impl Fault {
    /// Returns the values that `error` can have at a call, with the default first.
    pub fn call_errors(&self) -> Vec<&'static str> {
        let Some(point) = &self.call else { return Vec::new() };
        let Some(product) = point.product() else {
            let is_bulk =
                self.action == Action::PartialFailure && point.operation.ends_with("_bulk");
            return ITEM_ERRORS.iter().filter(|_| is_bulk).map(|error| error.name).collect();
        };
        let is_commit = self.request == Target::SqlCommit;
        let kind = self
            .effect_at_call(if is_commit { CallKind::Commit } else { CallKind::Statement })
            .and_then(Effect::failure)
            .and_then(Failure::kind);
        let default = kind.and_then(|kind| product.error_of_kind(kind));
        let possible = product.errors.iter().filter(|error| {
            let is_at_site = if is_commit {
                error.sites.contains(&Site::Commit)
            } else {
                !error.sites.is_empty()
            };
            Some(error.kind) == kind && (is_at_site || Some(*error) == default)
        });
        possible.map(|error| error.code).collect()
    }
}
