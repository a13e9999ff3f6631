//! The ways in which a fault changes an input record.

/// The most bytes to which the test pads a record by itself. The header may be passed on to an HTTP
/// server, which usually accepts 8 KB.
pub const MAX_PADDED_BYTES: usize = 6_000;

/// What is wrong with a bad record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// The second half of the value is missing.
    Truncated,
    Undecodable,
    /// The value is a JSON object without fields.
    NoFields,
    Empty,
    NullValue,
    NullKey,
    /// It has an unknown header whose value is null.
    NullHeader,
    /// It is as large as the topic allows, which is more than producers send by default.
    Large,
    /// Its timestamp and the times in its value are a month old.
    OldTime,
    /// Its timestamp is four minutes ahead, which a consumer can wait without leaving its group.
    /// The times in its value stay, because a newer version rightly hides the next ones of its key.
    FutureTime,
}

impl Defect {
    /// Returns whether an application may process the record as it does a good one.
    pub const fn has_valid_value(self) -> bool {
        matches!(
            self,
            Defect::NullKey
                | Defect::NullHeader
                | Defect::Large
                | Defect::OldTime
                | Defect::FutureTime
        )
    }
}
