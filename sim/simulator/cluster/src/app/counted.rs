//! An invariant on the counters and the concurrency of an application.

use std::sync::Arc;

use seedlog::config::Delivery;
use seedlog::event::{ApplicationNote, Counters, Event};
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Visible};

use super::AppTable;

/// Checks that each counter equals the number of its events, that no more records were processed
/// than received, and that no process has more records in progress than it has workers.
#[derive(Clone)]
pub struct Counted {
    group: Arc<str>,
    /// The maximum number of records in progress.
    workers: u64,
    noted: Counters,
    counted: Counters,
    judged: u64,
}

impl Counted {
    #[must_use]
    pub fn new(table: &AppTable) -> Self {
        let config = &table.config;
        // A transaction can take all buffered records.
        let workers = match config.delivery {
            Delivery::AtMostOnce | Delivery::AtLeastOnce => config.workers,
            Delivery::ExactlyOnce => config.buffered_records,
        };
        let workers = u64::try_from(workers).expect("a usize fits u64");
        Counted {
            group: Arc::clone(&table.group),
            workers,
            noted: Counters::default(),
            counted: Counters::default(),
            judged: 0,
        }
    }

    /// Returns the name, the value and the number of events of each counter that has events.
    fn comparisons(&self) -> [(&'static str, u64, u64); 5] {
        let Counted { noted, counted, .. } = self;
        [
            ("processed", counted.processed, noted.processed),
            ("failed", counted.failed, noted.failed),
            ("retried", counted.retried, noted.retried),
            ("dead-lettered", counted.dead_lettered, noted.dead_lettered),
            ("duplicates", counted.duplicates, noted.duplicates),
        ]
    }

    fn judge(&mut self, more: &Counters) -> Result<(), String> {
        self.judged += 1;
        self.counted.add(more);
        let Counted { group, workers, .. } = &*self;
        if let Some((name, counted, noted)) =
            self.comparisons().into_iter().find(|(_, counted, noted)| counted != noted)
        {
            return Err(format!(
                "the {name} counter of group {group} is {counted}, but the number of events is \
                 {noted}"
            ));
        }
        let Counters { received, processed, .. } = self.counted;
        if processed > received {
            return Err(format!(
                "group {group} processed {processed} records but received only {received}"
            ));
        }
        if more.busiest > *workers {
            let busiest = more.busiest;
            return Err(format!(
                "a process of group {group} has {busiest} records in progress, but the limit is \
                 {workers}"
            ));
        }
        Ok(())
    }
}

impl Invariant for Counted {
    common_methods!(Counted, UserInvariant);

    fn visible(&mut self, _: &Visible<'_>) -> Result<(), String> {
        Ok(())
    }

    fn noted(&mut self, event: &Event, _: Instant) -> Result<(), String> {
        let Event::Application(note) = event else { return Ok(()) };
        let in_group = |group: &Arc<str>| u64::from(*group == self.group);
        match &**note {
            ApplicationNote::Processed { group, .. } => self.noted.processed += in_group(group),
            ApplicationNote::Retried { group, .. } => {
                self.noted.failed += in_group(group);
                self.noted.retried += in_group(group);
            }
            ApplicationNote::DeadLettered { group, .. } => {
                self.noted.failed += in_group(group);
                self.noted.dead_lettered += in_group(group);
            }
            ApplicationNote::Duplicate { group, .. } => self.noted.duplicates += in_group(group),
            // A process emits this note last in each step, after all the events that it counts.
            ApplicationNote::Counters { group, counters } if *group == self.group => {
                return self.judge(counters);
            }
            ApplicationNote::Counters { .. }
            | ApplicationNote::Applied(_)
            | ApplicationNote::Malformed(_)
            | ApplicationNote::Astray(_)
            | ApplicationNote::Restored(_)
            | ApplicationNote::Rebalanced { .. }
            | ApplicationNote::Unsent(_)
            | ApplicationNote::Worked(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_counters(counters: Counters) -> Result<(), String> {
        let noted = Counters::default();
        let mut claim = Counted {
            group: "g".into(),
            workers: 2,
            noted,
            counted: Counters::default(),
            judged: 0,
        };
        let mut notes = Vec::new();
        for group in ["g", "another"] {
            let group = Arc::<str>::from(group);
            let id = Arc::<str>::from("m");
            let offset = seedlog::ids::Offset(0);
            notes.extend([
                ApplicationNote::Retried { group: group.clone(), id: id.clone(), attempt: 1 },
                ApplicationNote::DeadLettered { group: group.clone(), id: id.clone() },
                ApplicationNote::Duplicate { group: group.clone(), id },
                ApplicationNote::Processed { group, topic: "t".into(), partition: 0, offset },
            ]);
        }
        notes.push(ApplicationNote::Counters { group: "another".into(), counters: WRONG });
        notes.push(ApplicationNote::Counters { group: "g".into(), counters });
        let mut result = Ok(());
        for note in notes {
            result = claim.noted(&Event::Application(Arc::new(note)), Instant::ZERO);
        }
        assert_eq!(claim.judged, 1);
        result
    }

    const RIGHT: Counters = Counters {
        published: 9,
        received: 1,
        processed: 1,
        failed: 2,
        retried: 1,
        dead_lettered: 1,
        duplicates: 1,
        paused: 0,
        busiest: 2,
    };
    const WRONG: Counters = Counters { failed: 9, ..RIGHT };

    #[test]
    fn counters_must_match_the_events() {
        assert_eq!(check_counters(RIGHT), Ok(()));
        for (counters, name, counted, noted) in [
            (WRONG, "failed", 9, 2),
            (Counters { processed: 2, ..RIGHT }, "processed", 2, 1),
            (Counters { retried: 0, ..RIGHT }, "retried", 0, 1),
            (Counters { dead_lettered: 0, ..RIGHT }, "dead-lettered", 0, 1),
            (Counters { duplicates: 2, ..RIGHT }, "duplicates", 2, 1),
        ] {
            let expected = format!(
                "the {name} counter of group g is {counted}, but the number of events is {noted}"
            );
            assert_eq!(check_counters(counters), Err(expected));
        }
        let table = [
            (Counters { received: 0, ..RIGHT }, "group g processed 1 records but received only 0"),
            (
                Counters { busiest: 3, ..RIGHT },
                "a process of group g has 3 records in progress, but the limit is 2",
            ),
        ];
        for (counters, expected) in table {
            assert_eq!(check_counters(counters), Err(expected.into()));
        }
    }
}
