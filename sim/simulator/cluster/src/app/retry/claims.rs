//! The invariant of a retry pipeline.

use std::collections::BTreeMap;

use seedlog::client::app::format::Format;
use seedlog::client::app::retry::{ATTEMPT, Message};
use seedlog::config::Delivery;
use seedlog::event::{ApplicationNote, AppliedNote, Event};
use seedlog::ids::TopicName;
use seedlog::record::Record;
use seedlog::time::{Duration, Instant, Timestamp, millis};
use seedlog_invariants::{Content, Invariant, Visible, naming};

/// The topics and the delivery mode of a retry pipeline.
#[derive(Clone, Debug)]
pub struct RetryTopics {
    pub input: TopicName,
    pub output: TopicName,
    pub dead_letters: TopicName,
    /// The topic and the minimum backoff of each retry.
    pub retries: Vec<(TopicName, Duration)>,
    pub format: Format<Message>,
    pub delivery: Delivery,
}

/// Checks that every message ends up in exactly one place: in the output if it was handled, or in
/// the dead-letter topic if all attempts fail. Until then, the message must pass unchanged through
/// the retry topics in order, and wait for the backoff in each. At-least-once delivery allows
/// duplicates, and at-most-once delivery allows loss.
#[derive(Clone)]
pub struct EachEndsOnce {
    topics: RetryTopics,
    messages: BTreeMap<String, MessageState>,
    judged: u64,
}

/// The observed history of one message.
#[derive(Clone, Debug)]
struct MessageState {
    /// The digest of its content.
    digest: u64,
    /// The number of attempts that fail. `None` if the message is malformed, so that no attempt can
    /// succeed.
    fails: Option<usize>,
    /// The number of copies of the message in the input topic.
    sent: u64,
    /// The earliest allowed time of each attempt.
    not_before: Vec<Timestamp>,
    /// The number of copies of the message in each retry topic.
    rounds: Vec<u64>,
    /// The number of copies of the message in the output topic or the dead-letter topic.
    ends: u64,
    is_handled: bool,
}

/// The topic in which a message appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Input,
    /// The retry topic with this one-based number.
    Retry(usize),
    Output,
    DeadLetters,
}

impl EachEndsOnce {
    #[must_use]
    pub fn new(topics: RetryTopics) -> Self {
        EachEndsOnce { topics, messages: BTreeMap::new(), judged: 0 }
    }

    fn role_of(&self, topic: &TopicName) -> Option<Role> {
        let RetryTopics { input, output, dead_letters, retries, .. } = &self.topics;
        match topic {
            topic if topic == input => Some(Role::Input),
            topic if topic == output => Some(Role::Output),
            topic if topic == dead_letters => Some(Role::DeadLetters),
            topic => {
                let index = retries.iter().position(|(retry, _)| retry == topic)?;
                Some(Role::Retry(index + 1))
            }
        }
    }

    fn received(&mut self, id: String, fails: Option<usize>, digest: u64) {
        let new = MessageState {
            digest,
            fails,
            sent: 0,
            not_before: vec![Timestamp(i64::MIN)],
            rounds: vec![0; self.topics.retries.len()],
            ends: 0,
            is_handled: false,
        };
        self.messages.entry(id).or_insert(new).sent += 1;
    }

