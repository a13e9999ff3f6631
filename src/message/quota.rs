//! Client quotas (KIP-546): DescribeClientQuotas (48) and AlterClientQuotas (49).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;

/// The clients that a quota applies to. Maps each entity type (`user`, `client-id`, `ip`) to a
/// name, or to `None` for the default entity.
pub type QuotaEntity = BTreeMap<Arc<str>, Option<Arc<str>>>;

/// Names of quotas with their values.
pub type Quotas = Vec<(Arc<str>, Arc<str>)>;

pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";
pub const KINDS: [&str; 3] = [USER, CLIENT_ID, IP];

/// A quota that brokers enforce, in bytes per second and broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ByteRate {
    Producer,
    Consumer,
}

impl ByteRate {
    pub const ALL: [ByteRate; 2] = [ByteRate::Producer, ByteRate::Consumer];

    /// Returns Kafka's name for the quota.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ByteRate::Producer => "producer_byte_rate",
            ByteRate::Consumer => "consumer_byte_rate",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterClientQuotasRequest {
    pub validate_only: bool,
    pub entries: Vec<(QuotaEntity, Vec<QuotaChange>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QuotaChange {
    pub name: Arc<str>,
    /// A decimal number. `None` removes the quota.
    pub value: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterClientQuotasResponse {
    pub entries: Vec<(QuotaEntity, ErrorCode, Option<String>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeClientQuotasRequest {
    pub filters: Vec<QuotaFilter>,
    /// Whether to exclude entities that have types other than those in the filters.
    pub strict: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QuotaFilter {
    pub kind: Arc<str>,
    pub names: QuotaNames,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaNames {
    One(Arc<str>),
    /// Matches only the default entity.
    Default,
    Any,
    /// An unknown match type, or a filter with a missing or unexpected name.
    Invalid,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeClientQuotasResponse {
    pub error: ErrorCode,
    pub message: Option<String>,
    pub entries: Vec<(QuotaEntity, Quotas)>,
}
