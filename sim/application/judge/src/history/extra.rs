//! The records that the test writes to an input topic besides the ordinary inputs.

use std::ops::Range;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{CommitIndex, History, Partition};
use crate::fault::Class;

/// Only an aborted one is in a trace.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ExtraRecord {
    /// No instance has received it earlier.
    pub at: Instant,
    pub partition: Partition,
    /// It is -1 outside Kafka.
    pub offset: i64,
    pub kind: ExtraKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum ExtraKind {
    /// It is malformed, empty, null or very large. Whatever is written for it is not judged.
    Bad,
    /// This input is only in a transaction that was aborted, so it must have no output.
    Aborted(usize),
    /// A second readable copy of this input.
    Repeated(usize),
}

impl History {
    pub fn is_aborted(&self, input: usize) -> bool {
        self.extra_records.iter().any(|record| record.kind == ExtraKind::Aborted(input))
    }

    pub fn bad_records(&self) -> impl Iterator<Item = &ExtraRecord> {
        self.extra_records.iter().filter(|record| record.kind == ExtraKind::Bad)
    }

    /// Returns when the application may write for each bad record: until the first fault after its
    /// commit. A longer period would hide the unknown writes of later rounds.
    pub fn bad_record_periods(&self) -> Vec<Range<Instant>> {
        let commits = CommitIndex::new(&self.commits);
        let periods = self.bad_records().map(|record| {
            let commit = commits.first_past_offset(&record.partition, record.offset);
            let committed = commit.map_or(Instant::FAR, |commit| commit.at);
            let mut later = self.events.iter().filter(|event| event.at > committed);
            let next_fault = later.find(|event| {
                event.fault().is_some_and(|fault| fault.action.class() != Class::BadRecords)
            });
            record.at..next_fault.map_or(Instant::FAR, |event| event.at)
        });
        periods.collect()
    }
}
