//! Validates the records of a producer's batch without trusting its header.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::ids::Offset;
use crate::record::builder::write_record;
use crate::record::{BatchHeader, RecordView, Records};
use crate::time::Timestamp;

/// A topic's requirements for each record.
#[derive(Clone, Debug)]
pub struct RecordRequirements {
    /// Compacted topics need keys.
    pub keyed: bool,
    /// The range of accepted timestamps, or `None` if the broker sets them.
    pub timestamps: Option<RangeInclusive<i64>>,
}

/// Facts computed from a batch's records, which its header must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordSummary {
    pub max_timestamp: Timestamp,
    /// Whether the offsets are consecutive from 0. Some old clients use other offsets.
    pub is_numbered: bool,
}

/// Validates the decompressed records of a producer's batch.
///
/// # Errors
/// `INVALID_RECORD` if the records are malformed, differ in number from the header, or lack a
/// required key. `INVALID_TIMESTAMP` if a timestamp is out of range.
pub fn survey(
    header: &BatchHeader,
    records: &[u8],
    requirements: &RecordRequirements,
) -> Result<RecordSummary, ErrorCode> {
    let mut max_timestamp = Timestamp::NONE;
    let mut next = Offset::ZERO;
    let mut is_numbered = true;
    let mut out_of_range = false;
    let mut unkeyed = false;
    for record in Records::of_client(header, records) {
        let record = record?;
        max_timestamp = max_timestamp.max(record.timestamp);
        is_numbered &= record.offset == next;
        next = next.next();
        unkeyed |= requirements.keyed && record.key.is_none();
        let taken = requirements.timestamps.as_ref();
        out_of_range |= record.timestamp != Timestamp::NONE
            && taken.is_some_and(|taken| !taken.contains(&record.timestamp.0));
    }
    if out_of_range {
        return Err(ErrorCode::InvalidTimestamp);
    }
    if unkeyed {
        Err(ErrorCode::InvalidRecord)
    } else {
        Ok(RecordSummary { max_timestamp, is_numbered })
    }
}

/// Re-encodes validated records with consecutive offsets.
///
/// # Panics
/// If a record is malformed. Call [`survey`] first.
#[must_use]
pub fn number(header: &BatchHeader, records: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(records.len());
    let mut offset = header.base_offset;
    for record in Records::of_client(header, records) {
        let record = record.expect("the records were validated");
        write_record(&mut out, header, &RecordView { offset, ..record });
        offset = offset.next();
    }
    out
}
