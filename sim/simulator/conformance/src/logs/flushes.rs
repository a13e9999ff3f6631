//! Tracks the flushes in progress for one log, based on its disk effects.

use seedlog::ids::{LogPoint, Offset};
use seedlog::machine::Effect;

/// The flushes in request order, each with the offset below which the log has not changed since.
#[derive(Clone, Default)]
pub struct Flushes(Vec<(LogPoint, Offset)>);

impl Flushes {
    pub fn effect(&mut self, effect: &Effect) {
        if let Effect::Flush { upto: end, .. } = effect {
            self.0.push((*end, end.offset));
        } else if let Effect::Truncate { to, .. } | Effect::Append { base: to, .. } = effect {
            self.0.iter_mut().for_each(|(_, untouched)| *untouched = *to.min(untouched));
        }
    }

    pub fn in_progress(&self) -> Vec<LogPoint> {
        self.0.iter().map(|(end, _)| *end).collect()
    }

    /// Completes a flush, and returns the offset up to which it made the log durable.
    pub fn done(&mut self, end: LogPoint) -> Offset {
        let index = self.0.iter().position(|(it, _)| *it == end);
        index.map_or(Offset::ZERO, |index| self.0.remove(index).1)
    }
}
