//! The keys that an `[[app]]` or a `[[feed]]` of any kind has.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::{AppConfig, ConsumerConfig, Delivery, ProducerConfig};
use seedlog::ids::TopicName;
use seedlog::time::Duration;
use seedlog_sim_check::{Duty, Makes, Promise};
use seedlog_sim_world::value::{Ratio, Span, parse_duration};

use super::{AppKind, HostedFeed, ValueFormat};

/// The keys that an `[[app]]` of any kind has.
#[derive(Clone, Debug)]
pub struct AppTable {
    /// The kind's name.
    pub name: Arc<str>,
    pub kind: Box<dyn AppKind>,
    /// Processes of it.
    pub instances: u32,
    pub input: Vec<TopicName>,
    pub output: Vec<TopicName>,
    /// The topic that keeps its state, with a partition for each one of its input.
    pub changelog: Option<TopicName>,
    /// Whether it has a store beside the brokers.
    pub store: bool,
    pub group: Arc<str>,
    /// Whether its members are static (KIP-345), with their processes' names as
    /// `group.instance.id`.
    pub is_static: bool,
    /// How its values are written and read.
    pub format: ValueFormat,
    /// All topics of the scenario.
    pub topics: Arc<[TopicName]>,
    pub config: AppConfig,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    /// What it has to make of each record, if its user has said that.
    pub makes: Option<Makes>,
    /// Its keys that a user has added to the kind.
    pub own: BTreeMap<Arc<str>, Arc<str>>,
}

impl AppTable {
    /// How often it delivers.
    #[must_use]
    pub fn promise(&self) -> Promise {
        match self.config.delivery {
            Delivery::AtMostOnce => Promise::AtMostOnce,
            Delivery::AtLeastOnce => Promise::AtLeastOnce,
            Delivery::ExactlyOnce => Promise::ExactlyOnce,
        }
    }

    /// What it has to make of each record, as far as its user has said that.
    #[must_use]
    pub fn duty(&self) -> Duty {
        Duty {
            inputs: self.input.clone(),
            outputs: self.output.clone(),
            others: self.kind.writes(self).into_iter().chain(self.changelog.clone()).collect(),
            group: Arc::clone(&self.group),
            promise: self.promise(),
            makes: self.makes.clone(),
        }
    }

    #[must_use]
    pub fn is_exactly_once(&self) -> bool {
        self.config.delivery == Delivery::ExactlyOnce
    }
}

/// The keys that a `[[feed]]` of any kind has.
#[derive(Clone, Debug)]
pub struct FeedTable {
    pub name: Arc<str>,
    pub feed: Box<dyn HostedFeed>,
    pub format: ValueFormat,
    pub topic: TopicName,
    /// Time between two sends.
    pub every: Span,
    /// Sends that may be unanswered.
    pub pending: u64,
    /// Stop after so many new records; 0: go on.
    pub records: u64,
    /// How often a record is sent once more although it was acknowledged.
    pub repeat: Ratio,
}

/// A duration among a kind's own keys.
///
/// # Errors
/// What it has to be.
pub fn duration(value: &str) -> Result<Duration, String> {
    parse_duration(value)
        .ok_or_else(|| format!("expected a duration such as \"10s\", found {value:?}"))
}

/// A whole number among a kind's own keys.
///
/// # Errors
/// What it has to be.
pub fn number<T: std::str::FromStr>(value: &str) -> Result<T, String> {
    value.parse().map_err(|_| format!("expected a whole number, found {value:?}"))
}

/// A probability among a kind's own keys: `"2/1000"`.
///
/// # Errors
/// What it has to be.
pub fn probability(value: &str) -> Result<Ratio, String> {
    Ratio::parse(value).ok_or_else(|| format!("expected a probability, found {value:?}"))
}
