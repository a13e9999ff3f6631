//! Rules, which tie a fault to the requests and responses of external clients. `commands.md`
//! describes the language.

mod apis;
mod control;
mod error;
mod filter;
mod named;
mod parse;
pub mod requests;
#[cfg(test)]
mod tests;

use seedlog::error::ErrorCode;
use seedlog::time::{Duration, Instant};

pub use apis::can_reject;
pub use control::{ClientEffect, ClientRule, Control};
pub use error::ParseError;
pub use filter::{Filter, Subject, for_each_record};
pub use named::{FaultKind, NamedFault};
pub use parse::{Command, parse};

/// What a rule does to a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleEffect {
    Hold,
    Delay(Duration),
    /// The response says that a quota is exceeded, and the connection is not read for this time.
    Throttle(Duration),
    /// The message and all later ones in its direction never arrive.
    Drop,
    Close,
    Error(ErrorCode),
    /// The message waits until the job has taken effect.
    Do(Job),
}

/// A change to the cluster, which may take time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// An action of the scenario language.
    Action(String),
    Fault(NamedFault),
}

/// A rule or a named fault, and how often it has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub name: String,
    /// The command as the user wrote it.
    pub text: String,
    /// The messages that it waits for. `None` for a named fault that starts at once.
    pub filter: Option<Filter>,
    /// The first matching message at which it fires, counted from 1.
    pub nth: u64,
    /// How often it fires. `None` means without limit.
    pub times: Option<u64>,
    pub effect: RuleEffect,
    /// The number of matching messages so far.
    pub seen: u64,
    /// How often it has begun to fire. `fired` counts the times that it has taken effect.
    pub triggered: u64,
    pub fired: u64,
    /// When it first fired, and at which message.
    pub first: Option<(Instant, String)>,
    /// Why it could not take effect.
    pub failure: Option<String>,
    pub is_removed: bool,
}

impl Rule {
    /// Returns a rule that fires once, at the first matching message.
    pub fn new(name: String, filter: Option<Filter>, effect: RuleEffect) -> Rule {
        Rule {
            name,
            text: String::new(),
            filter,
            nth: 1,
            times: Some(1),
            effect,
            seen: 0,
            triggered: 0,
            fired: 0,
            first: None,
            failure: None,
            is_removed: false,
        }
    }

    /// Returns whether the rule can still fire.
    pub fn is_armed(&self) -> bool {
        !self.is_removed
            && self.filter.is_some()
            && self.times.is_none_or(|max| self.triggered < max)
    }

    /// Explains why the rule tested nothing, unless it fired or was removed.
    pub fn miss_reason(&self) -> Option<String> {
        let Rule { name, text, seen, nth, .. } = self;
        if self.is_removed || self.fired > 0 {
            return None;
        }
        match &self.failure {
            Some(failure) => Some(format!("{name} ({text}) could not take effect: {failure}")),
            None if self.triggered > 0 => None,
            None if *seen == 0 => Some(format!("{name} ({text}) never fired: no message matched")),
            None => Some(format!(
                "{name} ({text}) never fired: {seen} of the required {nth} messages matched"
            )),
        }
    }
}
