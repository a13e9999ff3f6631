//! Tracks the progress of applications, from committed offsets and processing events.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::event::{ApplicationNote, AstrayNote, Counters, Event, OffsetNote};
use seedlog::ids::TopicName;
use seedlog::time::{Duration, Instant, millis};

use super::AppTable;

/// The progress and counters of all applications.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The highest committed offset, by group, topic and partition.
    committed: BTreeMap<(Arc<str>, TopicName, i32), i64>,
    /// The processed offsets, by group, topic and partition.
    processed: BTreeMap<(Arc<str>, TopicName, i32), Vec<bool>>,
    /// The number of records that were processed for the first time in each second.
    seconds: Vec<u64>,
    pub tally: AppTally,
    /// The first record that was emitted to a topic that is not in the scenario.
    pub astray: Option<AstrayNote>,
}

/// The counters of all applications.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppTally {
    /// The counters that applications keep themselves.
    pub counters: Counters,
    /// Updates applied to the external store.
    pub applied: u64,
    /// Attempts to process a record whose value could not be decoded.
    pub malformed: u64,
    /// Records that were processed again.
    pub reprocessed: u64,
    /// Distinct records processed per second during the safety phase.
    pub rate: u64,
    /// The same rate for the slowest 20 seconds of that phase. A shorter window could be empty: a
    /// group can stall for 10 seconds if coordinators and members crash in turn.
    pub worst: u64,
}

/// The window for [`AppTally::worst`], in seconds.
const WINDOW: usize = 20;

impl AppTally {
    /// The names that `require` and reports use.
    pub const NAMES: [&'static str; 14] = [
        "published",
        "received",
        "processed",
        "processed.rate",
        "processed.worst",
        "applied",
        "failed",
        "retries",
        "deadletters",
        "duplicates",
        "paused",
        "busiest",
        "malformed",
        "reprocessed",
    ];

    /// Returns the counters in the order of [`Self::NAMES`].
    #[must_use]
    pub fn counts(&self) -> [(&'static str, u64); 14] {
        let AppTally { counters, applied, malformed, reprocessed, rate, worst } = *self;
        let counts = [
            counters.published,
            counters.received,
            counters.processed,
            rate,
            worst,
            applied,
            counters.failed,
            counters.retried,
            counters.dead_lettered,
            counters.duplicates,
            counters.paused,
            counters.busiest,
            malformed,
            reprocessed,
        ];
        std::array::from_fn(|index| (Self::NAMES[index], counts[index]))
    }
}

/// Returns the whole seconds of a duration.
fn second(time: Duration) -> usize {
    usize::try_from(time.as_secs()).expect("the seconds of a run fit usize")
}

impl Progress {
    /// Records an event that a process emitted at the simulated time `at`.
    pub fn noted(&mut self, event: &Event, at: Instant) {
        if let Event::OffsetCommitted(note) = event {
            self.committed(note);
        } else if let Event::Application(note) = event {
            self.done(note, at);
        }
    }

    fn committed(&mut self, note: &OffsetNote) {
        let key = (Arc::clone(&note.group), note.topic.clone(), note.partition);
        let highest = self.committed.entry(key).or_insert(-1);
        *highest = (*highest).max(note.offset.0);
    }

    fn done(&mut self, note: &ApplicationNote, at: Instant) {
        match note {
            ApplicationNote::Processed { group, topic, partition, offset } => {
                let key = (Arc::clone(group), topic.clone(), *partition);
                let before = self.processed.entry(key).or_default();
                let offset = usize::try_from(offset.0).expect("record offsets are not negative");
                if before.len() <= offset {
                    before.resize(offset + 1, false);
                }
                let again = std::mem::replace(&mut before[offset], true);
                self.tally.reprocessed += u64::from(again);
                self.processed_at(at, u64::from(!again));
            }
            ApplicationNote::Applied(_) => self.tally.applied += 1,
            ApplicationNote::Malformed(_) => self.tally.malformed += 1,
            ApplicationNote::Astray(note) => {
                self.astray.get_or_insert_with(|| note.clone());
            }
            ApplicationNote::Counters { counters, .. } => self.tally.counters.add(counters),
            // These are covered by the application's own counters, or are not counted.
            ApplicationNote::Restored(_)
            | ApplicationNote::Rebalanced { .. }
            | ApplicationNote::Unsent(_)
            | ApplicationNote::Worked(_)
            | ApplicationNote::Retried { .. }
            | ApplicationNote::DeadLettered { .. }
            | ApplicationNote::Duplicate { .. } => {}
        }
    }

    fn processed_at(&mut self, at: Instant, count: u64) {
        let second = second(at.since(Instant::ZERO));
        if self.seconds.len() <= second {
            self.seconds.resize(second + 1, 0);
        }
        self.seconds[second] += count;
    }

    /// Computes the rates for the period of length `time` that ends at `now`.
    pub fn took(&mut self, time: Duration, now: Instant) {
        let until = second(now.since(Instant::ZERO));
        self.seconds.resize(until, 0);
        let windows = self.seconds[until.saturating_sub(second(time))..].windows(WINDOW);
        let fewest = windows.map(|window| window.iter().sum::<u64>()).min().unwrap_or(0);
        self.tally.worst = fewest / u64::try_from(WINDOW).expect("the window fits u64");
        let millis = u64::try_from(millis(time)).unwrap_or(0);
        let processed = self.tally.counters.processed.saturating_sub(self.tally.reprocessed);
        self.tally.rate = (processed * 1_000).checked_div(millis).unwrap_or(0);
    }

    /// Returns whether an application has processed a record or committed an offset.
    #[must_use]
    pub fn has_worked(&self, app: &AppTable) -> bool {
        let is_its = |(group, topic, _): &(Arc<str>, TopicName, i32)| {
            *group == app.group && app.input.contains(topic)
        };
        let mut done = self.committed.iter().filter(|(_, offset)| **offset > 0);
        self.processed.keys().any(is_its) || done.any(|(key, _)| is_its(key))
    }

    /// Returns a violation message if an application has not committed past `highest`, the highest
    /// acknowledged offset of a partition.
    #[must_use]
    pub fn unprocessed(
        &self,
        app: &AppTable,
        topic: &TopicName,
        partition: i32,
        highest: i64,
    ) -> Option<String> {
        let key = (Arc::clone(&app.group), topic.clone(), partition);
        let committed = self.committed.get(&key).copied().unwrap_or(0);
        (app.input.contains(topic) && committed <= highest).then(|| {
            format!(
                "group {} of the {} application is stuck at {topic}-{partition} offset \
                 {committed}, but records up to offset {highest} were acknowledged",
                app.group, app.name
            )
        })
    }
}
