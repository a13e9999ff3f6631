//! What the default claims forbid, and the statements with which a user makes an exception.
//!
//! Each statement is one key of `[test]`, and names only the output or the inputs that it is about.

mod input_set;

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use seedlog_catalog::text::shell_word;
use serde::{Deserialize, Serialize};

pub use self::input_set::{InputSet, InvalidInputSet};
use crate::fields::{field_name, without_indexes};
use crate::history::{Destination, Trace};

/// The default value is that of a recording from a version in which a test could state none of
/// this.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Intent {
    /// Whether repeated effects, changed content and unexplained stalls fail the test. They do
    /// unless the user has claimed something about losses, duplicates or order.
    pub forbids_harm: bool,
    /// Whether the runs without faults need a statement for missing and identical outputs.
    pub doubts_normal_runs: bool,
    /// Whether an input that Kafka delivers twice through no fault of the application may have its
    /// records twice. No transaction prevents that.
    pub allows_repeated_inputs: bool,
    pub filtered: InputSet,
    pub allowed_duplicates: Vec<String>,
    /// The outputs that a filtered input may reach after a fault.
    #[serde(default)]
    pub allowed_filtered: Vec<String>,
    pub identical_outputs: Vec<String>,
    pub diverted: Vec<FailureValue>,
}

/// A value with which an output reports that its input has failed, as in `receipts:ok=false`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FailureValue {
    output: String,
    field: String,
    value: String,
}

#[derive(Debug, thiserror::Error)]
#[error("diverted: expected OUTPUT:FIELD=VALUE, such as receipts:status=failed, and found {0:?}")]
pub struct InvalidFailureValue(String);

impl FromStr for FailureValue {
    type Err = InvalidFailureValue;

    fn from_str(text: &str) -> Result<FailureValue, InvalidFailureValue> {
        let invalid = || InvalidFailureValue(text.into());
        let (place, value) = text.split_once('=').ok_or_else(invalid)?;
        let (output, field) = place.rsplit_once(':').ok_or_else(invalid)?;
        if output.is_empty() || field.is_empty() {
            return Err(invalid());
        }
        Ok(FailureValue { output: output.into(), field: field.into(), value: value.into() })
    }
}

impl Display for FailureValue {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}={}", self.output, self.field, self.value)
    }
}

impl FailureValue {
    pub(crate) fn new(destination: &Destination, path: &str, text: &str) -> FailureValue {
        FailureValue {
            output: destination.option_name(),
            field: without_indexes(field_name(path)),
            value: text.trim_matches('"').into(),
        }
    }

    pub(crate) fn is_in(&self, trace: &Trace) -> bool {
        let has_value = |destination: &Destination| {
            trace.fields_in(destination).into_iter().flatten().any(|(path, field)| {
                without_indexes(field_name(path)) == self.field
                    && field.text().is_some_and(|text| text.trim_matches('"') == self.value)
            })
        };
        let topic = Destination::Topic(self.output.as_str().into());
        let names = std::slice::from_ref(&self.output);
        has_value(&topic)
            || trace.rows.keys().any(|other| other.is_among(names) && has_value(other))
    }
}

/// An option, which is also a key of `[test]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// When it is right, as in "if the table is a log".
    pub condition: String,
    pub option: &'static str,
    pub value: String,
}

impl Proposal {
    pub fn new(condition: impl Into<String>, option: &'static str, value: impl ToString) -> Self {
        Proposal { condition: condition.into(), option, value: value.to_string() }
    }

    /// Returns it as a line of TOML.
    pub fn line(&self) -> String {
        format!("{} = {}", self.option, serde_json::Value::from(&*self.value))
    }
}

impl Display for Proposal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Proposal { condition, option, value } = self;
        write!(f, "if {condition}, pass --{option} {}", shell_word(value))
    }
}
