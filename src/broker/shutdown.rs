//! Controlled shutdown (KIP-631). The controller first moves this broker's leaderships to other
//! brokers. The broker then flushes all logs and finally writes the clean shutdown file.

use alloc::format;

use bytes::Bytes;

use crate::broker::node::Node;
use crate::broker::partitions::Partitions;
use crate::ids::CallId;
use crate::machine::{Effect, Effects, FileKey};
use crate::op::Outcome;
use crate::replica::Replica;

/// The controlled shutdown in progress, if any: the call to return from when it ends, and its
/// stage.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shutdown(Option<(CallId, ShutdownState)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShutdownState {
    /// The controller is moving this broker's leaderships to other brokers (KIP-631).
    Leaving,
    /// The logs are being flushed. Those before this position are done.
    Flushing(usize),
    /// The clean shutdown file is being written.
    Marking,
}

impl Shutdown {
    pub(super) fn begin(call: CallId) -> Self {
        Shutdown(Some((call, ShutdownState::Leaving)))
    }

    pub(super) fn is_in_progress(self) -> bool {
        self.0.is_some()
    }

    /// Returns whether the shutdown is waiting for the controller's approval.
    pub(super) fn waits_for_controller(self) -> bool {
        self.0.is_some_and(|(_, stage)| stage == ShutdownState::Leaving)
    }

    /// Returns whether the final flush has started. Nothing is appended after that.
    pub(super) fn is_leaving(self) -> bool {
        self.is_in_progress() && !self.waits_for_controller()
    }

    /// Flushes all logs.
    pub(super) fn flush(&mut self, partitions: &mut Partitions, out: &mut Effects) {
        if let Some((_, stage)) = &mut self.0 {
            *stage = ShutdownState::Flushing(0);
        }
        for replica in partitions.iter_mut() {
            let log = replica.log_mut();
            log.checkpoint(out);
            log.flush(out);
        }
    }

    /// Writes the clean shutdown file with this broker's epoch once all logs are flushed. Like
    /// Kafka's `LogManager.shutdown`, skips the file if logs from an earlier crash have not been
    /// recovered.
    pub(super) fn mark_clean(&mut self, node: &Node, partitions: &Partitions, out: &mut Effects) {
        let Some((call, stage)) = &mut self.0 else { return };
        let ShutdownState::Flushing(done) = stage else { return };
        while let Some(log) = partitions.nth(*done).map(Replica::log) {
            if log.flushed_offset() < log.end_offset() {
                return;
            }
            *done += 1;
        }
        if partitions.found.is_unknown() {
            end(*call, out);
        } else {
            *stage = ShutdownState::Marking;
            let value = Bytes::from(format!("{}", node.lifecycle.epoch()));
            out.push(Effect::Save { file: FileKey::CleanShutdown, value });
        }
    }

    pub(super) fn saved(self, file: FileKey, out: &mut Effects) {
        if let Some((call, ShutdownState::Marking)) = self.0
            && file == FileKey::CleanShutdown
        {
            end(call, out);
        }
    }
}

fn end(call: CallId, out: &mut Effects) {
    out.push(Effect::Return { call, outcome: Outcome::Done });
    out.push(Effect::Halt);
}
