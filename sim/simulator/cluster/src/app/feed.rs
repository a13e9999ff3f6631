//! Feeds, which generate the input of applications.

use bytes::Bytes;
use seedlog::op::{Outcome, SendRecord};
use seedlog_world::Draw;

use super::ValueFormat;

/// Generates input records for an application, one at a time. A record is sent again until it is
/// acknowledged.
pub trait Feed: Clone + Send + Sync + 'static {
    /// Returns the `[[feed]]` keys that are specific to this kind.
    fn keys(&self) -> &'static [&'static str] {
        &[]
    }

    /// Sets one of [`Feed::keys`].
    ///
    /// # Errors
    /// Returns a description of what is wrong with the value.
    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        Err(format!("{key} = {value:?} is not supported by this kind"))
    }

    /// Returns the supported value formats. The first is the default.
    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::OPAQUE
    }

    /// Selects one of [`Feed::formats`]. Called once, before the first record.
    fn write_in(&mut self, format: ValueFormat) {
        let _ = format;
    }

    /// Returns the next record, or `None` to skip this turn.
    ///
    /// All randomness must come from `rng`, so that a seed always gives the same run. An empty
    /// topic name means the topic of the `[[feed]]`.
    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord>;

    /// Called with the outcome of a send. A record that was not acknowledged will be sent again.
    fn answered(&mut self, record: &SendRecord, outcome: &Outcome) {
        let _ = (record, outcome);
    }
}

/// Returns a record with a key and a value, for the topic of the `[[feed]]`.
#[must_use]
pub fn keyed(key: impl Into<Bytes>, value: impl Into<Bytes>) -> SendRecord {
    SendRecord {
        topic: "".into(),
        partition: None,
        key: Some(key.into()),
        value: Some(value.into()),
        headers: Vec::new(),
        timestamp: None,
    }
}

/// A type-erased [`Feed`].
pub trait HostedFeed: Send + Sync {
    fn keys(&self) -> &'static [&'static str];
    /// # Errors
    /// See [`Feed::set`].
    fn set(&mut self, key: &str, value: &str) -> Result<(), String>;
    fn formats(&self) -> &'static [ValueFormat];
    fn write_in(&mut self, format: ValueFormat);
    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord>;
    fn answered(&mut self, record: &SendRecord, outcome: &Outcome);
    fn clone_box(&self) -> Box<dyn HostedFeed>;
}

impl<F: Feed> HostedFeed for F {
    fn keys(&self) -> &'static [&'static str] {
        Feed::keys(self)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        Feed::set(self, key, value)
    }

    fn formats(&self) -> &'static [ValueFormat] {
        Feed::formats(self)
    }

    fn write_in(&mut self, format: ValueFormat) {
        Feed::write_in(self, format);
    }

    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        Feed::next(self, rng)
    }

    fn answered(&mut self, record: &SendRecord, outcome: &Outcome) {
        Feed::answered(self, record, outcome);
    }

    fn clone_box(&self) -> Box<dyn HostedFeed> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn HostedFeed> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}

impl std::fmt::Debug for Box<dyn HostedFeed> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HostedFeed")
    }
}
