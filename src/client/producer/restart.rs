//! Resets the sequence numbers of one partition or of all after a gap that no retry can fill.

use crate::client::producer::batch::Session;
use crate::client::producer::queue::Queue;
use crate::client::producer::{Identity, Producer};
use crate::config::SequenceRestart;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::ProducerEpoch;
use crate::machine::Effects;
use crate::time::Instant;

impl Producer {
    /// Returns whether a gap in one partition resets the sequence numbers of all
    /// (`producer.sequence.restart`). In that mode the producer also retries failed batches
    /// concurrently, so a later one may arrive first and hit a gap. Always `false` for a
    /// transactional producer, which aborts after a gap.
    pub(super) fn restarts_all(&self) -> bool {
        let policy = self.setup.config.sequence_restart;
        policy == SequenceRestart::All && self.transaction.is_none()
    }

    /// Resets a partition's sequence numbers if a gap remains.
    pub(super) fn settle(&mut self, index: usize, out: &mut Effects) {
        let Identity::Held(session) = self.identity else { return };
        let max = self.setup.config.sequence_max;
        let defects = self.setup.defects;
        let has_gap = self.accumulator.queues[index].settle(max, defects);
        if self.restarts_all() {
            self.restarting |= has_gap;
            return self.restart_all(session, out);
        }
        if !has_gap {
            return;
        }
        let queue = &mut self.accumulator.queues[index];
        let given_up = if self.transaction.is_some() {
            // The transaction is aborted, and the coordinator then assigns the next epoch.
            queue.drop_batches(true)
        } else {
            let given_up = queue.start_over(SequenceRestart::Partition);
            self.bump(session, out);
            given_up
        };
        for batch in given_up {
            self.give_up(&batch, ErrorCode::OutOfOrderSequenceNumber, out);
        }
    }

    /// Resets all sequence numbers once nothing is in flight.
    fn restart_all(&mut self, session: Session, out: &mut Effects) {
        if !self.restarting || self.accumulator.queues.iter().any(Queue::is_busy) {
            return;
        }
        self.restarting = false;
        self.bump(session, out);
        for queue in &mut self.accumulator.queues {
            let given_up = queue.start_over(SequenceRestart::All);
            assert!(given_up.is_empty(), "a full reset retries every batch");
            queue.reset_sequences();
        }
    }

    /// Bumps the epoch locally, which a non-transactional producer may do because brokers accept
    /// any higher epoch (KIP-360). Requests a new producer id if the epoch overflows.
    fn bump(&mut self, session: Session, out: &mut Effects) {
        self.identity = match session.epoch.0.checked_add(1) {
            Some(epoch) => Identity::Held(Session { id: session.id, epoch: ProducerEpoch(epoch) }),
            None => Identity::Needed { not_before: Instant::ZERO, failures: 0 },
        };
        out.note(Event::Sometimes(CoveragePoint::ProducerEpochBumped));
    }
}
