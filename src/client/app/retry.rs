//! A pipeline with retry topics. A failed message moves to the next retry topic, with a longer
//! delay each time, and finally to a dead-letter topic. The store deduplicates by message id, so
//! its changes are applied once per message. The output topic receives every delivery, including
//! duplicates.
//!
//! By default the pipeline consumes the topics NAME, NAME-retry-1, NAME-retry-2 and NAME-retry-3.
//! Dead letters go to NAME-dlt.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::app::format::Format;
use crate::client::app::processor::{Context, Processor};
use crate::event::ApplicationNote;
use crate::ids::TopicName;
use crate::message::store::{Apply, Change, StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, SendRecord};
use crate::time::{Duration, Timestamp};

/// The header that holds the attempt number. A record without it is attempt 0, the first.
pub const ATTEMPT: &str = "attempt";
/// The header that holds the earliest time for this attempt, in milliseconds since the Unix epoch.
pub const NOT_BEFORE: &str = "not-before";

/// The number of retries for a failed message, and the backoff between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The number of attempts after the first. A retry pipeline has one topic for each.
    pub retries: u32,
    /// The backoff before the first retry. It doubles with each retry.
    pub first: Duration,
    /// The maximum backoff.
    pub longest: Duration,
}

impl Default for Schedule {
    fn default() -> Self {
        let first = Duration::from_millis(100);
        let longest = Duration::from_secs(5);
        Schedule { retries: 3, first, longest }
    }
}

impl Schedule {
    /// Returns the backoff after a failed attempt. Attempts are numbered from 0.
    #[must_use]
    pub fn backoff(&self, attempt: u32) -> Duration {
        self.first.saturating_mul(1 << attempt.min(31)).min(self.longest)
    }

    /// Decides what to do with a message whose first `fails` attempts fail.
    fn decide(&self, fails: u32, attempt: u32, not_before: Timestamp, now: Timestamp) -> Decision {
        if let Ok(early) = u64::try_from(not_before.0.saturating_sub(now.0))
            && early > 0
        {
            // The sender's clock may be ahead, so cap the wait at the maximum backoff.
            return Decision::TooEarly(Duration::from_millis(early).min(self.longest));
        }
        match attempt {
            attempt if attempt >= fails => Decision::Handle,
            attempt if attempt < self.retries => Decision::Again(attempt + 1),
            _ => Decision::GiveUp,
        }
    }
}

/// A message of the pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The message id, which is the same in every topic of the pipeline.
    pub id: String,
    pub body: String,
    /// The number of attempts that fail before one succeeds.
    #[serde(default)]
    pub fails: u32,
}

/// The pipeline's processor.
#[derive(Clone, Debug)]
pub struct Retry {
    /// The main input topic (NAME in the module documentation).
    pub name: TopicName,
    /// The topic for handled messages.
    pub output: TopicName,
    pub format: Format<Message>,
    pub schedule: Schedule,
}

/// What to do with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    TooEarly(Duration),
    Handle,
    /// Send it to the retry topic for this attempt number.
    Again(u32),
    GiveUp,
}

/// Parses a header value as a number.
fn header<T: core::str::FromStr>(record: &ConsumedRecord, name: &str) -> Option<T> {
    let (_, value) = record.headers.iter().find(|(key, _)| &**key == name)?;
    core::str::from_utf8(value.as_ref()?).ok()?.parse().ok()
}

/// Returns whether this is one of the pipeline's own headers.
fn is_internal(name: &str) -> bool {
    [ATTEMPT, NOT_BEFORE].contains(&name)
}

impl Retry {
    /// Returns the topics to consume: the main topic and the retry topics.
    #[must_use]
    pub fn inputs(&self) -> Vec<TopicName> {
        let retries = (1..=self.schedule.retries).map(|number| self.retry_topic(number));
        [self.name.clone()].into_iter().chain(retries).collect()
    }

