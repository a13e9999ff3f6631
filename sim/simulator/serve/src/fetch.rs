//! Changes to the records of a Fetch response, so that a client meets what Apache Kafka can send.

use bytes::Bytes;
use seedlog::message::fetch::{FetchRequest, FetchedPartition};
use seedlog::message::{Records, Request, Response};
use seedlog::record::{self, RecordView};
use seedlog_invariants::TransactionOutcome;
use seedlog_run::run::Run;

use crate::traffic::{checkers, locate};

/// The key of the records that a session or a proxy removes if it emulates compaction.
pub const SUPERSEDED_KEY: &[u8] = b"seedlog-superseded";

/// Returns a Fetch response without its superseded records, if it has any.
pub fn compacted(response: &Response) -> Option<Response> {
    let Response::Fetch(original) = response else { return None };
    let mut fetch = original.clone();
    let mut is_changed = false;
    for partition in &mut fetch.partitions {
        if let Some(batches) = compact(partition.records.chunks()) {
            partition.records = Records::Inline(batches);
            is_changed = true;
        }
    }
    is_changed.then_some(Response::Fetch(fetch))
}

/// As after Kafka's cleaner, a batch keeps its range of offsets, and only the last of several empty
/// batches remains. A gap at the end of a batch ends the response, as the end of a segment does.
fn compact(chunks: &[Bytes]) -> Option<Vec<Bytes>> {
    let mut batches = Vec::new();
    let mut empty = None;
    let mut is_changed = false;
    for (header, batch) in chunks.iter().flat_map(record::batches).flatten() {
        match remaining_records(&batch) {
            Some(kept) if kept.is_empty() => empty = Some(record::rebuild(&header, &[], None)),
            _ if empty.is_some() => break,
            Some(kept) => {
                is_changed = true;
                batches.push(record::rebuild(&header, &kept, None));
                if kept.last().is_some_and(|last| last.offset < header.last_offset()) {
                    break;
                }
            }
            None => batches.push(batch.clone()),
        }
    }
    is_changed |= empty.is_some();
    batches.extend(empty);
    is_changed.then_some(batches)
}

/// Returns the other records of an uncompressed batch that has superseded ones.
fn remaining_records(batch: &[u8]) -> Option<Vec<RecordView<'_>>> {
    let mut records: Vec<_> = record::Records::new(batch).ok()?.flatten().collect();
    let count = records.len();
    records.retain(|record| record.key != Some(SUPERSEDED_KEY));
    (records.len() < count).then_some(records)
}

/// Returns a Fetch response that is filled up to its size limits, if it ends before a batch that
/// does not fit. Kafka cuts that batch at the limit, whereas a seedlog broker leaves it out.
pub fn with_partial_batches(run: &Run, request: &Request, response: &Response) -> Option<Response> {
    let Request::Fetch(FetchRequest { max_bytes, partitions, .. }) = request else { return None };
    let Response::Fetch(original) = response else { return None };
    let size = original.partitions.iter().map(|fetched| fetched.records.size()).sum();
    let mut space = max_bytes.saturating_sub(size);
    let mut filled = None;
    for (index, (requested, fetched)) in partitions.iter().zip(&original.partitions).enumerate() {
        let length = requested.max_bytes.saturating_sub(fetched.records.size()).min(space);
        if let Some(partial) = start_of_next_batch(run, fetched, length) {
            space -= length;
            let records = Records::Inline([fetched.records.chunks(), &[partial]].concat());
            filled.get_or_insert_with(|| original.clone()).partitions[index].records = records;
        }
    }
    filled.map(Response::Fetch)
}

fn start_of_next_batch(run: &Run, fetched: &FetchedPartition, length: u32) -> Option<Bytes> {
    let (last, _) = record::batches(fetched.records.chunks().last()?).flatten().last()?;
    let (id, _) = locate(run, &fetched.topic, fetched.partition)?;
    let (_, mut later) = checkers(run).leader_log(id, last.last_offset().next())?;
    let next = later.next()?;
    let length = usize::try_from(length).ok()?;
    let is_readable =
        next.last < fetched.last_stable_offset && next.outcome == TransactionOutcome::Visible;
    (is_readable && (1..next.bytes.len()).contains(&length)).then(|| next.bytes.slice(..length))
}

#[cfg(test)]
mod tests {
    use seedlog::ids::{LeaderEpoch, Offset};
    use seedlog::time::Timestamp;

    use super::*;

    /// Compacts batches in which `x` is a superseded record, and describes what remains.
    fn compacted_layout(layout: &str) -> Option<Vec<String>> {
        let mut chunks = Vec::new();
        let mut offset = Offset::ZERO;
        for keys in layout.split(' ') {
            let mut batch = record::Builder::new().at(offset, LeaderEpoch::NONE);
            for key in keys.chars() {
                batch.append(Timestamp(0), (key == 'x').then_some(SUPERSEDED_KEY), None);
                offset = offset.next();
            }
            chunks.push(batch.build());
        }
        Some(compact(&chunks)?.iter().map(describe).collect())
    }

    fn describe(batch: &Bytes) -> String {
        let header = record::BatchHeader::parse(batch).expect("the batch is valid");
        let records = record::Records::new(batch).expect("the batch is not compressed").flatten();
        let offsets: Vec<i64> = records.map(|record| record.offset.0).collect();
        format!("{}-{} {offsets:?}", header.base_offset, header.last_offset())
    }

    #[test]
    fn compaction_keeps_the_offsets_and_ends_a_response_at_a_gap() {
        assert_eq!(compacted_layout("aa a"), None);
        let with_gaps = vec!["0-3 [1, 3]".into(), "4-5 [4]".into()];
        assert_eq!(compacted_layout("xaxa ax a"), Some(with_gaps));
        assert_eq!(compacted_layout("x xx a"), Some(vec!["1-2 []".into()]));
    }
}
