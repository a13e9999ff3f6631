//! The ID that every workload record carries in its value.

use std::fmt;
use std::hash::BuildHasher as _;

use bytes::{BufMut, Bytes, BytesMut};
use rustc_hash::FxBuildHasher;
use seedlog::ids::Offset;
use seedlog::record::{BatchHeader, Records};

use super::naming;

/// Identifies a record by its source (one incarnation of a producer process) and its number, which
/// counts that source's sends from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId {
    pub source: u32,
    pub number: u64,
}

/// The first byte of a value that carries an ID.
const PREFIX: u8 = b'#';
const PADDING: u8 = b'.';
/// The size of the marker byte, source and number.
const SIZE: usize = 1 + 4 + 8;

impl RecordId {
    /// Returns a value of at least `size` bytes that carries this ID.
    #[must_use]
    pub fn to_value(self, size: usize) -> Bytes {
        let mut value = BytesMut::with_capacity(size.max(SIZE));
        value.put_u8(PREFIX);
        value.put_u32(self.source);
        value.put_u64(self.number);
        value.resize(size.max(SIZE), PADDING);
        value.freeze()
    }

    /// Returns the index of the producer, regardless of its incarnation.
    pub(super) fn producer(self) -> u32 {
        self.source / naming::INCARNATIONS
    }

    /// Decodes the ID in a value. Returns `None` if the value is not from a workload.
    #[must_use]
    pub fn of(value: &[u8]) -> Option<Self> {
        let (prefix, rest) = value.split_first()?;
        if *prefix != PREFIX
            || value.len() < SIZE
            || value.get(SIZE).is_some_and(|it| *it != PADDING)
        {
            return None;
        }
        let source = u32::from_be_bytes(rest.get(..4)?.try_into().ok()?);
        let number = u64::from_be_bytes(rest.get(4..12)?.try_into().ok()?);
        // The bounds are those of a `Tag`. Text never meets them, because it has no zero bytes.
        (source < 1 << 24 && number < 1 << 40).then_some(RecordId { source, number })
    }

    /// Returns the IDs in an uncompressed data batch, with their offsets.
    pub fn in_batch(batch: &Bytes) -> impl Iterator<Item = (RecordId, Offset)> {
        let data = BatchHeader::parse(batch).is_ok_and(|header| !header.is_control());
        let records = Records::new(batch).into_iter().filter(move |_| data).flatten().flatten();
        records.filter_map(|record| Some((RecordId::of(record.value?)?, record.offset)))
    }
}

/// Formats the third record of producer p1 as `p1 #3`, or as `p1.2 #3` in its second incarnation.
impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} #{}", naming::producer(self.source), self.number)
    }
}

/// Identifies a record by its ID, or by a hash of its content if it has no ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag(u64);

impl Tag {
    #[must_use]
    pub fn of(key: Option<&Bytes>, value: Option<&Bytes>) -> Self {
        match value.and_then(|value| RecordId::of(value)) {
            Some(record) => record.into(),
            None => Tag(FxBuildHasher.hash_one((key, value))),
        }
    }

    /// Returns the ID of a record that has one. For other records the result is meaningless.
    #[must_use]
    pub fn record(self) -> RecordId {
        let source = u32::try_from(self.0 >> 40).expect("the shift leaves 24 bits");
        RecordId { source, number: self.0 & ((1 << 40) - 1) }
    }

    /// Returns a 32-bit hash for comparing records at the same offset.
    #[must_use]
    pub fn mixed(self) -> u32 {
        let mixed = FxBuildHasher.hash_one(self) >> 32;
        u32::try_from(mixed).expect("the shift leaves 32 bits")
    }
}

impl From<RecordId> for Tag {
    fn from(record: RecordId) -> Self {
        // The number fits in 40 bits, because no session sends more records.
        Tag(u64::from(record.source) << 40 | record.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_round_trips_and_other_values_have_no_id() {
        let id = RecordId { source: 7, number: 1 << 39 };
        assert_eq!(RecordId::of(&id.to_value(0)), Some(id));
        assert_eq!(id.to_value(100).len(), 100);
        assert_eq!(RecordId::of(b"hello, world and more"), None);
        assert_eq!(RecordId::of(b""), None);
        assert_eq!(RecordId::of(b"#123"), None);
        assert_eq!(RecordId::of(b"#hashtag 2026"), None);
    }
}
