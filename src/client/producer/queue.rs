//! The batches of one partition in send order, with their sequence numbers. A session is one
//! producer id and epoch.
//!
//! Modeled on Kafka's `TransactionManager` and `RecordAccumulator`, with two deliberate
//! differences:
//! - After a gap, Kafka renumbers every unfinished batch. Here, a batch that a broker may have
//!   appended under its old number fails with an unknown outcome, so no record is appended twice.
//! - The first batch of a session is sent alone until it is acknowledged. A leader without state
//!   for a producer accepts any first sequence number (KIP-360). While the first batch is in flight
//!   to a former leader, the new leader could otherwise append the second batch first.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::client::metadata::{Cached, Leader};
use crate::client::producer::batch::{Batch, Limit, Number, Session, State};
use crate::config::SequenceRestart;
use crate::defect::Defects;
use crate::record::advance_sequence;
use crate::time::{Duration, Instant};

#[derive(Clone, Debug)]
pub(crate) struct Queue {
    /// The index of the topic in the accumulator.
    pub topic: usize,
    pub partition: i32,
    pub batches: VecDeque<Batch>,
    pub leader: Cached<Option<Leader>>,
    /// The session of the latest sequence numbers, or `None` before the first batch.
    session: Option<Session>,
    /// The next sequence number in that session.
    next: i32,
    /// The last acknowledged sequence number in that session.
    last_acked: Option<i32>,
    /// Whether the partition is missing records that precede the oldest queued batch. The sequence
    /// numbers must be reset once nothing is in flight.
    gap: bool,
    /// Whether a numbered batch failed. No new numbers are assigned until it is known whether that
    /// left a gap.
    unresolved: bool,
}

/// Which of a partition's batches may be sent next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// KIP-98: up to `in_flight` numbered batches at a time, and none while the producer has no
    /// session. Batches in flight to a former leader count too. (Kafka mutes the partition for
    /// this: `guaranteeMessageOrder`.)
    ///
    /// A retried batch is sent alone unless `at_once` is set.
    Idempotent { session: Option<Session>, in_flight: usize, at_once: bool },
    /// One batch in flight, so that nothing can overtake a retry (KAFKA-3197).
    OneInFlight,
    /// Several batches in flight, without sequence numbers. A failed batch moves to the front of
    /// the queue, so if two fail, the later one is retried first.
    Unordered,
}

/// The conditions under which a batch stops lingering.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Readiness {
    pub linger: Duration,
    pub limit: Limit,
    /// Batches with a smaller ticket are ready because of a flush.
    pub tickets_below: u64,
}

/// The next batch that may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub index: usize,
    /// The earliest time at which the batch may be sent.
    pub sendable: Instant,
    /// The time at which the batch stops lingering for more records.
    pub ready: Instant,
}

impl Queue {
    pub fn new(topic: usize, partition: i32) -> Self {
        Queue {
            topic,
            partition,
            batches: VecDeque::new(),
            leader: Cached::default(),
            session: None,
            next: 0,
            last_acked: None,
            gap: false,
            unresolved: false,
        }
    }

    /// Returns the batch that may be sent next, if any.
    #[inline(always)]
    pub fn candidate(&self, order: Order, readiness: Readiness) -> Option<Candidate> {
        if self.batches.is_empty() {
            return None;
        }
        let index = match order {
            Order::Idempotent { session, in_flight, at_once } => {
                self.next_numbered(session?, in_flight, at_once)?
            }
            Order::OneInFlight => 0,
            Order::Unordered => self.batches.iter().position(|batch| !batch.is_in_flight())?,
        };
        let batch = self.batches.get(index)?;
        let (sendable, ready) = match batch.state {
            State::InFlight => return None,
            State::Retry { not_before } => (not_before, not_before),
            State::Waiting { not_before } => {
                let is_filling = index + 1 == self.batches.len() && !batch.is_full(readiness.limit);
                let lingers = is_filling && batch.ticket >= readiness.tickets_below;
                let ready = if lingers { batch.created + readiness.linger } else { Instant::ZERO };
                (not_before, ready.max(not_before))
            }
        };
        Some(Candidate { index, sendable, ready })
    }

