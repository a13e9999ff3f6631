//! All topic, broker and group settings of Apache Kafka 4.3.
//!
//! A setting that seedlog implements has a field in [`TopicConfig`] or [`BrokerConfig`]. The others
//! are validated, stored and described as in Kafka, but have no effect. They exist because tools
//! may set any Kafka setting.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{BrokerConfig, ControllerConfig, QuorumConfig, Setting, TopicConfig};

/// Defines a list of [`Known`] settings. Each entry has a name, a type with its default, a
/// validation rule, an update mode and a description.
macro_rules! known {
    ($list:ident: $(
        $name:literal $kind:ident($($default:literal)?)
            $rule:ident$(($($limit:expr),*))?, $reach:ident, $about:literal;
    )*) => {
        pub(super) const $list: &[$crate::config::Known] = &[$($crate::config::Known {
            name: $name,
            kind: $crate::config::known::Kind::$kind,
            default: { let default: &[&str] = &[$($default)?]; default.first().copied() },
            rule: $crate::config::known::Rule::$rule$(($($limit),*))?,
            reach: $crate::config::known::Reach::$reach,
            about: $about,
        }),*];
    };
}

mod coordination;
mod group;
mod process;
mod quota;
mod security;
mod storage;
mod synonym;
mod topic;

pub use synonym::{Unit, broker_settings, topic_setting};

/// The definition of a Kafka setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    pub name: &'static str,
    pub kind: Kind,
    /// `None` if the setting has no default.
    pub default: Option<&'static str>,
    pub rule: Rule,
    pub reach: Reach,
    /// The documentation that DescribeConfigs returns.
    pub about: &'static str,
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    List,
    Class,
    /// A secret, which is never displayed.
    Password,
}

/// The valid values of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    Any,
    From(i64),
    Within(i64, i64),
    /// One of these values. For a list, applies to each item.
    OneOf(&'static [&'static str]),
}

/// The update mode: how a setting can change while the broker runs (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Cannot be changed.
    ReadOnly,
    /// Can be changed for an individual broker.
    PerBroker,
    /// Can be changed for an individual broker or cluster-wide.
    Dynamic,
    /// Cannot be changed and is not listed. Kafka's own tests use it.
    Internal,
}

const BROKER: [&[Known]; 5] = [
    process::PROCESS,
    storage::STORAGE,
    coordination::COORDINATION,
    security::SECURITY,
    process::THROTTLES,
];

/// Returns the topic settings, except internal ones.
pub fn of_topics() -> impl Iterator<Item = &'static Known> {
    topic::TOPIC.iter().filter(|known| known.reach != Reach::Internal)
}

/// Returns the broker settings, except internal ones and replication throttles.
pub fn of_brokers() -> impl Iterator<Item = &'static Known> {
    BROKER[..4].iter().copied().flatten().filter(|known| known.reach != Reach::Internal)
}

/// Returns the group settings.
pub fn of_groups() -> impl Iterator<Item = &'static Known> {
    group::GROUP.iter()
}

fn find(lists: &[&'static [Known]], name: &str) -> Option<&'static Known> {
    lists.iter().copied().flatten().find(|known| known.name == name)
}

#[must_use]
pub fn of_topic(name: &str) -> Option<&'static Known> {
    find(&[topic::TOPIC], name)
}

#[must_use]
pub fn of_broker(name: &str) -> Option<&'static Known> {
    find(&BROKER, name)
}

#[must_use]
pub fn of_group(name: &str) -> Option<&'static Known> {
    find(&[group::GROUP], name)
}

/// Looks up a client quota, or an IP address quota if `by_address` is set.
#[must_use]
pub fn of_quota(by_address: bool, name: &str) -> Option<&'static Known> {
    find(&[if by_address { quota::OF_ADDRESSES } else { quota::OF_CLIENTS }], name)
}

/// Returns whether seedlog implements a topic setting.
#[must_use]
pub fn topic_applies(name: &str) -> bool {
    TopicConfig::NAMES.contains(&name)
}

/// The only implemented dynamic broker setting that is not a topic default.
pub const PRODUCER_ID_EXPIRATION: &str = "producer.id.expiration.ms";

