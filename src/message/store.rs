//! The API of an external key-value store of integers, comparable to Redis with a script.
//! Applications use it alongside Kafka. It is not a Kafka API: brokers and controllers reject it,
//! and it has no wire format.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;

/// A request from an application to the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StoreRequest {
    Get {
        key: Arc<str>,
    },
    /// Overwrites a value.
    Put {
        /// The application request that caused this write. Used only by invariant checks.
        request: Arc<str>,
        /// The requesting process. Used only by invariant checks.
        by: Arc<str>,
        key: Arc<str>,
        value: i64,
        fence: Option<Fence>,
    },
    /// Checks and changes several values atomically.
    Apply(Apply),
    /// Reads the newest fencing token of each scope.
    Tokens {
        scopes: Vec<Arc<str>>,
    },
    /// Claims fencing tokens. Each must be the next token of its scope.
    Claim {
        fences: Vec<Fence>,
    },
}

/// An atomic check-and-apply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Apply {
    /// The application request that caused this write. Used only by invariant checks.
    pub request: Arc<str>,
    /// The requesting process. Used only by invariant checks.
    pub by: Arc<str>,
    /// An optional idempotency key. The store records it with the outcome. A repeated request
    /// returns `Duplicate`, or `Refused` if the first one did.
    pub once: Option<Arc<str>>,
    pub changes: Vec<Change>,
    pub fence: Option<Fence>,
}

/// A change to one value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    pub key: Arc<str>,
    pub delta: i64,
    /// The lower limit for the value, if any.
    pub floor: Option<i64>,
}

/// A fencing token. The store issues each token of a scope once, and accepts writes only with the
/// newest one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Fence {
    pub scope: Arc<str>,
    pub token: i64,
}

/// The store's response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StoreResponse {
    /// The result of `Get`.
    Value(Option<i64>),
    /// The result of `Put`.
    Done,
    /// All changes were applied. Holds the new values in request order.
    Applied(Vec<i64>),
    /// The request was applied earlier. Nothing changed.
    Duplicate,
    /// A value would fall below its floor. Nothing changed.
    Refused,
    /// The fencing token is stale. Nothing changed.
    Fenced,
    /// The result of `Tokens`, in request order. A scope without a token has 0.
    Tokens(Vec<i64>),
    /// The result of `Claim`: whether each token was granted, in request order.
    Claimed(Vec<bool>),
    /// The recipient is not a store.
    Failed(ErrorCode),
}
