//! Decodes the record values of a topic in its application's format.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use seedlog::client::app::format::{Codec, Format, Malformed};
use seedlog::ids::TopicName;

use super::Visible;

/// The values of one topic.
#[derive(Clone, Debug)]
pub struct Values<T> {
    pub topic: TopicName,
    pub format: Format<T>,
}

impl<T> Values<T> {
    #[must_use]
    pub fn new(topic: impl Into<TopicName>, format: Format<T>) -> Self {
        Values { topic: topic.into(), format }
    }

    /// Decodes the value of a record. Returns `None` if the record is from another topic.
    #[must_use]
    pub fn read(&self, visible: &Visible<'_>) -> Option<Result<T, Malformed>> {
        let is_here = *visible.topic == self.topic;
        is_here.then(|| self.format.decode(visible.record.value.as_ref()))
    }

    /// Decodes the value of a record. Returns `None` if the record is from another topic.
    ///
    /// # Errors
    /// Returns the position and the reason if the value is malformed.
    pub fn expect(&self, visible: &Visible<'_>) -> Result<Option<T>, String> {
        let Visible { topic, partition, record, .. } = visible;
        self.read(visible).transpose().map_err(|Malformed(reason)| {
            let format = self.format.name();
            format!("{topic}-{partition} offset {}: malformed {format}: {reason}", record.offset)
        })
    }
}

impl<T: Clone + Send + 'static> Values<T> {
    /// Returns a version whose clones share a cache, so that several invariants decode each record
    /// only once.
    pub fn shared(self) -> Self {
        let name = self.format.name();
        let codec = Cached { format: self.format, last: Mutex::new(None) };
        Values { topic: self.topic, format: Format::new(name, codec) }
    }
}

/// A format that caches the last decoded value with its bytes.
struct Cached<T> {
    format: Format<T>,
    last: Mutex<Option<(Bytes, T)>>,
}

impl<T: Clone + Send> Codec<T> for Cached<T> {
    fn encode(&self, value: &T) -> Bytes {
        self.format.encode(value)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, Malformed> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, value)) = last.as_ref().filter(|(known, _)| known == bytes) {
            return Ok(value.clone());
        }
        let bytes = Bytes::copy_from_slice(bytes);
        let value = self.format.decode(Some(&bytes))?;
        *last = Some((bytes, value.clone()));
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_values_never_return_a_stale_cached_value() {
        let one = Values::<u8>::new("numbers", Format::json()).shared();
        let other = one.clone();
        let read = |values: &Values<u8>, text: &'static str| {
            values.format.decode(Some(&Bytes::from(text))).ok()
        };
        assert_eq!([read(&one, "1"), read(&other, "1"), read(&other, "2")], [1, 1, 2].map(Some));
        assert_eq!([read(&one, "x"), read(&other, "x"), read(&one, "2")], [None, None, Some(2)]);
    }
}