/// The setting from which a driver takes [`ServerConfig::rack`](super::ServerConfig::rack).
pub const RACK: &str = "broker.rack";

/// Returns whether changing a setting on a running broker has any effect.
#[must_use]
pub fn running_broker_heeds(name: &str) -> bool {
    name == PRODUCER_ID_EXPIRATION || topic_setting(name).is_some_and(topic_applies)
}

/// Returns whether a broker setting has any effect when it is given at startup.
#[must_use]
pub fn broker_applies(name: &str) -> bool {
    let names = [BrokerConfig::NAMES, ControllerConfig::NAMES, QuorumConfig::NAMES, &[RACK]];
    names.iter().any(|names| names.contains(&name))
        || topic_setting(name).is_some_and(topic_applies)
}

/// Returns whether the driver uses a setting when it opens a broker's listeners.
#[must_use]
pub fn listeners_heed(name: &str) -> bool {
    security::OF_LISTENERS.contains(&name)
}

impl Known {
    /// Returns whether the value must be hidden.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        self.kind == Kind::Password
    }

    /// Returns whether the setting cannot change while the broker runs.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        matches!(self.reach, Reach::ReadOnly | Reach::Internal)
    }

    /// Validates a value.
    ///
    /// # Errors
    /// Returns a description of the expected value.
    pub fn check(&self, value: &str) -> Result<(), String> {
        let value = value.trim();
        let number = |low: i64, high: i64| {
            let number = value.parse::<i64>().ok().filter(|number| (low..=high).contains(number));
            number.map(|_| ()).ok_or_else(|| format!("a whole number from {low} to {high}"))
        };
        let typed = match self.kind {
            Kind::Boolean => bool::parse(value).map(|_| ()).map_err(ToOwned::to_owned),
            Kind::Int => number(i32::MIN.into(), i32::MAX.into()),
            Kind::Short => number(i16::MIN.into(), i16::MAX.into()),
            Kind::Long => number(i64::MIN, i64::MAX),
            Kind::Double => decimal(value).map(|_| ()).ok_or_else(|| "a number".to_owned()),
            Kind::String | Kind::List | Kind::Class | Kind::Password => Ok(()),
        };
        typed.and_then(|()| self.validate_value(value))
    }

    fn validate_value(&self, value: &str) -> Result<(), String> {
        let whole = || decimal(value).unwrap_or((0, false));
        match self.rule {
            Rule::Any => Ok(()),
            Rule::From(low) if whole().0 < low => Err(format!("at least {low}")),
            Rule::Within(low, high) if whole() < (low, false) || whole() > (high, false) => {
                Err(format!("a number from {low} to {high}"))
            }
            Rule::From(_) | Rule::Within(..) => Ok(()),
            Rule::OneOf(words) => {
                let known = |item: &str| words.contains(&item);
                let is_list = self.kind == Kind::List;
                if if is_list { items(value).all(known) } else { known(value) } {
                    Ok(())
                } else {
                    Err(format!("one of: {}", words.join(" ")))
                }
            }
        }
    }

    /// Returns the normalized form of a value, for display.
    #[must_use]
    pub fn shown(&self, value: &str) -> String {
        match self.kind {
            Kind::List => items(value).collect::<Vec<_>>().join(","),
            Kind::Boolean => value.trim().to_ascii_lowercase(),
            Kind::String
            | Kind::Int
            | Kind::Short
            | Kind::Long
            | Kind::Double
            | Kind::Class
            | Kind::Password => value.trim().to_string(),
        }
    }
}

/// Splits a comma-separated list into its trimmed, non-empty items.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the integer part of a decimal number, and whether its fraction is non-zero. An exponent
/// is validated but ignored.
fn decimal(text: &str) -> Option<(i64, bool)> {
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    exponent.parse::<i32>().ok().filter(|_| digits(part))?;
    let whole = if whole.is_empty() && !part.is_empty() { 0 } else { whole.parse().ok()? };
    Some((whole, part.bytes().any(|byte| byte != b'0')))
}
