//! What must stay true of a retry pipeline.

use std::collections::BTreeMap;

use seedlog::client::app::format::Format;
use seedlog::client::app::retry::{ATTEMPT, Message};
use seedlog::config::Delivery;
use seedlog::event::{ApplicationNote, AppliedNote, Event};
use seedlog::ids::TopicName;
use seedlog::record::Record;
use seedlog::time::{Duration, Instant, Timestamp, millis};
use seedlog_sim_check::{Content, Invariant, Visible, words};

/// The topics of a retry pipeline, and how it delivers.
#[derive(Clone, Debug)]
pub struct RetryTopics {
    pub input: TopicName,
    pub output: TopicName,
    pub dead_letters: TopicName,
    /// The topic of each retry, with how long it must wait at least.
    pub retries: Vec<(TopicName, Duration)>,
    pub format: Format<Message>,
    pub delivery: Delivery,
}

/// Every message ends once: in the output if it was handled, or among the dead letters if all its
/// attempts fail. Until then it goes through the retry topics in their order, waits long enough in
/// each, and does not change.
#[derive(Clone)]
pub struct EachEndsOnce {
    asked: RetryTopics,
    messages: BTreeMap<String, MessageState>,
    judged: u64,
}

/// A message on its way.
#[derive(Clone, Debug)]
struct MessageState {
    /// The digest of its content.
    digest: u64,
    /// How many attempts at it fail; none: all, since it is malformed.
    fails: Option<usize>,
    /// How often it came in.
    sent: u64,
    /// The earliest time at which each attempt may be made.
    due: Vec<Timestamp>,
    /// How often it was in each retry topic.
    rounds: Vec<u64>,
    /// How often it has come to its end.
    ends: u64,
    is_handled: bool,
}

/// Where a message is seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessagePlace {
    Input,
    /// Waits for that retry, from 1.
    Retry(usize),
    Output,
    DeadLetters,
}

impl EachEndsOnce {
    #[must_use]
    pub fn new(asked: RetryTopics) -> Self {
        EachEndsOnce { asked, messages: BTreeMap::new(), judged: 0 }
    }

    fn place(&self, topic: &TopicName) -> Option<MessagePlace> {
        let RetryTopics { input, output, dead_letters, retries, .. } = &self.asked;
        match topic {
            topic if topic == input => Some(MessagePlace::Input),
            topic if topic == output => Some(MessagePlace::Output),
            topic if topic == dead_letters => Some(MessagePlace::DeadLetters),
            topic => {
                let index = retries.iter().position(|(retry, _)| retry == topic)?;
                Some(MessagePlace::Retry(index + 1))
            }
        }
    }

    fn came_in(&mut self, id: String, fails: Option<usize>, digest: u64) {
        let new = MessageState {
            digest,
            fails,
            sent: 0,
            due: vec![Timestamp(i64::MIN)],
            rounds: vec![0; self.asked.retries.len()],
            ends: 0,
            is_handled: false,
        };
        self.messages.entry(id).or_insert(new).sent += 1;
    }

    /// A message is in another topic than the input.
    fn seen(
        &mut self,
        id: &str,
        place: MessagePlace,
        digest: u64,
        record: &Record,
    ) -> Result<(), String> {
        let RetryTopics { retries, delivery, .. } = &self.asked;
        let Some(way) = self.messages.get_mut(id) else {
            return Err("it never came in".into());
        };
        if way.digest != digest {
            return Err("it says something else than what came in".into());
        }
        let attempt = way.leads_to(place, retries.len())?;
        let Some(due) = way.due.get(attempt) else {
            return Err(format!("it never waited for attempt {attempt}"));
        };
        // A message is passed on once the store has answered, and the clock may have been set back
        // meanwhile.
        if place != MessagePlace::Output && record.timestamp < *due {
            let early = due.0 - record.timestamp.0;
            return Err(format!("attempt {attempt} at it came {early} ms too early"));
        }
        let times = if let MessagePlace::Retry(number) = place {
            if header(record) != Some(number) {
                let says = header(record).map_or("nothing".into(), |says| says.to_string());
                return Err(format!("it waits for attempt {number}, but its header says {says}"));
            }
            let pause = millis(retries[number - 1].1);
            let next = Timestamp(record.timestamp.0 + pause);
            match way.due.get_mut(number) {
                Some(due) => *due = next.min(*due),
                None => way.due.push(next),
            }
            way.rounds[number - 1] += 1;
            way.rounds[number - 1]
        } else {
            way.ends += 1;
            way.ends
        };
        if *delivery != Delivery::AtLeastOnce && times > way.sent {
            return Err(format!(
                "it came in {}, but is here {}",
                words::times(way.sent),
                words::times(times)
            ));
        }
        Ok(())
    }

    /// The store has handled a message.
    fn handled(&mut self, applied: &AppliedNote) -> Result<(), String> {
        let retries = self.asked.retries.len();
        let Some(way) = self.messages.get_mut(&*applied.id) else { return Ok(()) };
        self.judged += 1;
        let wrong = |what: &str| Err(format!("message {}: {what}", applied.id));
        if std::mem::replace(&mut way.is_handled, true) {
            return wrong("it was handled twice");
        }
        match way.fails {
            Some(fails) if fails <= retries && fails < way.due.len() => Ok(()),
            Some(_) | None => wrong("it was handled, although no attempt has succeeded"),
        }
    }
}

