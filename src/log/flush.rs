//! How much of a log survives a power loss.

use crate::ids::{LogPoint, Offset};
use crate::log::Log;
use crate::machine::{Effect, Effects};

/// A flush that was asked for, and is not done yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flush {
    upto: LogPoint,
    /// What was truncated since is not covered, even if the same batches were copied again.
    covers: Offset,
}

impl Log {
    /// Asks for everything so far to become durable.
    pub fn flush(&mut self, out: &mut Effects) {
        let Some(last) = self.index.last() else {
            // Nothing is there that could be lost.
            self.flushed = self.end;
            return;
        };
        if self.flushed < self.end {
            let upto = LogPoint { epoch: last.epoch, offset: self.end };
            self.flush_asked = self.end;
            self.flushes.push_back(Flush { upto, covers: self.end });
            out.push(Effect::Flush { log: self.id, upto });
        }
    }

    /// A flush is done. If the log was truncated meanwhile, it counts only for what has stayed.
    pub fn flushed(&mut self, upto: LogPoint) {
        // Of two with the same end the older one is taken: it covers no more than the other.
        let place = self.flushes.iter().position(|flush| flush.upto == upto);
        if let Some(flush) = place.and_then(|place| self.flushes.remove(place)) {
            self.flushed = self.flushed.max(flush.covers);
        }
    }

    /// Everything below survives a power loss.
    #[must_use]
    pub fn flushed_offset(&self) -> Offset {
        self.flushed
    }

    /// The log goes back to `end`: no flush so far covers what is written from there on.
    pub(super) fn rewind_flushes(&mut self, end: Offset) {
        self.flushed = self.flushed.min(end);
        self.flush_asked = self.flush_asked.min(end);
        for flush in &mut self.flushes {
            flush.covers = flush.covers.min(end);
        }
    }
}