    /// Checks a message that appears in a topic other than the input.
    fn seen(&mut self, id: &str, role: Role, digest: u64, record: &Record) -> Result<(), String> {
        let RetryTopics { retries, delivery, .. } = &self.topics;
        let Some(state) = self.messages.get_mut(id) else {
            return Err("it is not in the input".into());
        };
        if state.digest != digest {
            return Err("its content differs from the input".into());
        }
        let attempt = state.attempt_before(role, retries.len())?;
        let Some(not_before) = state.not_before.get(attempt) else {
            return Err(format!("it skipped the retry topic for attempt {attempt}"));
        };
        // The output is exempt: it is written after the store responds, and the clock may have been
        // set back in the meantime.
        if role != Role::Output && record.timestamp < *not_before {
            let early = not_before.0 - record.timestamp.0;
            return Err(format!("attempt {attempt} was made {early} ms too early"));
        }
        let times = if let Role::Retry(number) = role {
            if header(record) != Some(number) {
                let found = header(record).map_or("missing".into(), |found| found.to_string());
                return Err(format!(
                    "it waits for attempt {number}, but the attempt in its header is {found}"
                ));
            }
            let pause = millis(retries[number - 1].1);
            let next = Timestamp(record.timestamp.0 + pause);
            match state.not_before.get_mut(number) {
                Some(not_before) => *not_before = next.min(*not_before),
                None => state.not_before.push(next),
            }
            state.rounds[number - 1] += 1;
            state.rounds[number - 1]
        } else {
            state.ends += 1;
            state.ends
        };
        if *delivery != Delivery::AtLeastOnce && times > state.sent {
            return Err(format!(
                "it appears {} in the input, but {} here",
                naming::times(state.sent),
                naming::times(times)
            ));
        }
        Ok(())
    }

    /// Checks a store update that handles a message.
    fn handled(&mut self, applied: &AppliedNote) -> Result<(), String> {
        let retries = self.topics.retries.len();
        let Some(state) = self.messages.get_mut(&*applied.id) else { return Ok(()) };
        self.judged += 1;
        let invalid = |reason: &str| Err(format!("message {}: {reason}", applied.id));
        if std::mem::replace(&mut state.is_handled, true) {
            return invalid("it was handled twice");
        }
        match state.fails {
            Some(fails) if fails <= retries && fails < state.not_before.len() => Ok(()),
            Some(_) | None => invalid("it was handled, although no attempt has succeeded"),
        }
    }
}

impl MessageState {
    /// Returns the zero-based attempt after which the message reaches `role`, or an error if it
    /// must not reach it.
    fn attempt_before(&self, role: Role, retries: usize) -> Result<usize, String> {
        let all = self.fails.is_none_or(|fails| fails > retries);
        match (role, self.fails) {
            (Role::Input, _) => Ok(0),
            (Role::Retry(number), Some(fails)) if number <= fails => Ok(number - 1),
            (Role::Retry(number), _) => Err(format!(
                "it was retried, although attempt {} succeeds or the message is malformed",
                number - 1
            )),
            (Role::Output, Some(fails)) if !all && self.is_handled => Ok(fails),
            (Role::Output, Some(_)) if !all => {
                Err("it was written to the output before it was handled".into())
            }
            (Role::Output, _) => {
                Err("it was written to the output, although all attempts fail".into())
            }
            (Role::DeadLetters, Some(_)) if all => Ok(retries),
            (Role::DeadLetters, None) => Ok(0),
            (Role::DeadLetters, Some(fails)) => {
                Err(format!("it was dead-lettered, although attempt {fails} succeeds"))
            }
        }
    }
}

/// A malformed message has no id, so it is identified by this prefix followed by its digest.
const UNREADABLE: &str = "without a name ";

/// Returns the name of a message for use in a violation. Omits the digest of a malformed message.
fn display_name(id: &str) -> String {
    if id.starts_with(UNREADABLE) { "a malformed message".into() } else { format!("message {id}") }
}

/// Returns the attempt number in the header of a record.
fn header(record: &Record) -> Option<usize> {
    let (_, value) = record.headers.iter().find(|(key, _)| **key == *ATTEMPT.as_bytes())?;
    std::str::from_utf8(value.as_ref()?).ok()?.parse().ok()
}

