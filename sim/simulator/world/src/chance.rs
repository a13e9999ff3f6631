//! Records and replays random fault decisions, such as which message is lost or which writes a disk
//! keeps. Each decision has an identifier that does not depend on the seed.
//!
//! A replay takes the decisions from the recording. It still draws and discards random numbers for
//! them. With the same seed, the ordinary latencies, which are not recorded, then match as well.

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
    /// The probability of each network fault in this run.
    Network,
    /// Which servers are excluded when the core of the cluster is healed.
    Core,
    /// The skew and drift of a clock.
    Clock(ProcessId),
    /// The content of a producer's record.
    Send(ProcessId),
    /// Which unflushed writes survive a crash or a power loss, and which bits rot.
    Disk(ProcessId),
    /// The faults of a message from the first process to the second.
    Message(ProcessId, ProcessId, Api, MessageKind),
    /// When the second process sees that the first has closed their connection.
    Close(ProcessId, ProcessId),
}

impl Subject {
    /// Returns whether this is a message decision. A replay treats a missing message decision as
    /// "no fault", but draws any other missing decision again.
    #[must_use]
    pub fn is_of_messages(self) -> bool {
        matches!(self, Subject::Message(..) | Subject::Close(..))
    }
}

/// Identifies a decision: its subject, and its one-based number within that subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DecisionId {
    pub subject: Subject,
    pub number: u64,
}

/// The outcome of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chance {
    MessageFaults(MessageFaults),
    /// The numbers drawn, in order.
    Numbers(Vec<u64>),
}

/// Decisions by identifier. Messages and closes without a fault are omitted.
pub type Chances = BTreeMap<DecisionId, Chance>;

/// The decisions of a world, if they are recorded or replayed.
#[derive(Clone, Debug, Default)]
pub(super) struct ChanceLog(Option<Box<ChanceEntries>>);

#[derive(Clone, Debug, Default)]
struct ChanceEntries {
    counts: BTreeMap<Subject, u64>,
    made: Chances,
    /// The decisions to replay. `taken` counts those that were used.
    recorded: Option<Arc<Chances>>,
    taken: u64,
}

impl ChanceEntries {
    /// Advances to the next decision about `subject`, and returns its recorded outcome, if any.
    fn next(&mut self, subject: Subject) -> (DecisionId, Option<Chance>) {
        let number = self.counts.entry(subject).or_default();
        *number += 1;
        let id = DecisionId { subject, number: *number };
        let chance = self.recorded.as_ref().and_then(|recorded| recorded.get(&id)).cloned();
        self.taken += u64::from(chance.is_some());
        (id, chance)
    }
}

impl ChanceLog {
    pub(super) fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the faults of a message: `drawn`, or the recorded ones in a replay.
    pub(super) fn message_faults(
        &mut self,
        from: ProcessId,
        to: ProcessId,
        payload: Payload<'_>,
        drawn: MessageFaults,
    ) -> MessageFaults {
        let Some(entries) = &mut self.0 else { return drawn };
        let subject = Subject::Message(from, to, payload.api(), payload.kind());
        let (id, chance) = entries.next(subject);
        if entries.recorded.is_some() {
            return match chance {
                Some(Chance::MessageFaults(message_faults)) => message_faults,
                Some(Chance::Numbers(_)) | None => MessageFaults::default(),
            };
        }
        let message_faults = drawn.normalized();
        if !message_faults.is_none() {
            entries.made.insert(id, Chance::MessageFaults(message_faults.clone()));
        }
        message_faults
    }

    /// Returns the extra delay of messages that are in flight when their connection is closed.
    pub(super) fn close_delay(
        &mut self,
        from: ProcessId,
        to: ProcessId,
        drawn: Option<Duration>,
    ) -> Option<Duration> {
        let Some(entries) = &mut self.0 else { return drawn };
        let (id, chance) = entries.next(Subject::Close(from, to));
        if entries.recorded.is_some() {
            return match chance {
                Some(Chance::Numbers(numbers)) => {
                    numbers.first().copied().map(Duration::from_nanos)
                }
                Some(Chance::MessageFaults(_)) | None => None,
            };
        }
        if let Some(time) = drawn {
            entries.made.insert(id, Chance::Numbers(vec![nanos(time)]));
        }
        drawn
    }

    /// Returns the random source for one decision.
    pub(super) fn decision_rng<'a>(
        &'a mut self,
        subject: Subject,
        rng: &'a mut Rng,
    ) -> DecisionRng<'a> {
        let entry = self.0.as_deref_mut().map(|entries| {
            let (id, chance) = entries.next(subject);
            let recorded = match chance {
                Some(Chance::Numbers(numbers)) => numbers,
                Some(Chance::MessageFaults(_)) | None => Vec::new(),
            };
            ChanceEntry { id, recorded, entries }
        });
        DecisionRng { rng, position: 0, entry }
    }
}

