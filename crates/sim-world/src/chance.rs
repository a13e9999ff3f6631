//! What is decided by chance in a run, beyond the usual delays: which message is lost, what a disk
//! keeps. Each decision has a name that does not depend on the seed.
//!
//! A recorded run keeps these decisions, and a replay takes them from the recording. It still draws
//! random numbers for them and ignores these, so that with the same seed the usual delays, which
//! are not recorded, are the same as well.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::message::Api;
use seedlog::rng::Rng;
use seedlog::time::{Duration, nanos};

use super::hold::{MessageKind, Payload};
use super::message_faults::MessageFaults;
use super::{Node, ProcessId, World};
use crate::value::Draw;

/// What a decision is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// How often each fault of the network happens in this run.
    Network,
    /// Which servers are left out when the core is healed.
    Core,
    /// How wrong a clock is.
    Clock(ProcessId),
    /// What a producer puts into a record.
    Send(ProcessId),
    /// What a disk keeps of unflushed writes after a crash or a power loss, and which bits rot.
    Disk(ProcessId),
    /// What happens to a message from the first process to the second.
    Message(ProcessId, ProcessId, Api, MessageKind),
    /// When the second process learns that the first has closed their connection.
    Close(ProcessId, ProcessId),
}

impl Subject {
    /// Whether without such a decision nothing happens to a message. Without another one, something
    /// else would be drawn.
    #[must_use]
    pub fn is_of_messages(self) -> bool {
        matches!(self, Subject::Message(..) | Subject::Close(..))
    }
}

/// The name of one decision: its subject, and its number among the decisions about that, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Occasion {
    pub subject: Subject,
    pub number: u64,
}

/// What was decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chance {
    MessageFaults(MessageFaults),
    /// Numbers drawn one after the other.
    Numbers(Vec<u64>),
}

/// Decisions by name. Messages and closed connections to which nothing happened are left out.
pub type Chances = BTreeMap<Occasion, Chance>;

/// The decisions of a world, if they are recorded or replayed.
#[derive(Clone, Debug, Default)]
pub(super) struct ChanceLog(Option<Box<ChanceEntries>>);

#[derive(Clone, Debug, Default)]
struct ChanceEntries {
    counts: BTreeMap<Subject, u64>,
    noted: Chances,
    /// What to take instead of drawing, and how much of it has been taken.
    recorded: Option<Arc<Chances>>,
    taken: u64,
}

impl ChanceEntries {
    /// The next occasion about a subject, and what was recorded of it.
    fn next(&mut self, subject: Subject) -> (Occasion, Option<Chance>) {
        let number = self.counts.entry(subject).or_default();
        *number += 1;
        let occasion = Occasion { subject, number: *number };
        let chance = self.recorded.as_ref().and_then(|recorded| recorded.get(&occasion)).cloned();
        self.taken += u64::from(chance.is_some());
        (occasion, chance)
    }
}

impl ChanceLog {
    pub(super) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// The faults of a message: `drawn`, or at a replay what was recorded.
    pub(super) fn trouble(
        &mut self,
        (from, to): (ProcessId, ProcessId),
        payload: Payload<'_>,
        drawn: MessageFaults,
    ) -> MessageFaults {
        let Some(book) = &mut self.0 else { return drawn };
        let subject = Subject::Message(from, to, payload.api(), payload.kind());
        let (occasion, chance) = book.next(subject);
        if book.recorded.is_some() {
            return match chance {
                Some(Chance::MessageFaults(trouble)) => trouble,
                Some(Chance::Numbers(_)) | None => MessageFaults::default(),
            };
        }
        let trouble = drawn.essence();
        if !trouble.is_none() {
            book.noted.insert(occasion, Chance::MessageFaults(trouble.clone()));
        }
        trouble
    }

    /// How much longer messages take that are under way when their connection is closed.
    pub(super) fn lingers(
        &mut self,
        (from, to): (ProcessId, ProcessId),
        drawn: Option<Duration>,
    ) -> Option<Duration> {
        let Some(book) = &mut self.0 else { return drawn };
        let (occasion, chance) = book.next(Subject::Close(from, to));
        if book.recorded.is_some() {
            return match chance {
                Some(Chance::Numbers(numbers)) => {
                    numbers.first().copied().map(Duration::from_nanos)
                }
                Some(Chance::MessageFaults(_)) | None => None,
            };
        }
        if let Some(time) = drawn {
            book.noted.insert(occasion, Chance::Numbers(vec![nanos(time)]));
        }
        drawn
    }

