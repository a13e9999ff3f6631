//! The parsed `[[app]]` and `[[feed]]` tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::{AppConfig, ConsumerConfig, Delivery, ProducerConfig};
use seedlog::ids::TopicName;
use seedlog::time::Duration;
use seedlog_invariants::{DeliveryGuarantee, ExpectedOutputs, ProcessingSpec};
use seedlog_world::value::{Ratio, Span, parse_duration};

use super::{AppKind, HostedFeed, ValueFormat};

/// A parsed `[[app]]`.
#[derive(Clone, Debug)]
pub struct AppTable {
    /// The kind's name.
    pub name: Arc<str>,
    pub kind: Box<dyn AppKind>,
    /// The number of processes.
    pub instances: u32,
    pub input: Vec<TopicName>,
    pub output: Vec<TopicName>,
    /// The topic that stores its state, with one partition per input partition.
    pub changelog: Option<TopicName>,
    /// Whether it uses the external store.
    pub store: bool,
    pub group: Arc<str>,
    /// Whether its members are static (KIP-345), with their process names as `group.instance.id`.
    pub is_static: bool,
    /// The encoding of its values.
    pub format: ValueFormat,
    /// All topics of the scenario.
    pub topics: Arc<[TopicName]>,
    pub config: AppConfig,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    /// The expected output for each input record, if the user has specified it.
    pub expected_outputs: Option<ExpectedOutputs>,
    /// The values of user-defined keys.
    pub own: BTreeMap<Arc<str>, Arc<str>>,
}

impl AppTable {
    /// Returns the delivery guarantee.
    #[must_use]
    pub fn guarantee(&self) -> DeliveryGuarantee {
        match self.config.delivery {
            Delivery::AtMostOnce => DeliveryGuarantee::AtMostOnce,
            Delivery::AtLeastOnce => DeliveryGuarantee::AtLeastOnce,
            Delivery::ExactlyOnce => DeliveryGuarantee::ExactlyOnce,
        }
    }

    /// Returns the topics, guarantee and expected output that the application is checked against.
    #[must_use]
    pub fn processing_spec(&self) -> ProcessingSpec {
        ProcessingSpec {
            inputs: self.input.clone(),
            outputs: self.output.clone(),
            others: self.kind.writes(self).into_iter().chain(self.changelog.clone()).collect(),
            group: Arc::clone(&self.group),
            guarantee: self.guarantee(),
            expected_outputs: self.expected_outputs.clone(),
        }
    }

    #[must_use]
    pub fn is_exactly_once(&self) -> bool {
        self.config.delivery == Delivery::ExactlyOnce
    }
}

/// A parsed `[[feed]]`.
#[derive(Clone, Debug)]
pub struct FeedTable {
    pub name: Arc<str>,
    pub feed: Box<dyn HostedFeed>,
    pub format: ValueFormat,
    pub topic: TopicName,
    /// Time between two sends.
    pub every: Span,
    /// The maximum number of unacknowledged sends.
    pub pending: u64,
    /// The number of new records to send. 0 means no limit.
    pub records: u64,
    /// The probability that an acknowledged record is sent again.
    pub repeat: Ratio,
}

/// Parses the value of a kind-specific key as a duration.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn duration(value: &str) -> Result<Duration, String> {
    parse_duration(value)
        .ok_or_else(|| format!("expected a duration such as \"10s\", found {value:?}"))
}

/// Parses the value of a kind-specific key as a whole number.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn number<T: std::str::FromStr>(value: &str) -> Result<T, String> {
    value.parse().map_err(|_| format!("expected a whole number, found {value:?}"))
}

/// Parses the value of a kind-specific key as a probability, such as `"2/1000"`.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn probability(value: &str) -> Result<Ratio, String> {
    Ratio::parse(value).ok_or_else(|| format!("expected a probability, found {value:?}"))
}
