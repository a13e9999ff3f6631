//! The events of a trial in order, from which its digest is computed.
//!
//! They have times, inputs, offsets and the hashes of values, but nothing from the log.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use seedlog::collections::CompactSort as _;
use seedlog::time::Instant;

use crate::digest::Digest;
use crate::history::History;

/// The distance between two checkpoints is this fraction of the events before them, plus one.
const CHECKPOINT_DIVISOR: usize = 24;
/// The number of hexadecimal digits of a checkpoint.
const CHECKPOINT_LENGTH: usize = 3;

#[derive(Clone)]
struct Event {
    at: Instant,
    /// It has no value of the application, so it can be printed.
    text: String,
    details: u64,
}

pub struct Transcript {
    events: Vec<Event>,
    /// The digest up to each event.
    digests: Vec<Digest>,
}

/// Where a trial first differs from another. Events count from 1.
pub struct Difference {
    first: usize,
    last: usize,
    /// The first of those events, if the trial has it.
    event: Option<Event>,
}

fn micros(time: Instant) -> u64 {
    time.since(Instant::ZERO).as_micros().try_into().unwrap_or(u64::MAX)
}

fn hash(text: &str) -> u64 {
    let mut digest = Digest::default();
    digest.add_text(text);
    digest.0
}

/// Joins what has happened to several inputs at the same moment.
fn input_events(history: &History) -> Vec<Event> {
    let mut sent: BTreeMap<Instant, Digest> = BTreeMap::new();
    let mut fetched = sent.clone();
    let mut readable = sent.clone();
    let mut stored = sent.clone();
    for (input, trace) in (0..).zip(history.inputs()) {
        sent.entry(trace.written).or_default().add(input);
        trace.fetches.iter().for_each(|fetch| fetched.entry(fetch.at).or_default().add(input));
        for record in &trace.records {
            let details = readable.entry(record.at).or_default();
            details.add(input);
            details.add(record.offset.cast_unsigned());
            details.add(record.content);
        }
        for at in trace.rows.keys().flat_map(|table| trace.arrivals(table)) {
            stored.entry(at).or_default().add(input);
        }
    }
    let events = |moments: BTreeMap<Instant, Digest>, text: &'static str| {
        moments.into_iter().map(move |(at, digest)| Event {
            at,
            text: text.into(),
            details: digest.0,
        })
    };
    events(sent, "the test sends inputs")
        .chain(events(fetched, "the application fetches inputs"))
        .chain(events(readable, "records become readable"))
        .chain(events(stored, "the test finds new rows"))
        .collect()
}

/// Returns the numbers of the events after which there is a checkpoint.
fn checkpoint_positions() -> impl Iterator<Item = usize> {
    std::iter::successors(Some(1_usize), |last| last.checked_add(1 + last / CHECKPOINT_DIVISOR))
}

impl Transcript {
    pub fn of(history: &History) -> Transcript {
        let mut events = input_events(history);
        events.extend(history.events.iter().map(|event| {
            let kind = event.fault().map_or(<&str>::from(&event.kind), |fault| fault.action.name());
            Event {
                at: event.at,
                text: format!("{} has the event {kind}", event.instance),
                details: 0,
            }
        }));
        events.extend(history.batches.iter().map(|batch| Event {
            at: batch.at,
            text: format!("{} sends a batch to {}", batch.by, batch.to),
            details: batch.content,
        }));
        events.extend(history.commits.iter().map(|commit| Event {
            at: commit.at,
            text: format!("{} commits offset {} of {}", commit.by, commit.offset, commit.of),
            details: 0,
        }));
        events.extend(history.calls().iter().map(|call| Event {
            at: call.at,
            text: format!("{} sends {}", call.by, call.operation),
            details: hash(&format!(
                "{:?}{:?}{:?}{:?}",
                call.inputs, call.returned, call.rows, call.keys
            )),
        }));
        events.compact_sort_by_key(|event| event.at);
        Transcript::new(events)
    }

    fn new(events: Vec<Event>) -> Transcript {
        let mut digest = Digest::default();
        let digests = Vec::from_iter(events.iter().map(|event| {
            digest.add(micros(event.at));
            digest.add_text(&event.text);
            digest.add(event.details);
            digest
        }));
        Transcript { events, digests }
    }

    pub fn digest(&self) -> Digest {
        self.digests.last().copied().unwrap_or_default()
    }

    /// Returns the first digits of the digest at growing distances.
    pub fn checkpoints(&self) -> String {
        let digests = checkpoint_positions().map_while(|position| self.digests.get(position - 1));
        digests.map(|digest| digest.to_string()[..CHECKPOINT_LENGTH].to_owned()).collect()
    }

    /// Compares it with the checkpoints of a trial that has another digest.
    pub fn difference(&self, checkpoints: &str) -> Difference {
        let own = self.checkpoints();
        let equal_digits = own.bytes().zip(checkpoints.bytes()).take_while(|(a, b)| a == b).count();
        let equal = equal_digits / CHECKPOINT_LENGTH;
        let before = checkpoint_positions().take(equal).last().unwrap_or(0);
        let last = checkpoint_positions().nth(equal).unwrap_or(usize::MAX);
        Difference { first: before + 1, last, event: self.events.get(before).cloned() }
    }
}

impl Display for Difference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Difference { first, last, event } = self;
        let Some(Event { at, text, .. }) = event else {
            return write!(f, "it ends earlier, after event {}", first - 1);
        };
        let millis = micros(*at) / 1_000;
        let time = format!("{}.{:03} s", millis / 1_000, millis % 1_000);
        if first == last {
            return write!(f, "the first difference is event {first}, at {time}: {text}");
        }
        write!(
            f,
            "the first difference is among events {first} to {last}, which begin at {time}: {text}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transcript(count: usize, changed: usize) -> Transcript {
        let event = |number| Event {
            at: Instant::ZERO,
            text: String::new(),
            details: (number == changed).into(),
        };
        Transcript::new((1..=count).map(event).collect())
    }

    #[test]
    fn short_checkpoints_locate_the_first_difference() {
        let recorded = transcript(5_000, 0);
        let checkpoints = &recorded.checkpoints();
        assert!(checkpoints.len() < 500);
        for changed in [1, 17, 300, 5_000] {
            let other = transcript(5_000, changed);
            let Difference { first, last, .. } = other.difference(checkpoints);
            assert_ne!(other.digest(), recorded.digest());
            assert!((first..=last).contains(&changed) && last - first <= changed / 20);
        }
        assert_eq!(
            transcript(9, 0).difference(checkpoints).to_string(),
            "it ends earlier, after event 9"
        );
    }
}
