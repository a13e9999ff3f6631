//! Batches of the metadata log. The value of each record is one encoded metadata record.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::Offset;
use crate::metadata::{Corrupt, MetadataRecord};
use crate::record::{BatchError, RecordView, Records};

impl MetadataRecord {
    /// Decodes the metadata records of a committed data batch, with their offsets.
    ///
    /// # Errors
    /// If the batch or one of its records is malformed.
    pub fn read_batch(batch: &Bytes) -> Result<Vec<(Offset, MetadataRecord)>, Corrupt> {
        let read = |record: Result<RecordView<'_>, BatchError>| {
            let record = record.map_err(|_| Corrupt)?;
            Ok((record.offset, MetadataRecord::decode(record.value.ok_or(Corrupt)?)?))
        };
        Records::new(batch).map_err(|_| Corrupt)?.map(read).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::LeaderEpoch;
    use crate::record::Builder;
    use crate::time::Timestamp;

    #[test]
    fn the_records_of_a_batch_come_with_their_offsets() {
        let mut builder = Builder::new().at(Offset(7), LeaderEpoch(2));
        for _ in 0..2 {
            builder.append(Timestamp(1), None, Some(&MetadataRecord::NoOp.encode()));
        }
        assert_eq!(
            MetadataRecord::read_batch(&builder.build()),
            Ok(alloc::vec![(Offset(7), MetadataRecord::NoOp), (Offset(8), MetadataRecord::NoOp)])
        );
        assert_eq!(MetadataRecord::read_batch(&Bytes::from_static(b"no batch")), Err(Corrupt));
    }
}