    fn retry_topic(&self, number: u32) -> TopicName {
        format!("{}-retry-{number}", self.name).into()
    }

    #[must_use]
    pub fn dead_letters(&self) -> TopicName {
        format!("{}-dlt", self.name).into()
    }

    /// Copies the message for another topic. The copy keeps the sender's headers, drops the
    /// pipeline's own, and has the time of this attempt as its timestamp.
    fn pass_on(record: &ConsumedRecord, topic: TopicName, context: &Context<'_>) -> SendRecord {
        SendRecord {
            topic,
            partition: None,
            key: record.key.clone(),
            value: record.value.clone(),
            headers: record.headers.iter().filter(|(key, _)| !is_internal(key)).cloned().collect(),
            timestamp: Some(context.now().wall),
        }
    }

    fn give_up(&self, record: &ConsumedRecord, id: &str, context: &mut Context<'_>) {
        context.emit(Self::pass_on(record, self.dead_letters(), context));
        let group = Arc::clone(context.group());
        context.note(ApplicationNote::DeadLettered { group, id: id.into() });
        context.ack();
    }

    fn send_round(
        &self,
        record: &ConsumedRecord,
        id: &str,
        attempt: u32,
        context: &mut Context<'_>,
    ) {
        let not_before = context.now().wall.saturating_add(self.schedule.backoff(attempt - 1));
        let mut again = Self::pass_on(record, self.retry_topic(attempt), context);
        again.headers.extend([
            (ATTEMPT.into(), Some(Bytes::from(attempt.to_string()))),
            (NOT_BEFORE.into(), Some(Bytes::from(not_before.0.to_string()))),
        ]);
        context.emit(again);
        let group = Arc::clone(context.group());
        context.note(ApplicationNote::Retried { group, id: id.into(), attempt });
        context.ack();
    }
}

