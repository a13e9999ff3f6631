//! Groups the records of one partition into batches, and encodes them.

use bytes::Bytes;
use seedlog::record::{BatchHeader, Builder, Compression, HEADER_BYTES, repack};
use seedlog::time::Timestamp;
use seedlog_recording::CODECS;

use crate::inputs::{BatchFormat, Input};

const USUAL_BATCH_BYTES: usize = 200_000;
/// The most bytes that a record takes besides its key, value and headers.
const RECORD_OVERHEAD: usize = 24;
const FASTEST_LEVEL: i32 = 1;

/// `max_bytes` is the limit of the topic.
pub fn group(records: Vec<Input>, format: BatchFormat, max_bytes: usize) -> Vec<Vec<Input>> {
    let limit = if format.is_large { max_bytes } else { max_bytes.min(USUAL_BATCH_BYTES) };
    let limit = if format.is_small && !format.is_compacted { 0 } else { limit };
    let groups = if format.is_compacted { with_superseded(records) } else { vec![records] };
    groups.into_iter().flat_map(|records| split(records, limit)).collect()
}

fn split(records: Vec<Input>, limit: usize) -> Vec<Vec<Input>> {
    let mut batches: Vec<Vec<Input>> = Vec::new();
    let mut size = 0;
    for record in records {
        let added = record.size() + RECORD_OVERHEAD;
        match batches.last_mut() {
            Some(batch) if size + added <= limit => batch.push(record),
            Some(_) | None => {
                size = HEADER_BYTES;
                batches.push(vec![record]);
            }
        }
        size += added;
    }
    batches
}

/// Adds records whose removal leaves gaps at the start, inside and at the end of a batch, a missing
/// batch and an empty one. The last batch stays whole, because Kafka never compacts a log's end.
fn with_superseded(mut records: Vec<Input>) -> Vec<Vec<Input>> {
    let Some(last) = records.pop() else { return Vec::new() };
    let gap = vec![last.superseded(); 2];
    let mut first = gap.clone();
    for record in records {
        first.push(record);
        first.extend_from_slice(&gap);
    }
    vec![first, gap.clone(), gap, vec![last]]
}

/// `batch` has the fields of the producer.
pub fn encode(
    mut batch: Builder,
    records: Vec<Input>,
    format: BatchFormat,
    now: Timestamp,
) -> Bytes {
    for Input { key, value, headers, timestamp, .. } in records {
        let headers =
            headers.into_iter().map(|header| (header.name, header.value.map(Bytes::from)));
        let time = timestamp.map_or(now, Timestamp);
        batch.append_with_headers(time, key.as_deref(), value.as_deref(), &Vec::from_iter(headers));
    }
    let plain = if format.is_transactional { batch.transactional() } else { batch }.build();
    if !format.is_compressed || format.is_compacted {
        return plain;
    }
    // Only gzip needs no optional library in the usual clients.
    let header = BatchHeader::parse(&plain).expect("the batch was just built");
    let packed = (CODECS.compress)(Compression::Gzip, Some(FASTEST_LEVEL), &plain[HEADER_BYTES..]);
    repack(&header, Compression::Gzip, &packed)
}
