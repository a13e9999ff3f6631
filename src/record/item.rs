//! The records inside an uncompressed batch.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::Offset;
use crate::record::{BatchError, BatchHeader, Compression, HEADER_BYTES, varint};
use crate::time::Timestamp;

/// A record header: its key (UTF-8 by contract, not validated) and its value.
pub type RecordHeader = (Bytes, Option<Bytes>);

/// One record; keys and values share the batch's bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Record {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

/// One record, borrowed from its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordView<'a> {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// The encoded headers, including their count. Already validated.
    pub headers: &'a [u8],
}

/// An iterator over the records of a batch. See [`Records::new`].
#[derive(Clone, Debug)]
pub struct Records<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
    at: usize,
    left: i32,
    last_delta: i64,
    /// Whether to skip offset validation, because the leader assigns new offsets.
    any_offset: bool,
}

impl<'a> Records<'a> {
    /// Iterates over the records of one batch, stopping after an error. Does not check the CRC.
    ///
    /// # Errors
    /// `Compressed`, or an error for an invalid header.
    pub fn new(batch: &'a [u8]) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(batch)?;
        if header.compression() != Compression::None {
            return Err(BatchError::Compressed);
        }
        Ok(Records::opened(&header, &batch[HEADER_BYTES..header.size()]))
    }

    /// Iterates over decompressed records (see [`crate::record::open`]).
    #[must_use]
    pub fn opened(header: &BatchHeader, records: &'a [u8]) -> Self {
        let left = header.record_count;
        Records { header: *header, bytes: records, at: 0, left, last_delta: -1, any_offset: false }
    }

    /// Like [`Self::opened`], for a client's batch, whose records may have any offsets.
    pub(super) fn of_client(header: &BatchHeader, records: &'a [u8]) -> Self {
        Records { any_offset: true, ..Records::opened(header, records) }
    }

    fn read(&mut self) -> Option<RecordView<'a>> {
        let bytes = self.bytes;
        let size = usize::try_from(varint::read(bytes, &mut self.at)?).ok()?;
        let end = self.at.checked_add(size).filter(|end| *end <= bytes.len())?;
        let bytes = &bytes[..end];
        let mut at = self.at + 1; // the record's attributes, unused
        let timestamp_delta = varint::read(bytes, &mut at)?;
        let offset_delta = varint::read(bytes, &mut at)?;
        let key = read_field(bytes, &mut at)?;
        let value = read_field(bytes, &mut at)?;
        let headers = at;
        for _ in 0..u32::try_from(varint::read(bytes, &mut at)?).ok()? {
            read_field(bytes, &mut at)??;
            read_field(bytes, &mut at)?;
        }
        let in_order = offset_delta > self.last_delta
            && offset_delta <= i64::from(self.header.last_offset_delta);
        if at != end || !(in_order || self.any_offset) {
            return None;
        }
        self.at = end;
        self.last_delta = offset_delta;
        let timestamp = if self.header.is_log_append_time() {
            self.header.max_timestamp
        } else {
            Timestamp(self.header.base_timestamp.0.wrapping_add(timestamp_delta))
        };
        let offset = self.header.base_offset + offset_delta;
        Some(RecordView { offset, timestamp, key, value, headers: &bytes[headers..] })
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<RecordView<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            // Bytes after the last record make the batch invalid.
            let trailing = core::mem::replace(&mut self.at, self.bytes.len()) != self.bytes.len();
            return trailing.then_some(Err(BatchError::Invalid));
        }
        let record = self.read();
        if record.is_none() {
            self.left = 0;
            self.at = self.bytes.len();
            return Some(Err(BatchError::Invalid));
        }
        self.left -= 1;
        record.map(Ok)
    }
}

/// Decodes the records of an uncompressed batch without copying keys and values.
///
/// # Errors
/// `Compressed`, or `Invalid` if the records do not match the header.
pub fn records(batch: &Bytes) -> Result<Vec<Record>, BatchError> {
    let views = Records::new(batch)?;
    // The count is untrusted, so cap the allocation.
    let mut records = Vec::with_capacity(usize::try_from(views.left).unwrap_or(0).min(1024));
    for view in views {
        let view = view?;
        let headers = decode_headers(batch, view.headers).ok_or(BatchError::Invalid)?;
        records.push(Record {
            offset: view.offset,
            timestamp: view.timestamp,
            key: view.key.map(|key| batch.slice_ref(key)),
            value: view.value.map(|value| batch.slice_ref(value)),
            headers,
        });
    }
    Ok(records)
}

/// Validates the records of an uncompressed batch, as a leader does before appending. They must be
/// well formed and have consecutive offsets. With `keyed` (compacted topics), each must have a key.
///
/// # Errors
/// `Invalid`, or an error for an invalid header.
pub fn check_records(batch: &[u8], keyed: bool) -> Result<(), BatchError> {
    let views = Records::new(batch)?;
    let mut next = views.header.base_offset;
    for view in views {
        let view = view?;
        if view.offset != next || (keyed && view.key.is_none()) {
            return Err(BatchError::Invalid);
        }
        next = next.next();
    }
    Ok(())
}

fn decode_headers(batch: &Bytes, bytes: &[u8]) -> Option<Vec<RecordHeader>> {
    let mut at = 0;
    let count = varint::read(bytes, &mut at)?;
    let mut headers = Vec::new();
    for _ in 0..count {
        let key = read_field(bytes, &mut at)??;
        let value = read_field(bytes, &mut at)?;
        headers.push((batch.slice_ref(key), value.map(|value| batch.slice_ref(value))));
    }
    Some(headers)
}

/// Reads a length-prefixed field. Returns `Some(None)` for null (length -1), and `None` if the
/// field is malformed.
#[expect(clippy::option_option, reason = "distinguishes malformed from null")]
fn read_field<'a>(bytes: &'a [u8], at: &mut usize) -> Option<Option<&'a [u8]>> {
    let length = varint::read(bytes, at)?;
    if length == -1 {
        return Some(None);
    }
    let end = at.checked_add(usize::try_from(length).ok()?)?;
    let field = bytes.get(*at..end)?;
    *at = end;
    Some(Some(field))
}
