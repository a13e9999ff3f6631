//! The values of a topic's records, in the format of its application.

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

    /// The value of a record; none if it is of another topic.
    #[must_use]
    pub fn read(&self, visible: &Visible<'_>) -> Option<Result<T, Malformed>> {
        let is_here = *visible.topic == self.topic;
        is_here.then(|| self.format.decode(visible.record.value.as_ref()))
    }

    /// The value of a record; none if it is of another topic.
    ///
    /// # Errors
    /// If it is malformed: where it lies, and why.
    pub fn expect(&self, visible: &Visible<'_>) -> Result<Option<T>, String> {
        let Visible { topic, partition, record, .. } = visible;
        self.read(visible).transpose().map_err(|Malformed(reason)| {
            let format = self.format.name();
            format!("{topic}-{partition} offset {}: malformed {format}: {reason}", record.offset)
        })
    }
}

impl<T: Clone + Send + 'static> Values<T> {
    /// The same for several invariants, which are shown each record in turn: these values and
    /// their clones decode it once.
    pub fn shared(self) -> Self {
        let name = self.format.name();
        let codec = Remembering { format: self.format, last: Mutex::new(None) };
        Values { topic: self.topic, format: Format::new(name, codec) }
    }
}

/// A format that remembers the last value that it has read, with its bytes.
struct Remembering<T> {
    format: Format<T>,
    last: Mutex<Option<(Bytes, T)>>,
}

impl<T: Clone + Send> Codec<T> for Remembering<T> {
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
    fn shared_values_never_give_one_record_the_value_of_another() {
        let one = Values::<u8>::new("numbers", Format::json()).shared();
        let other = one.clone();
        let read = |values: &Values<u8>, text: &'static str| {
            values.format.decode(Some(&Bytes::from(text))).ok()
        };
        assert_eq!([read(&one, "1"), read(&other, "1"), read(&other, "2")], [1, 1, 2].map(Some));
        assert_eq!([read(&one, "x"), read(&other, "x"), read(&one, "2")], [None, None, Some(2)]);
    }
}