impl MessageState {
    /// After which attempt a message comes to that place, the first being 0; an error if it may
    /// not.
    fn leads_to(&self, place: MessagePlace, retries: usize) -> Result<usize, String> {
        let all = self.fails.is_none_or(|fails| fails > retries);
        match (place, self.fails) {
            (MessagePlace::Input, _) => Ok(0),
            (MessagePlace::Retry(number), Some(fails)) if number <= fails => Ok(number - 1),
            (MessagePlace::Retry(number), _) => Err(format!(
                "it is retried, although attempt {} succeeds or no retry can help",
                number - 1
            )),
            (MessagePlace::Output, Some(fails)) if !all && self.is_handled => Ok(fails),
            (MessagePlace::Output, Some(_)) if !all => {
                Err("it was passed on before it was handled".into())
            }
            (MessagePlace::Output, _) => Err("it is passed on, although all attempts fail".into()),
            (MessagePlace::DeadLetters, Some(_)) if all => Ok(retries),
            (MessagePlace::DeadLetters, None) => Ok(0),
            (MessagePlace::DeadLetters, Some(fails)) => {
                Err(format!("it was given up, although attempt {fails} succeeds"))
            }
        }
    }
}

/// How the id begins that stands in for that of a malformed message; its digest follows.
const UNREADABLE: &str = "without a name ";

/// A message in reports, where a digest would tell nothing.
fn called(id: &str) -> String {
    if id.starts_with(UNREADABLE) { "a malformed message".into() } else { format!("message {id}") }
}

/// The number of the attempt that a record waits for.
fn header(record: &Record) -> Option<usize> {
    let (_, value) = record.headers.iter().find(|(key, _)| **key == *ATTEMPT.as_bytes())?;
    std::str::from_utf8(value.as_ref()?).ok()?.parse().ok()
}