    fn next_numbered(&self, session: Session, in_flight: usize, at_once: bool) -> Option<usize> {
        if self.gap {
            return None;
        }
        let first = self.batches.front()?;
        // A retried batch is sent alone, before all later ones.
        if matches!(first.state, State::Retry { .. }) {
            return Some(0);
        }
        let numbered = self.batches.iter().take_while(|batch| batch.is_in_flight()).count();
        let next = self.batches.get(numbered)?;
        // A new session starts when no batch of the old one is in flight. Only one batch may be in
        // flight until the first is acknowledged. After that, every later leader has the session's
        // state.
        let is_known = self.session == Some(session) && self.last_acked.is_some();
        let free = if is_known { in_flight } else { 1 };
        let is_free = match next.state {
            State::Waiting { .. } => !self.unresolved && numbered < free,
            // The halves of a session's first batch are also sent one at a time.
            State::Retry { .. } => at_once && self.last_acked.is_some() && numbered < in_flight,
            State::InFlight => false,
        };
        is_free.then_some(numbered)
    }

    /// Returns the batch that expires first, with its index. That is the first in the queue, unless
    /// failed batches are moved to the front.
    #[inline(always)]
    pub fn oldest(&self, order: Order) -> Option<(usize, &Batch)> {
        let first = self.batches.front()?;
        match order {
            Order::Idempotent { .. } | Order::OneInFlight => Some((0, first)),
            Order::Unordered => {
                self.batches.iter().enumerate().min_by_key(|(_, batch)| batch.created)
            }
        }
    }

    /// Moves a failed batch to the front and returns its new index.
    pub fn move_to_front(&mut self, index: usize) -> usize {
        let batch = self.batches.remove(index).expect("the caller passes a valid index");
        self.batches.push_front(batch);
        0
    }

    /// Splits a batch that is too large for the broker.
    pub fn halve(&mut self, index: usize, max: i32, defects: Defects) {
        let batch = self.batches.remove(index).expect("the caller passes a valid index");
        for part in batch.halve(max, defects).into_iter().rev() {
            self.batches.insert(index, part);
        }
    }

    /// Assigns a sequence number to a batch that has none.
    pub fn number(&mut self, index: usize, session: Session, max: i32, defects: Defects) {
        if self.batches[index].number.is_some() {
            return;
        }
        if self.session != Some(session) {
            assert!(index == 0, "a session must start with nothing in flight");
            self.session = Some(session);
            self.next = 0;
            self.last_acked = None;
        }
        let base = self.next;
        let batch = &mut self.batches[index];
        batch.assign(Number { session, base });
        self.next = advance_sequence(base, batch.count(), max, defects);
    }

    pub fn position(&self, id: u64) -> Option<usize> {
        self.batches.iter().position(|batch| batch.id == id)
    }

    /// Removes an acknowledged batch.
    pub fn acknowledged(&mut self, index: usize, max: i32, defects: Defects) -> Batch {
        let batch = self.batches.remove(index).expect("the caller passes a valid index");
        if let Some(number) = batch.number
            && self.session == Some(number.session)
        {
            let last = advance_sequence(number.base, batch.count() - 1, max, defects);
            self.last_acked = Some(last);
        }
        batch
    }

    /// Removes a failed batch. [`Self::settle`] later determines whether it left a gap. No other
    /// batch is sent with its sequence numbers in this session (KIP-360), even if it was rejected.
    /// If a delayed copy of it were appended, the other batch would be dropped as a duplicate.
    pub fn given_up(&mut self, index: usize) -> Batch {
        let batch = self.batches.remove(index).expect("the caller passes a valid index");
        if let Some(number) = batch.number
            && self.session == Some(number.session)
        {
            let last = self.batches.get(index).is_none_or(|next| next.number.is_none());
            if last && !batch.in_doubt && batch.transactional {
                // No gap remains, and aborting the transaction ends the session.
                self.next = number.base;
            } else {
                self.unresolved = true;
                // The rest of a split batch must not become the first of its session. A leader
                // without state for the session accepts any sequence number, so it would not detect
                // the gap.
                self.gap |= !last && self.last_acked.is_none();
            }
        }
        batch
    }

