//! What the tables, the JSON paths and the operands in the query of an invariant have contained.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum TextForm {
    /// Texts with the same number of digits have the order of their numbers.
    Digits(usize),
    /// A number with a sign or a fraction.
    Decimal,
    Other,
}

impl TextForm {
    pub fn of(text: &str) -> TextForm {
        let text = text.trim_matches('"');
        if text.contains(char::is_alphabetic) || text.parse::<f64>().is_err() {
            TextForm::Other
        } else if text.bytes().all(|byte| byte.is_ascii_digit()) {
            TextForm::Digits(text.len())
        } else {
            TextForm::Decimal
        }
    }
}

/// What an operand makes the database do when text is compared with a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Conversion {
    Never,
    ToText,
    ToNumber,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct ValueType {
    /// `None` for a number.
    pub text: Option<TextForm>,
    pub conversion: Conversion,
}

/// What one probe has returned in all states that it has read.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Sample {
    pub has_rows: bool,
    /// The types of its values other than NULL.
    pub types: BTreeSet<ValueType>,
    /// The paths that the documents had, as long as the probed one had no value.
    pub fields: BTreeSet<String>,
}

impl Sample {
    pub fn has_value(&self) -> bool {
        !self.types.is_empty()
    }

    pub fn absorb(&mut self, other: &Sample) {
        self.has_rows |= other.has_rows;
        self.types.extend(&other.types);
        self.fields.extend(other.fields.iter().cloned());
        if self.has_value() {
            self.fields.clear();
        }
    }
}