impl Invariant for EachEndsOnce {
    fn name(&self) -> &str {
        "EachEndsOnce"
    }

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        let Visible { topic, partition, record, .. } = visible;
        let Some(place) = self.place(topic) else { return Ok(()) };
        let digest = Content::of(visible).digest();
        // A malformed message has no id.
        let (id, fails) = match self.asked.format.decode(record.value.as_ref()) {
            Ok(message) => (message.id, usize::try_from(message.fails).ok()),
            Err(_) => (format!("{UNREADABLE}{digest:016x}"), None),
        };
        if place == MessagePlace::Input {
            self.came_in(id, fails, digest);
            return Ok(());
        }
        self.judged += 1;
        let result = self.seen(&id, place, digest, record);
        let offset = record.offset;
        result.map_err(|what| {
            format!("{} at {topic}-{partition} offset {offset}: {what}", called(&id))
        })
    }

    fn noted(&mut self, event: &Event, _: Instant) -> Result<(), String> {
        let Event::Application(note) = event else { return Ok(()) };
        let ApplicationNote::Applied(applied) = &**note else { return Ok(()) };
        self.handled(applied)
    }

    fn ended(&mut self) -> Result<(), String> {
        if self.asked.delivery == Delivery::AtMostOnce {
            return Ok(());
        }
        self.judged += u64::try_from(self.messages.len()).expect("a length fits u64");
        let RetryTopics { output, dead_letters, .. } = &self.asked;
        match self.messages.iter().find(|(_, way)| way.ends == 0) {
            Some((id, MessageState { is_handled: true, .. })) => {
                Err(format!("{} was handled, and is not in {output}", called(id)))
            }
            Some((id, _)) => {
                Err(format!("{} is neither in {output} nor in {dead_letters}", called(id)))
            }
            None => Ok(()),
        }
    }

    fn judged(&self) -> Option<u64> {
        Some(self.judged)
    }

    fn follows_replication(&self) -> bool {
        false
    }

    fn clone_box(&self) -> Box<dyn Invariant> {
        Box::new(self.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use seedlog::ids::Offset;

    use super::*;

    /// A history: where a message is seen (or `store`), its number of fails, the time.
    type Seen = (&'static str, u32, i64);

    fn asked(delivery: Delivery) -> RetryTopics {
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

    fn judge(delivery: Delivery, history: &[Seen], body: &str) -> Result<(), String> {
        let mut claim = EachEndsOnce::new(asked(delivery));
        for (offset, (place, fails, time)) in (0..).zip(history) {
            if *place == "store" {
                let (id, by) = ("m".into(), "x1".into());
                let note = AppliedNote { id, by, overwrites: false, changes: [].into() };
                let note = Event::Application(Arc::new(ApplicationNote::Applied(note)));
                claim.noted(&note, Instant::ZERO)?;
                continue;
            }
            let body = if *place == "in" { "hello" } else { body };
            let message = Message { id: "m".into(), body: body.into(), fails: *fails };
            let retry = place.strip_prefix("in-retry-");
            let attempt = |number: &str| {
                let number = number.trim_end_matches('!').to_string();
                (ATTEMPT.into(), Some(Bytes::from(number)))
            };
            let record = Record {
                offset: Offset(offset),
                timestamp: Timestamp(*time),
                key: Some(Bytes::from_static(b"k")),
                value: Some(Format::json().encode(&message)),
                headers: retry.into_iter().map(attempt).collect(),
            };
            let topic = TopicName::from(*place);
            let at = Instant::ZERO;
            claim.visible(&Visible { topic: &topic, partition: 0, record: &record, at })?;
        }
        let came_in = history.iter().filter(|(place, _, _)| *place == "in").count();
        let all = history.len() - came_in;
        assert_eq!(claim.judged, u64::try_from(all).unwrap(), "what comes in is no claim");
        claim.ended()
    }

    const HANDLED: &[Seen] = &[
        ("in", 2, 1_000),
        ("in-retry-1", 2, 1_010),
        ("in-retry-2", 2, 1_110),
        ("store", 2, 1_310),
        ("out", 2, 1_310),
    ];
    const DEAD: &[Seen] = &[
        ("in", 4, 1_000),
        ("in-retry-1", 4, 1_000),
        ("in-retry-2", 4, 1_100),
        ("in-retry-3", 4, 1_300),
        ("in-dlt", 4, 1_700),
    ];

    #[test]
    fn a_message_that_goes_its_way_is_fine() {
        for delivery in [Delivery::AtMostOnce, Delivery::AtLeastOnce, Delivery::ExactlyOnce] {
            assert_eq!(judge(delivery, HANDLED, "hello"), Ok(()));
            assert_eq!(judge(delivery, DEAD, "hello"), Ok(()));
        }
        let twice: Vec<Seen> = HANDLED.iter().chain(&HANDLED[4..]).copied().collect();
        assert_eq!(judge(Delivery::AtLeastOnce, &twice, "hello"), Ok(()));
        assert_eq!(judge(Delivery::AtMostOnce, &HANDLED[..2], "hello"), Ok(()), "it may be lost");
    }

    /// A history without what stands at that place, or with something else there.
    fn changed(history: &[Seen], at: usize, by: Option<Seen>) -> Vec<Seen> {
        let mut history = history.to_vec();
        history.splice(at..=at, by);
        history
    }

    #[test]
    fn every_way_to_break_it_is_told() {
        let table: &[(Vec<Seen>, &str)] = &[
            // No pause, or a short one.
            (changed(HANDLED, 2, Some(("in-retry-2", 2, 1_109))), "came 1 ms too early"),
            (changed(DEAD, 4, Some(("in-dlt", 4, 1_699))), "came 1 ms too early"),
            // Given up too soon, too late, or although it was handled.
            ([&HANDLED[..2], &[("in-dlt", 2, 9_000)]].concat(), "although attempt 2 succeeds"),
            ([HANDLED, &[("in-dlt", 2, 9_000)]].concat(), "although attempt 2 succeeds"),
            ([&DEAD[..1], &DEAD[4..]].concat(), "it never waited for attempt 3"),
            // Out of order.
            (changed(HANDLED, 1, None), "it never waited for attempt 1"),
            (changed(DEAD, 2, None), "it never waited for attempt 2"),
            ([&HANDLED[..3], &[("in-retry-3", 2, 9_000)]].concat(), "attempt 2 succeeds"),
            // Handled by nobody, twice, or although every attempt fails.
            (changed(HANDLED, 3, None), "passed on before it was handled"),
            ([HANDLED, &[("store", 2, 0)]].concat(), "it was handled twice"),
            ([&DEAD[..4], &[("store", 4, 0)]].concat(), "although no attempt has succeeded"),
            ([&HANDLED[..1], &[("store", 2, 0)]].concat(), "although no attempt has succeeded"),
            ([&DEAD[..4], &[("out", 4, 9_000)]].concat(), "although all attempts fail"),
            // Lost.
            (HANDLED[..4].to_vec(), "message m was handled, and is not in out"),
            (HANDLED[..2].to_vec(), "message m is neither in out nor in in-dlt"),
            (DEAD[..4].to_vec(), "message m is neither in out nor in in-dlt"),
            (HANDLED[1..].to_vec(), "it never came in"),
        ];
        for (history, expected) in table {
            let found = judge(Delivery::AtLeastOnce, history, "hello").expect_err(expected);
            assert!(found.contains(expected), "{found}: {expected}");
        }
        let other = judge(Delivery::AtLeastOnce, HANDLED, "good bye").expect_err("another body");
        assert!(other.contains("it says something else"), "{other}");
        for delivery in [Delivery::AtMostOnce, Delivery::ExactlyOnce] {
            for history in [HANDLED, DEAD] {
                let twice = [history, &history[history.len() - 1..]].concat();
                let found = judge(delivery, &twice, "hello").expect_err("it ends twice");
                assert!(found.contains("it came in once, but is here twice"), "{found}");
            }
        }
    }
}