    /// Handles OUT_OF_ORDER_SEQUENCE_NUMBER. For the first batch in the queue, it means that
    /// earlier records are permanently missing. For a later batch, it only means that an earlier
    /// one has not arrived yet.
    pub fn out_of_order(&mut self, index: usize) {
        self.gap |= index == 0;
    }

    /// Records that a broker has lost the session's state or has a newer session.
    pub fn session_lost(&mut self) {
        self.gap = true;
    }

    /// Returns whether a batch is in flight.
    pub fn is_busy(&self) -> bool {
        self.batches.iter().any(Batch::is_in_flight)
    }

    /// Returns whether the sequence numbers must be reset in a new epoch, and if so clears the
    /// cause. Returns `false` while a batch is in flight.
    pub fn settle(&mut self, max: i32, defects: Defects) -> bool {
        if self.is_busy() {
            return false;
        }
        if self.gap {
            self.gap = false;
            self.unresolved = false;
            return true;
        }
        if self.unresolved && self.batches.front().is_none_or(|batch| batch.number.is_none()) {
            self.unresolved = false;
            let expected =
                self.last_acked.map_or(0, |last| advance_sequence(last, 1, max, defects));
            return expected != self.next;
        }
        false
    }

    /// Resets the sequence numbers. Removes and returns the batches that may be in the log under
    /// their old number. The others are renumbered. With [`SequenceRestart::All`], no batch is
    /// removed.
    pub fn start_over(&mut self, policy: SequenceRestart) -> Vec<Batch> {
        assert!(!self.is_busy(), "a reset requires that nothing is in flight");
        let mut given_up = Vec::new();
        for mut batch in core::mem::take(&mut self.batches) {
            if batch.number.is_some() && batch.in_doubt && policy == SequenceRestart::Partition {
                given_up.push(batch);
                continue;
            }
            if let State::Retry { not_before } = batch.state {
                batch.state = State::Waiting { not_before };
            }
            batch.number = None;
            self.batches.push_back(batch);
        }
        self.session = None;
        given_up
    }

    /// Removes and returns the batches that were never sent, or all batches if `all` is set.
    pub fn drop_batches(&mut self, all: bool) -> Vec<Batch> {
        let is_dropped = |batch: &Batch| all || batch.number.is_none();
        if !self.batches.iter().any(is_dropped) {
            return Vec::new();
        }
        let (dropped, kept): (Vec<Batch>, Vec<Batch>) =
            self.batches.drain(..).partition(is_dropped);
        self.batches = kept.into();
        dropped.into_iter().map(Batch::in_doubt_if_sent).collect()
    }

    /// Resets the sequence state for a new session.
    pub fn reset_sequences(&mut self) {
        self.session = None;
        self.next = 0;
        self.last_acked = None;
        self.gap = false;
        self.unresolved = false;
    }

    /// Continues after the last acknowledged sequence number, as if no later one had been used.
    pub fn reuse_numbers(&mut self, max: i32, defects: Defects) {
        self.next = self.last_acked.map_or(0, |last| advance_sequence(last, 1, max, defects));
        self.gap = false;
        self.unresolved = false;
    }

    /// Checks the order of the batches and of their numbers.
    pub fn check(&self, idempotent: bool) {
        let mut last = None;
        let mut fresh = false;
        for batch in &self.batches {
            assert!(!batch.calls.is_empty(), "a batch must not be empty");
            if idempotent {
                assert!(last < Some(batch.id), "batches must be in send order");
                last = Some(batch.id);
                let numbered = batch.number.is_some();
                assert!(!(fresh && numbered), "numbered batches must precede unnumbered ones");
                fresh |= !numbered;
                let unsent = matches!(batch.state, State::Waiting { .. });
                assert!(numbered != unsent, "a batch is numbered exactly when it has been sent");
            }
        }
    }
}
