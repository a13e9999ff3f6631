//! Delays and limits that neither Kafka's protocol nor a setting determines. The simulator's
//! reference models read them here, so that another value is not reported as a deviation.

use crate::time::Duration;

/// The delay before a broker retries a forwarded request or a request for producer IDs.
pub const FORWARD_RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// How long a producer waits for a new block before it receives a retriable error.
pub const PRODUCER_ID_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a broker retries a transaction request to another broker.
pub const PEER_RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// How long a client request waits for the transaction coordinator.
pub const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before retrying a member's removal after a failed append.
pub const REMOVAL_RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// How often a group's patterns are resolved.
pub const PATTERN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// After this many incremental heartbeats, the member sends a full one, which requests the whole
/// assignment. The coordinator reports a change only once, possibly in the response to a delayed
/// heartbeat that the member never reads. Within one epoch nothing else reveals the change, so the
/// new partitions would not be consumed.
pub const MAX_INCREMENTAL_HEARTBEATS: u32 = 9;

/// How long a poll waits for records. An application with a full buffer also polls at this
/// interval, for zero records. Otherwise it would exceed `max.poll.interval.ms` and lose its
/// partitions (KIP-62) without detecting it.
pub const APP_POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a poll of a changelog waits for records.
pub const RESTORE_POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of records in a poll of a changelog.
pub const RESTORE_POLL_RECORDS: usize = 500;
