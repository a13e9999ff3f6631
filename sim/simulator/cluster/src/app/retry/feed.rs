//! `kind = "messages"`: messages for a retry pipeline.

use seedlog::client::app::format::Format;
use seedlog::client::app::retry::Message;
use seedlog::op::SendRecord;
use seedlog_world::value::{Draw, Ratio};

use crate::app::{Described, Feed, ValueFormat, keyed, number, probability};

impl Described for Message {
    const SCHEMA: &'static str = r#"{"type": "record", "name": "Message", "fields": [
        {"name": "id", "type": "string"},
        {"name": "body", "type": "string"},
        {"name": "fails", "type": "long", "default": 0}]}"#;
}

/// Generates messages, some of which fail for a few attempts or for all.
#[derive(Clone)]
pub struct MessagesFeed {
    fails: Ratio,
    keys: u64,
    format: Format<Message>,
    generated: u64,
}

impl Default for MessagesFeed {
    fn default() -> Self {
        MessagesFeed { fails: Ratio::new(1, 4), keys: 50, format: Format::json(), generated: 0 }
    }
}

/// The maximum number of failing attempts: one more than a pipeline makes by default.
const MAX_FAILS: u64 = 5;

impl Feed for MessagesFeed {
    fn keys(&self) -> &'static [&'static str] {
        &["fails", "keys"]
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "keys" => self.keys = number(value)?,
            _ => self.fails = probability(value)?,
        }
        if self.keys > 0 { Ok(()) } else { Err("keys must be at least 1".into()) }
    }

    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn write_in(&mut self, format: ValueFormat) {
        self.format = format.of();
    }

    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.generated += 1;
        let key = rng.under(self.keys);
        let fails = rng.chance(self.fails.numerator.into(), self.fails.denominator.into());
        let fails = if fails { 1 + rng.under(MAX_FAILS) } else { 0 };
        let message = Message {
            id: format!("m{}", self.generated),
            body: "hello".into(),
            fails: u32::try_from(fails).expect("the count fits u32"),
        };
        Some(keyed(format!("key-{key}"), self.format.encode(&message)))
    }
}
