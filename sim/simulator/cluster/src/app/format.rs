//! The value formats that `format` selects in `[[app]]` and `[[feed]]`.

use seedlog::client::app::format::Format;

use super::avro::{Avro, Described};

/// The encoding of the values of an application or a feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueFormat {
    /// Opaque bytes.
    Bytes,
    Json,
    Avro,
}

impl ValueFormat {
    /// The formats for typed values.
    pub const TYPED: &'static [ValueFormat] = &[ValueFormat::Json, ValueFormat::Avro];
    /// The format for applications that pass values through unchanged.
    pub const OPAQUE: &'static [ValueFormat] = &[ValueFormat::Bytes];
    pub const ALL: [ValueFormat; 3] = [ValueFormat::Bytes, ValueFormat::Json, ValueFormat::Avro];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ValueFormat::Bytes => "bytes",
            ValueFormat::Json => "json",
            ValueFormat::Avro => "avro",
        }
    }

    /// Returns the codec for `T` in this format.
    ///
    /// # Panics
    /// If the format is [`ValueFormat::Bytes`].
    #[must_use]
    pub fn of<T: Described>(self) -> Format<T> {
        match self {
            ValueFormat::Bytes => panic!("the format \"bytes\" cannot encode typed values"),
            ValueFormat::Json => Format::json(),
            ValueFormat::Avro => Format::new(self.name(), Avro::<T>::new()),
        }
    }
}