impl Processor for Retry {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let Some(message) = context.read(record, &self.format) else {
            // The record is malformed, so a retry cannot succeed.
            return self.give_up(record, "", context);
        };
        let attempt = header(record, ATTEMPT).unwrap_or(0);
        let not_before = Timestamp(header(record, NOT_BEFORE).unwrap_or(0));
        match self.schedule.decide(message.fails, attempt, not_before, context.now().wall) {
            Decision::TooEarly(wait) => context.nack(wait),
            Decision::Again(attempt) => self.send_round(record, &message.id, attempt, context),
            Decision::GiveUp => self.give_up(record, &message.id, context),
            Decision::Handle => {
                let id: Arc<str> = message.id.as_str().into();
                let handled = Change { key: "handled".into(), delta: 1, floor: None };
                context.call(StoreRequest::Apply(Apply {
                    request: Arc::clone(&id),
                    by: Arc::clone(context.client()),
                    once: Some(id),
                    changes: [handled].into(),
                    fence: context.fence(),
                }));
            }
        }
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        _request: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        let Some(message) = context.read(record, &self.format) else { return };
        match response {
            StoreResponse::Applied(_) => {
                context.emit(Self::pass_on(record, self.output.clone(), context))
            }
            StoreResponse::Duplicate => {
                let group = Arc::clone(context.group());
                let id = message.id.as_str().into();
                context.note(ApplicationNote::Duplicate { group, id });
                // The process that handled it may have crashed before it forwarded the message.
                context.emit(Self::pass_on(record, self.output.clone(), context));
            }
            // The store has not confirmed the request, so retry the record.
            StoreResponse::Fenced
            | StoreResponse::Tokens(_)
            | StoreResponse::Claimed(_)
            | StoreResponse::Refused
            | StoreResponse::Value(_)
            | StoreResponse::Done
            | StoreResponse::Failed(_) => context.nack(self.schedule.first),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::app::test_driver::TestDriver;
    use crate::ids::Offset;
    use Decision::{Again, GiveUp, Handle, TooEarly};

    #[test]
    fn sender_headers_are_kept_on_every_route() {
        let name = "mail".into();
        let output = "handled".into();
        let schedule = Schedule::default();
        let pipeline = Retry { name, output, format: Format::json(), schedule };
        let header = |name: &str, value: &str| -> (Arc<str>, Option<Bytes>) {
            (name.into(), Some(Bytes::from(String::from(value))))
        };
        let trace = [header("trace", "7"), ("empty".into(), None)];
        let passed = |attempt: &str, fails: u32| {
            let message = Message { id: "m".into(), body: "hello".into(), fails };
            let retry_headers = [header(NOT_BEFORE, "0"), header(ATTEMPT, attempt)];
            let mut driver = TestDriver::new(pipeline.clone());
            let done = driver.take(ConsumedRecord {
                topic: "mail".into(),
                partition: 0,
                offset: Offset::ZERO,
                timestamp: Timestamp(0),
                key: None,
                value: Some(pipeline.format.encode(&message)),
                headers: [retry_headers.to_vec(), trace.to_vec()].concat(),
            });
            let done = match done.call {
                Some(_) => driver.answer(&StoreResponse::Duplicate),
                None => done,
            };
            let sent = done.emitted.into_iter().next().expect("the message is forwarded");
            (String::from(&*sent.topic), sent.headers)
        };
        assert_eq!(passed("0", 0), ("handled".into(), trace.to_vec()));
        assert_eq!(passed("3", 9), ("mail-dlt".into(), trace.to_vec()));
        let again = [header(ATTEMPT, "2"), header(NOT_BEFORE, "200")];
        assert_eq!(passed("1", 9), ("mail-retry-2".into(), [trace, again].concat()));
    }

    #[test]
    fn message_is_dead_lettered_after_three_retries() {
        let table = [
            // fails, attempt, not before, now
            ((0, 0, 0, 1_000), Handle),
            ((1, 0, 0, 1_000), Again(1)),
            ((1, 1, 900, 1_000), Handle),
            ((1, 1, 1_000, 1_000), Handle),
            ((1, 1, 1_100, 1_000), TooEarly(Duration::from_millis(100))),
            ((1, 1, 900_000, 1_000), TooEarly(Duration::from_secs(5))),
            ((9, 2, 0, 1_000), Again(3)),
            ((9, 3, 0, 1_000), GiveUp),
            ((3, 3, 0, 1_000), Handle),
        ];
        for ((fails, attempt, not_before, now), expected) in table {
            let found =
                Schedule::default().decide(fails, attempt, Timestamp(not_before), Timestamp(now));
            assert_eq!(found, expected, "{fails} {attempt} {not_before} {now}");
        }
    }

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let millis = |schedule: Schedule| {
            [0, 1, 2, 3, 4, 5, 6, 7, 60].map(|attempt| schedule.backoff(attempt).as_millis())
        };
        let schedule = Schedule::default();
        let defaults = [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000, 5_000];
        assert_eq!((schedule.retries, millis(schedule)), (3, defaults));
        let first = Duration::from_secs(2);
        let longest = Duration::from_secs(3);
        let short = [2_000, 3_000, 3_000, 3_000, 3_000, 3_000, 3_000, 3_000, 3_000];
        assert_eq!(millis(Schedule { first, longest, ..schedule }), short);
        let first = Duration::from_millis(1);
        let longest = Duration::MAX;
        assert_eq!(Schedule { first, longest, ..schedule }.backoff(20).as_millis(), 1 << 20);
    }

    #[test]
    fn each_retry_has_a_separate_topic() {
        let inputs = |retries| {
            let schedule = Schedule { retries, ..Schedule::default() };
            Retry {
                name: "mail".into(),
                output: "handled".into(),
                format: Format::json(),
                schedule,
            }
            .inputs()
        };
        assert_eq!(inputs(0), ["mail".into()]);
        assert_eq!(inputs(2), ["mail".into(), "mail-retry-1".into(), "mail-retry-2".into()]);
    }
}