    /// Dice for one decision.
    pub(super) fn dice<'a>(&'a mut self, subject: Subject, rng: &'a mut Rng) -> Dice<'a> {
        let page = self.0.as_deref_mut().map(|book| {
            let (occasion, chance) = book.next(subject);
            let recorded = match chance {
                Some(Chance::Numbers(numbers)) => numbers,
                Some(Chance::MessageFaults(_)) | None => Vec::new(),
            };
            ChanceEntry { occasion, recorded, book }
        });
        Dice { rng, thrown: 0, page }
    }
}

/// Draws the numbers of one decision, or reads them from the recording. If the decision needs more
/// numbers than were recorded, as the code has changed since, the others are drawn.
pub struct Dice<'a> {
    rng: &'a mut Rng,
    thrown: usize,
    page: Option<ChanceEntry<'a>>,
}

struct ChanceEntry<'a> {
    occasion: Occasion,
    recorded: Vec<u64>,
    book: &'a mut ChanceEntries,
}

impl Dice<'_> {
    fn settle(&mut self, drawn: u64, highest: u64) -> u64 {
        let Some(ChanceEntry { occasion, recorded, book }) = &mut self.page else { return drawn };
        let then = recorded.get(self.thrown).map(|number| (*number).min(highest));
        self.thrown += 1;
        if book.recorded.is_none()
            && let Chance::Numbers(numbers) =
                book.noted.entry(*occasion).or_insert_with(|| Chance::Numbers(Vec::new()))
        {
            numbers.push(drawn);
        }
        then.unwrap_or(drawn)
    }
}

impl Draw for Dice<'_> {
    fn next(&mut self) -> u64 {
        let drawn = self.rng.next_u64();
        self.settle(drawn, u64::MAX)
    }

    fn under(&mut self, bound: u64) -> u64 {
        let drawn = self.rng.below(bound);
        self.settle(drawn, bound - 1)
    }
}

impl<N: Node> World<N> {
    /// Starts to record random decisions.
    pub fn record_chances(&mut self) {
        self.chance_log = ChanceLog(Some(Box::default()));
    }

    /// From now on takes random decisions from a recording.
    pub fn replay_chances(&mut self, recorded: Arc<Chances>) {
        let book = ChanceEntries { recorded: Some(recorded), ..ChanceEntries::default() };
        self.chance_log = ChanceLog(Some(Box::new(book)));
    }

    /// The recorded decisions.
    #[must_use]
    pub fn chances(&self) -> Chances {
        self.chance_log.0.as_ref().map(|book| book.noted.clone()).unwrap_or_default()
    }

    /// How many of the recorded decisions have been taken over.
    #[must_use]
    pub fn chances_taken(&self) -> u64 {
        self.chance_log.0.as_ref().map_or(0, |book| book.taken)
    }

    /// Whether a recorded or replayed run has come to that decision.
    #[must_use]
    pub fn has_met(&self, occasion: Occasion) -> bool {
        let count = self.chance_log.0.as_ref().and_then(|book| book.counts.get(&occasion.subject));
        count.is_some_and(|count| *count >= occasion.number)
    }

    /// Dice for a decision of the run itself, from a stream of its own.
    pub fn dice<'a>(&'a mut self, subject: Subject, rng: &'a mut Rng) -> Dice<'a> {
        self.chance_log.dice(subject, rng)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn throws(log: &mut ChanceLog, seed: u64) -> [u64; 3] {
        let mut rng = Rng::from_number(seed);
        let mut dice = log.dice(Subject::Disk(ProcessId(4)), &mut rng);
        [dice.under(1_000), dice.under(10), dice.next()]
    }

    #[test]
    fn recorded_numbers_come_again_under_another_seed_and_within_bounds() {
        let mut recording = ChanceLog(Some(Box::default()));
        let first = throws(&mut recording, 1);
        assert_eq!(first, throws(&mut ChanceLog::default(), 1), "recording changes nothing");
        let noted = Arc::new(recording.0.expect("it is on").noted);
        let book = ChanceEntries { recorded: Some(Arc::clone(&noted)), ..ChanceEntries::default() };
        let mut replay = ChanceLog(Some(Box::new(book.clone())));
        assert_eq!(throws(&mut replay, 2), first);
        let mut narrow = ChanceLog(Some(Box::new(book)));
        let mut rng = Rng::from_number(2);
        let mut dice = narrow.dice(Subject::Disk(ProcessId(4)), &mut rng);
        assert_eq!(dice.under(1), 0);
    }

    #[test]
    fn what_was_not_recorded_is_drawn() {
        let book = ChanceEntries { recorded: Some(Arc::default()), ..ChanceEntries::default() };
        let mut replay = ChanceLog(Some(Box::new(book)));
        assert_eq!(throws(&mut replay, 3), throws(&mut ChanceLog::default(), 3));
        assert_eq!(replay.0.expect("it is on").taken, 0);
    }
}
