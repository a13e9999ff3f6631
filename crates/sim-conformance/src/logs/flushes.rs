//! The flushes of one log that are under way, by what was written to the disk.

use seedlog::ids::{LogPoint, Offset};
use seedlog::machine::Effect;

/// In the order in which they were asked for, each with the offset below which nothing was written
/// or removed since.
#[derive(Clone, Default)]
pub struct Flushes(Vec<(LogPoint, Offset)>);

impl Flushes {
    pub fn effect(&mut self, effect: &Effect) {
        if let Effect::Flush { upto, .. } = effect {
            self.0.push((*upto, upto.offset));
        } else if let Effect::Truncate { to, .. } | Effect::Append { base: to, .. } = effect {
            self.0.iter_mut().for_each(|(_, untouched)| *untouched = *to.min(untouched));
        }
    }

    pub fn under_way(&self) -> Vec<LogPoint> {
        self.0.iter().map(|(upto, _)| *upto).collect()
    }

    /// Ends one, and says how far the log is durable by that.
    pub fn done(&mut self, upto: LogPoint) -> Offset {
        let place = self.0.iter().position(|(it, _)| *it == upto);
        place.map_or(Offset::ZERO, |place| self.0.remove(place).1)
    }
}