impl Invariant for EachEndsOnce {
    common_methods!(EachEndsOnce, UserInvariant);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        let Visible { topic, partition, record, .. } = visible;
        let Some(role) = self.role_of(topic) else { return Ok(()) };
        let digest = Content::of(visible).digest();
        // A malformed message has no id.
        let (id, fails) = match self.topics.format.decode(record.value.as_ref()) {
            Ok(message) => (message.id, usize::try_from(message.fails).ok()),
            Err(_) => (format!("{UNREADABLE}{digest:016x}"), None),
        };
        if role == Role::Input {
            self.received(id, fails, digest);
            return Ok(());
        }
        self.judged += 1;
        let result = self.seen(&id, role, digest, record);
        let offset = record.offset;
        result.map_err(|reason| {
            format!("{} at {topic}-{partition} offset {offset}: {reason}", display_name(&id))
        })
    }

    fn noted(&mut self, event: &Event, _: Instant) -> Result<(), String> {
        let Event::Application(note) = event else { return Ok(()) };
        let ApplicationNote::Applied(applied) = &**note else { return Ok(()) };
        self.handled(applied)
    }

    fn ended(&mut self) -> Result<(), String> {
        if self.topics.delivery == Delivery::AtMostOnce {
            return Ok(());
        }
        self.judged += u64::try_from(self.messages.len()).expect("a length fits u64");
        let RetryTopics { output, dead_letters, .. } = &self.topics;
        match self.messages.iter().find(|(_, state)| state.ends == 0) {
            Some((id, MessageState { is_handled: true, .. })) => {
                Err(format!("{} was handled, and is not in {output}", display_name(id)))
            }
            Some((id, _)) => {
                Err(format!("{} is neither in {output} nor in {dead_letters}", display_name(id)))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use seedlog::ids::Offset;

    use super::*;

    /// One history entry: a topic (or `store`), the message's `fails`, and the time.
    type ObservedCopy = (&'static str, u32, i64);

    fn topics(delivery: Delivery) -> RetryTopics {
        let wait =
            |number: u32, wait| (format!("in-retry-{number}").into(), Duration::from_millis(wait));
        RetryTopics {
            input: "in".into(),
            output: "out".into(),
            dead_letters: "in-dlt".into(),
            retries: [wait(1, 100), wait(2, 200), wait(3, 400)].into(),
            format: Format::json(),
            delivery,
        }
    }

    fn judge(delivery: Delivery, history: &[ObservedCopy], body: &str) -> Result<(), String> {
        let mut claim = EachEndsOnce::new(topics(delivery));
        for (offset, (target, fails, time)) in (0..).zip(history) {
            if *target == "store" {
                let note = AppliedNote {
                    id: "m".into(),
                    by: "x1".into(),
                    overwrites: false,
                    changes: [].into(),
                };
                let note = Event::Application(Arc::new(ApplicationNote::Applied(note)));
                claim.noted(&note, Instant::ZERO)?;
                continue;
            }
            let body = if *target == "in" { "hello" } else { body };
            let message = Message { id: "m".into(), body: body.into(), fails: *fails };
            let retry = target.strip_prefix("in-retry-");
            let attempt = |number: &str| (ATTEMPT.into(), Some(Bytes::from(number.to_owned())));
            let record = Record {
                offset: Offset(offset),
                timestamp: Timestamp(*time),
                key: Some(Bytes::from_static(b"k")),
                value: Some(Format::json().encode(&message)),
                headers: retry.into_iter().map(attempt).collect(),
            };
            let topic = TopicName::from(*target);
            let at = Instant::ZERO;
            claim.visible(&Visible { topic: &topic, partition: 0, record: &record, at })?;
        }
        let received = history.iter().filter(|(target, _, _)| *target == "in").count();
        let all = history.len() - received;
        assert_eq!(
            claim.judged,
            u64::try_from(all).unwrap(),
            "input records are not counted as checks"
        );
        claim.ended()
    }

    const HANDLED: &[ObservedCopy] = &[
        ("in", 2, 1_000),
        ("in-retry-1", 2, 1_010),
        ("in-retry-2", 2, 1_110),
        ("store", 2, 1_310),
        ("out", 2, 1_310),
    ];
    const DEAD: &[ObservedCopy] = &[
        ("in", 4, 1_000),
        ("in-retry-1", 4, 1_000),
        ("in-retry-2", 4, 1_100),
        ("in-retry-3", 4, 1_300),
        ("in-dlt", 4, 1_700),
    ];

    #[test]
    fn correct_histories_pass() {
        for delivery in [Delivery::AtMostOnce, Delivery::AtLeastOnce, Delivery::ExactlyOnce] {
            assert_eq!(judge(delivery, HANDLED, "hello"), Ok(()));
            assert_eq!(judge(delivery, DEAD, "hello"), Ok(()));
        }
        let twice: Vec<ObservedCopy> = HANDLED.iter().chain(&HANDLED[4..]).copied().collect();
        assert_eq!(judge(Delivery::AtLeastOnce, &twice, "hello"), Ok(()));
        assert_eq!(judge(Delivery::AtMostOnce, &HANDLED[..2], "hello"), Ok(()), "it may be lost");
    }

    /// Returns a history with the entry at `at` removed or replaced.
    fn changed(history: &[ObservedCopy], at: usize, by: Option<ObservedCopy>) -> Vec<ObservedCopy> {
        let mut history = history.to_vec();
        history.splice(at..=at, by);
        history
    }

    #[test]
    fn every_violation_is_reported() {
        let table: &[(Vec<ObservedCopy>, &str)] = &[
            // The backoff is too short.
            (changed(HANDLED, 2, Some(("in-retry-2", 2, 1_109))), "made 1 ms too early"),
            (changed(DEAD, 4, Some(("in-dlt", 4, 1_699))), "made 1 ms too early"),
            // Dead-lettered too soon, or although it was handled.
            ([&HANDLED[..2], &[("in-dlt", 2, 9_000)]].concat(), "although attempt 2 succeeds"),
            ([HANDLED, &[("in-dlt", 2, 9_000)]].concat(), "although attempt 2 succeeds"),
            ([&DEAD[..1], &DEAD[4..]].concat(), "it skipped the retry topic for attempt 3"),
            // Out of order.
            (changed(HANDLED, 1, None), "it skipped the retry topic for attempt 1"),
            (changed(DEAD, 2, None), "it skipped the retry topic for attempt 2"),
            ([&HANDLED[..3], &[("in-retry-3", 2, 9_000)]].concat(), "attempt 2 succeeds"),
            // Not handled, handled twice, or handled although every attempt fails.
            (changed(HANDLED, 3, None), "to the output before it was handled"),
            ([HANDLED, &[("store", 2, 0)]].concat(), "it was handled twice"),
            ([&DEAD[..4], &[("store", 4, 0)]].concat(), "although no attempt has succeeded"),
            ([&HANDLED[..1], &[("store", 2, 0)]].concat(), "although no attempt has succeeded"),
            ([&DEAD[..4], &[("out", 4, 9_000)]].concat(), "although all attempts fail"),
            // Lost.
            (HANDLED[..4].to_vec(), "message m was handled, and is not in out"),
            (HANDLED[..2].to_vec(), "message m is neither in out nor in in-dlt"),
            (DEAD[..4].to_vec(), "message m is neither in out nor in in-dlt"),
            (HANDLED[1..].to_vec(), "it is not in the input"),
        ];
        for (history, expected) in table {
            let found = judge(Delivery::AtLeastOnce, history, "hello").expect_err(expected);
            assert!(found.contains(expected), "{found}: {expected}");
        }
        let other = judge(Delivery::AtLeastOnce, HANDLED, "good bye")
            .expect_err("a changed body should be reported");
        assert!(other.contains("its content differs"), "{other}");
        for delivery in [Delivery::AtMostOnce, Delivery::ExactlyOnce] {
            for history in [HANDLED, DEAD] {
                let twice = [history, &history[history.len() - 1..]].concat();
                let found =
                    judge(delivery, &twice, "hello").expect_err("a duplicate should be reported");
                assert!(found.contains("it appears once in the input, but twice here"), "{found}");
            }
        }
    }
}
