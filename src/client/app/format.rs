//! Serialization formats for record values.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::fmt;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// A decoding error, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Malformed(pub String);

/// Encodes and decodes the values of one type.
pub trait Codec<T>: Send + Sync {
    /// Encodes a value.
    ///
    /// # Panics
    /// Panics if the format cannot represent the value, which is a bug in the value's type.
    fn encode(&self, value: &T) -> Bytes;

    /// Decodes a value. The bytes may come from any producer.
    ///
    /// # Errors
    /// Returns an error if the bytes are not a valid encoding.
    fn decode(&self, bytes: &[u8]) -> Result<T, Malformed>;
}

/// The serialization format of a type, for example JSON.
pub struct Format<T> {
    name: &'static str,
    codec: Arc<dyn Codec<T>>,
}

impl<T> Format<T> {
    /// Creates a format with a custom codec.
    #[must_use]
    pub fn new(name: &'static str, codec: impl Codec<T> + 'static) -> Self {
        Format { name, codec: Arc::new(codec) }
    }

    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Encodes a value.
    ///
    /// # Panics
    /// See [`Codec::encode`].
    #[must_use]
    pub fn encode(&self, value: &T) -> Bytes {
        self.codec.encode(value)
    }

    /// Decodes the value of a record.
    ///
    /// # Errors
    /// Returns an error if the value is null or is not valid in this format.
    pub fn decode(&self, value: Option<&Bytes>) -> Result<T, Malformed> {
        let Some(bytes) = value else { return Err(Malformed("there is no value".into())) };
        self.codec.decode(bytes)
    }
}

impl<T: Serialize + DeserializeOwned> Format<T> {
    /// Returns the JSON format.
    #[must_use]
    pub fn json() -> Self {
        Format::new("json", Json)
    }
}

impl<T> Clone for Format<T> {
    fn clone(&self) -> Self {
        Format { name: self.name, codec: Arc::clone(&self.codec) }
    }
}

impl<T> fmt::Debug for Format<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

struct Json;

impl<T: Serialize + DeserializeOwned> Codec<T> for Json {
    fn encode(&self, value: &T) -> Bytes {
        Bytes::from(serde_json::to_vec(value).expect("the value must be serializable as JSON"))
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, Malformed> {
        serde_json::from_slice(bytes).map_err(|error| Malformed(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_round_trips_and_errors_have_a_reason() {
        let format: Format<(u8, String)> = Format::json();
        let text = format.encode(&(1, "a".into()));
        assert_eq!((&*text, format.name()), (&b"[1,\"a\"]"[..], "json"));
        assert_eq!(format.decode(Some(&text)), Ok((1, "a".into())));
        let reason = |value: Option<&'static [u8]>| {
            let value = value.map(Bytes::from_static);
            format.decode(value.as_ref()).expect_err("the value is malformed").to_string()
        };
        assert_eq!(reason(None), "there is no value");
        assert_eq!(reason(Some(b"[1")), "EOF while parsing a list at line 1 column 2");
        assert_eq!(reason(Some(b"\xc3\x01")), "expected value at line 1 column 1");
    }
}
