//! Collects the records for the queries of invariants, in the order of their commits.
//!
//! A consumer gets the records of a transaction when the marker reaches each partition. Here they
//! all appear at once, as soon as anyone can know of the commit.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::ids::Offset;
use seedlog::record::BatchHeader;
use seedlog::time::Instant;
use seedlog_serve::for_each_record;

use super::log::{LogBatch, LogUpdate};
use super::recorder::{Fingerprint, Recorder};
use crate::history::{Batch, History, Logged, Name, Partition};
use crate::inputs::RecordKind;

pub struct CommittedRecord {
    pub partition: Partition,
    pub offset: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
}

/// The request with which some records become visible. The test's own inputs come first.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct CommitId {
    sent: Instant,
    transactional_id: Option<Name>,
    batch: u64,
}

#[derive(Default)]
pub struct CommittedRecords {
    known: BTreeMap<Partition, BTreeSet<Offset>>,
    commits: Vec<Vec<CommittedRecord>>,
    /// Whether the application may know of a commit that the last read has not shown.
    pub is_behind: bool,
}

struct Candidate<'a> {
    partition: &'a Partition,
    batch: &'a LogBatch,
    commit: CommitId,
}

fn attempt_of<'h>(
    history: &'h History,
    partition: &Partition,
    batch: &LogBatch,
) -> Option<&'h Batch> {
    let id = Fingerprint::of(partition, std::slice::from_ref(&batch.bytes)).id;
    history.batches.iter().rfind(|attempt| attempt.id == id)
}

impl CommittedRecords {
    /// Returns the records of each commit since the last call.
    pub fn take(&mut self) -> Vec<Vec<CommittedRecord>> {
        std::mem::take(&mut self.commits)
    }

    pub fn add(&mut self, history: &History, updates: &[LogUpdate], recorder: &Recorder<'_>) {
        let was_behind = self.is_behind;
        self.is_behind = updates.iter().any(|update| update.batches.is_none());
        let mut candidates = Vec::new();
        let mut commits: BTreeMap<CommitId, Vec<CommittedRecord>> = BTreeMap::new();
        for LogUpdate { partition, batches, .. } in updates {
            for batch in batches.iter().flatten() {
                let Ok(header) = BatchHeader::parse(&batch.bytes) else { continue };
                if header.is_control()
                    || batch.state == Some(Logged::Aborted)
                    || self.known.get(partition).is_some_and(|known| known.contains(&batch.base))
                {
                    continue;
                }
                let mut commit = CommitId::default();
                let mut is_committed = batch.state == Some(Logged::Readable);
                if recorder.producer.origins(partition, &header).is_some() {
                    // The test knows how its own transactions end.
                    is_committed = batch.is_replicated;
                } else if let Some(attempt) = attempt_of(history, partition, batch) {
                    self.is_behind |= !batch.is_replicated && attempt.acknowledged().is_some();
                    commit =
                        CommitId { sent: attempt.at, transactional_id: None, batch: attempt.id };
                    if let Some(end) = history.end_of(attempt).filter(|end| end.is_commit) {
                        commit = CommitId {
                            sent: end.at,
                            transactional_id: attempt.transactional_id.clone(),
                            batch: 0,
                        };
                        // The first request may have failed, and a later one succeeded.
                        let mut ends = history
                            .transaction_ends
                            .iter()
                            .rev()
                            .take_while(|later| later.at >= end.at);
                        is_committed |= ends.any(|later| {
                            later.transactional_id == end.transactional_id
                                && later.is_commit
                                && later.is_acknowledged
                        });
                    }
                }
                if is_committed {
                    commits.entry(commit.clone()).or_default();
                }
                if is_committed || commit.transactional_id.is_some() {
                    candidates.push(Candidate { partition, batch, commit });
                }
            }
        }
        for candidate in candidates {
            if let Some(records) = commits.get_mut(&candidate.commit) {
                self.known
                    .entry(candidate.partition.clone())
                    .or_default()
                    .insert(candidate.batch.base);
                candidate.add_to(records, recorder);
            }
        }
        self.commits.extend(commits.into_values());
        if was_behind && self.commits.len() > 1 {
            // One of these may complete an earlier one, so the states between them never existed.
            self.commits = vec![self.take().into_iter().flatten().collect()];
        }
    }
}

impl Candidate<'_> {
    fn add_to(&self, records: &mut Vec<CommittedRecord>, recorder: &Recorder<'_>) {
        let Candidate { partition, batch, .. } = *self;
        let origins = BatchHeader::parse(&batch.bytes)
            .ok()
            .and_then(|header| recorder.producer.origins(partition, &header));
        for_each_record(std::slice::from_ref(&batch.bytes), |_, record| {
            let origin = origins
                .and_then(|origins| origins.get(usize::try_from(record.offset - batch.base).ok()?));
            if origin.is_none_or(|origin| origin.kind == RecordKind::Regular) {
                let [key, value] = recorder.key_and_value(&partition.topic, &record);
                records.push(CommittedRecord {
                    partition: partition.clone(),
                    offset: record.offset.0,
                    key,
                    value,
                });
            }
        });
    }
}