/// The random source of one decision. It draws numbers, or reads them from a recording. If changed
/// code needs more numbers than were recorded, the rest are drawn.
pub struct DecisionRng<'a> {
    rng: &'a mut Rng,
    position: usize,
    entry: Option<ChanceEntry<'a>>,
}

struct ChanceEntry<'a> {
    id: DecisionId,
    recorded: Vec<u64>,
    entries: &'a mut ChanceEntries,
}

impl DecisionRng<'_> {
    fn record_or_replay(&mut self, drawn: u64, highest: u64) -> u64 {
        let Some(ChanceEntry { id, recorded, entries }) = &mut self.entry else {
            return drawn;
        };
        let then = recorded.get(self.position).map(|number| (*number).min(highest));
        self.position += 1;
        if entries.recorded.is_none()
            && let Chance::Numbers(numbers) =
                entries.made.entry(*id).or_insert_with(|| Chance::Numbers(Vec::new()))
        {
            numbers.push(drawn);
        }
        then.unwrap_or(drawn)
    }
}

impl Draw for DecisionRng<'_> {
    fn next(&mut self) -> u64 {
        let drawn = self.rng.next_u64();
        self.record_or_replay(drawn, u64::MAX)
    }

    fn under(&mut self, bound: u64) -> u64 {
        let drawn = self.rng.below(bound);
        self.record_or_replay(drawn, bound - 1)
    }
}

impl<N: Node> World<N> {
    /// Starts recording random decisions.
    pub fn record_chances(&mut self) {
        self.chance_log = ChanceLog(Some(Box::default()));
    }

    /// Takes all further random decisions from a recording.
    pub fn replay_chances(&mut self, recorded: Arc<Chances>) {
        let entries = ChanceEntries { recorded: Some(recorded), ..ChanceEntries::default() };
        self.chance_log = ChanceLog(Some(Box::new(entries)));
    }

    /// Continues a replay with other recorded decisions. Returns false, and changes nothing, if the
    /// replay has already reached one that differs.
    pub fn switch_chances(&mut self, other: &Arc<Chances>) -> bool {
        let Some(recorded) = self.chance_log.0.as_ref().and_then(|it| it.recorded.as_ref()) else {
            return false;
        };
        let is_met = |(id, _): &(&DecisionId, &Chance)| self.has_met(**id);
        let is_same = recorded.iter().filter(is_met).eq(other.iter().filter(is_met));
        if is_same && let Some(entries) = &mut self.chance_log.0 {
            entries.recorded = Some(Arc::clone(other));
        }
        is_same
    }

    /// Returns the recorded decisions.
    #[must_use]
    pub fn chances(&self) -> Chances {
        self.chance_log.0.as_ref().map(|entries| entries.made.clone()).unwrap_or_default()
    }

    /// Returns how many recorded decisions a replay has used.
    #[must_use]
    pub fn chances_taken(&self) -> u64 {
        self.chance_log.0.as_ref().map_or(0, |entries| entries.taken)
    }

    /// Returns whether a recorded or replayed run has reached this decision.
    #[must_use]
    pub fn has_met(&self, id: DecisionId) -> bool {
        let count = self.chance_log.0.as_ref().and_then(|entries| entries.counts.get(&id.subject));
        count.is_some_and(|count| *count >= id.number)
    }

    /// Returns the random source for a decision of the caller, backed by the caller's stream.
    pub fn dice<'a>(&'a mut self, subject: Subject, rng: &'a mut Rng) -> DecisionRng<'a> {
        self.chance_log.decision_rng(subject, rng)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draws(log: &mut ChanceLog, seed: u64) -> [u64; 3] {
        let mut rng = Rng::from_number(seed);
        let mut decision = log.decision_rng(Subject::Disk(ProcessId(4)), &mut rng);
        [decision.under(1_000), decision.under(10), decision.next()]
    }

    #[test]
    fn a_replay_returns_recorded_numbers_within_bounds() {
        let mut recording = ChanceLog(Some(Box::default()));
        let first = draws(&mut recording, 1);
        assert_eq!(first, draws(&mut ChanceLog::default(), 1), "recording changes nothing");
        let made = Arc::new(recording.0.expect("recording is on").made);
        let entries =
            ChanceEntries { recorded: Some(Arc::clone(&made)), ..ChanceEntries::default() };
        let mut replay = ChanceLog(Some(Box::new(entries.clone())));
        assert_eq!(draws(&mut replay, 2), first);
        let mut narrow = ChanceLog(Some(Box::new(entries)));
        let mut rng = Rng::from_number(2);
        let mut decision = narrow.decision_rng(Subject::Disk(ProcessId(4)), &mut rng);
        assert_eq!(decision.under(1), 0);
    }

    #[test]
    fn unrecorded_decisions_are_drawn() {
        let entries = ChanceEntries { recorded: Some(Arc::default()), ..ChanceEntries::default() };
        let mut replay = ChanceLog(Some(Box::new(entries)));
        assert_eq!(draws(&mut replay, 3), draws(&mut ChanceLog::default(), 3));
        assert_eq!(replay.0.expect("recording is on").taken, 0);
    }
}
