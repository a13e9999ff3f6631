//! Enumerates the disk images that a crash can leave.
//!
//! Any prefix of the pending saves may have completed. The first images cover only that, for a
//! process crash. In a power loss, each log also keeps any prefix of its unflushed writes, and the
//! next batch is lost, torn in its header, or torn in its records.

use std::collections::VecDeque;

use seedlog::time::Instant;

use super::{Disk, DiskFaults, PowerLoss, ProcessEnd};
use crate::Seed;
use crate::value::Draw;

/// The outcomes of the first write that a log does not keep: lost, torn header, or torn records.
const OUTCOMES: u64 = 3;

/// One image, represented as the numbers that [`Disk::end`] must draw to produce it.
pub(crate) struct Image {
    pub(crate) end: ProcessEnd,
    draws: VecDeque<u64>,
}

impl Draw for Image {
    fn next(&mut self) -> u64 {
        self.draws.pop_front().unwrap_or(0)
    }

    fn under(&mut self, bound: u64) -> u64 {
        self.next().min(bound - 1)
    }
}

impl Disk {
    /// Returns the image with this number, and the number of images.
    ///
    /// If the count saturates at [`u64::MAX`], the first power-loss image keeps nothing, the last
    /// keeps everything, and any other number selects a random image.
    pub(crate) fn image(&mut self, number: u64, now: Instant, faults: &DiskFaults) -> (Image, u64) {
        if let Some(age) = faults.writeback {
            self.logs.values_mut().for_each(|log| log.written_back(now, age));
        }
        let logs = || self.logs.values().filter(|log| log.unflushed() > 0);
        let saves = 1 + u64::try_from(self.saves.len()).expect("a count fits");
        let power_images =
            logs().fold(saves, |all, log| all.saturating_mul(OUTCOMES * log.unflushed() + 1));
        let count = power_images.saturating_add(saves);
        let Some(mut rest) = number.checked_sub(saves) else {
            return (Image { end: ProcessEnd::Process, draws: [number].into() }, count);
        };
        let mut rng = Seed(number).stream("image", 0, 0);
        let mut digit = |ways: u64| match count {
            _ if number >= count - 1 => ways - 1,
            u64::MAX if number > saves => rng.below(ways),
            _ => {
                let digit = rest % ways;
                rest /= ways;
                digit
            }
        };
        let mut draws = VecDeque::from_iter((saves > 1).then(|| digit(saves)));
        for log in logs() {
            let digit = digit(OUTCOMES * log.unflushed() + 1);
            let kept = digit / OUTCOMES;
            let outcome = digit % OUTCOMES;
            let tears = outcome > 0 && log.is_append(kept);
            draws.extend([kept, u64::from(!tears)]);
            if tears {
                draws.push_back(if outcome == 1 { IN_THE_HEADER } else { u64::MAX });
            }
        }
        (Image { end: ProcessEnd::Power(PowerLoss::Drawn), draws }, count)
    }
}

/// A position in a batch that is after its length field and before its records.
const IN_THE_HEADER: u64 = 30;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use seedlog::ids::{LogId, Offset};
    use seedlog::machine::{FileKey, LogName};
    use seedlog::time::Duration;

    use super::*;

    #[test]
    fn a_crash_undoes_a_trim_unless_earlier_saves_succeeded() {
        let now = Instant::ZERO;
        let faults = DiskFaults::default();
        let log = LogId(1);
        let file = FileKey::Producers(log);
        for (ends, fails, batches) in [(true, false, 0), (false, false, 1), (true, true, 1)] {
            let mut disk = Disk::default();
            disk.create(log, Arc::new(LogName::Metadata));
            (0..2).for_each(|at| disk.append(now, log, Offset(at), vec![0; 100].into(), &faults));
            disk.save(now, Duration::ZERO, file, vec![1].into());
            disk.has_lost_save = fails;
            disk.trim(now, log, Offset(1));
            assert_eq!(disk.batches(log).count(), 1);
            disk.truncate(now, log, Offset(1));
            if ends {
                disk.saved(now, file, &faults);
            }
            let (mut image, _) = disk.image(0, now, &faults);
            disk.end(now, image.end, &faults, &mut image);
            assert_eq!(disk.batches(log).count(), batches);
        }
    }

    #[test]
    fn the_images_cover_every_crash_outcome() {
        let mut disk = Disk::default();
        let now = Instant::ZERO;
        let faults = DiskFaults::default();
        let logs = [LogId(1), LogId(2)];
        for (log, batches) in logs.into_iter().zip([3, 1]) {
            disk.create(log, Arc::new(LogName::Metadata));
            (0..batches)
                .for_each(|at| disk.append(now, log, Offset(at), vec![0; 100].into(), &faults));
        }
        disk.flushed(LogId(1), 1);
        disk.save(now, Duration::ZERO, FileKey::QuorumState, vec![1].into());
        let left = |number| {
            let mut disk = disk.clone();
            let (mut image, count) = disk.image(number, now, &faults);
            assert_eq!(count, 2 + 2 * 7 * 4);
            disk.end(now, image.end, &faults, &mut image);
            let bytes = logs.map(|log| disk.batches(log).map(|(_, it)| it.len()).sum::<usize>());
            (disk.file(FileKey::QuorumState).is_some(), bytes)
        };
        assert_eq!([left(0), left(1)], [(false, [300, 100]), (true, [300, 100])]);
        let mut expected = BTreeSet::new();
        for one in [100, 131, 199, 200, 231, 299, 300] {
            for other in [0, 31, 99, 100] {
                expected.extend([(false, [one, other]), (true, [one, other])]);
            }
        }
        assert_eq!((2..58).map(left).collect::<BTreeSet<_>>(), expected);
    }
}
