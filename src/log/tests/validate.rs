//! A leader's validation of a client's batch.

use alloc::string::ToString;

use proptest::prelude::*;

use super::*;
use crate::record::{
    BatchHeader, Codecs, Compression, HEADER_BYTES, open, records, repack, verify,
};

/// A fake codec: writes the codec id, then every byte inverted.
const CODECS: Codecs = Codecs {
    compress: |compression, _level, records| {
        let number = u8::try_from(compression.number().unwrap()).unwrap();
        [&[number], &records.iter().map(|byte| !byte).collect::<Vec<u8>>()[..]].concat()
    },
    open: |compression, packed, limit| match packed {
        [number, packed @ ..]
            if Some(i16::from(*number)) == compression.number() && packed.len() <= limit =>
        {
            Ok(packed.iter().map(|byte| !byte).collect())
        }
        _ => Err("garbage".to_string()),
    },
};

pub fn log(set: &[(&str, &str)]) -> Log {
    new(LogConfig { codecs: Some(CODECS), ..config(set) })
}

/// Returns a batch of three records with the timestamps 1000, 3000 and 2000.
fn three() -> Bytes {
    let mut builder = Builder::new();
    for timestamp in [1_000, 3_000, 2_000] {
        builder.append(Timestamp(timestamp), Some(b"k"), Some(b"value"));
    }
    builder.build()
}

/// Returns the same records with a modified header.
fn with_header(batch: &Bytes, claim: impl FnOnce(&mut BatchHeader)) -> Bytes {
    let mut header = verify(batch).unwrap();
    claim(&mut header);
    repack(&header, header.compression(), &batch[HEADER_BYTES..])
}

pub fn packed(batch: &Bytes, compression: Compression) -> Bytes {
    let header = verify(batch).unwrap();
    let records = (CODECS.compress)(compression, None, &batch[HEADER_BYTES..]);
    repack(&header, compression, &records)
}

/// Appends a batch at wall-clock time `wall`, and returns it as stored.
fn stored(log: &mut Log, wall: i64, batch: &Bytes) -> Result<(BatchHeader, Bytes), ErrorCode> {
    let mut out = Effects::new();
    log.append_as_leader(now(wall), LeaderEpoch(3), batch, &mut out)?;
    let appended = out.drain().find_map(|effect| {
        let Effect::Append { batch, .. } = effect else { return None };
        Some(batch)
    });
    let batch = appended.expect("the batch is not a duplicate");
    Ok((verify(&batch).expect("the CRC is valid"), batch))
}

#[test]
fn max_timestamp_is_recomputed_from_the_records() {
    for claimed in [-1, 0, 1_000, i64::MAX] {
        let forged = with_header(&three(), |header| header.max_timestamp = Timestamp(claimed));
        for batch in [forged.clone(), packed(&forged, Compression::Lz4)] {
            let (header, _) = stored(&mut log(&[]), 5_000, &batch).unwrap();
            assert_eq!(header.max_timestamp, Timestamp(3_000), "{claimed}");
        }
    }
}

#[test]
fn timestamp_limits_apply_only_to_create_time() {
    let hour = 3_600_000;
    let before = ("message.timestamp.before.max.ms", "500");
    let by_broker = ("message.timestamp.type", "LogAppendTime");
    for (set, wall, error) in [
        (vec![], 3_000 - hour, None),
        (vec![], 2_999 - hour, Some(ErrorCode::InvalidTimestamp)),
        (vec![], i64::MAX, None),
        (vec![before], 1_500, None),
        (vec![before], 1_501, Some(ErrorCode::InvalidTimestamp)),
        (vec![before, by_broker], 9_000, None),
        (vec![by_broker], -hour, None),
    ] {
        let result = stored(&mut log(&set), wall, &three());
        assert_eq!(result.err(), error, "{set:?} at {wall}");
    }
    let mut no_timestamp = Builder::new();
    no_timestamp.append(Timestamp::NONE, None, Some(b"x"));
    assert!(stored(&mut log(&[before]), 9_000, &no_timestamp.build()).is_ok());
}

#[test]
fn malformed_batches_are_rejected_with_the_right_error() {
    let good = three();
    let mut old = good.to_vec();
    old[16] = 1;
    let mut flipped = good.to_vec();
    flipped[70] ^= 1;
    let zip = packed(&good, Compression::Gzip);
    let twice = repack(&verify(&zip).unwrap(), Compression::Gzip, &{
        let inner = (CODECS.compress)(Compression::Gzip, None, &good[HEADER_BYTES..]);
        (CODECS.compress)(Compression::Gzip, None, &inner)
    });
    for (batch, error) in [
        ([&good[..], &good].concat().into(), ErrorCode::InvalidRecord),
        (old.into(), ErrorCode::InvalidRecord),
        (flipped.into(), ErrorCode::CorruptMessage),
        (with_header(&good, |header| header.base_offset = Offset(7)), ErrorCode::InvalidRecord),
        (with_header(&good, |header| header.record_count = 2), ErrorCode::InvalidRecord),
        (with_header(&good, |header| header.last_offset_delta = 3), ErrorCode::InvalidRecord),
        (twice, ErrorCode::InvalidRecord),
        (repack(&verify(&good).unwrap(), Compression::Zstd, b"garbage"), ErrorCode::InvalidRecord),
    ] {
        assert_eq!(stored(&mut log(&[]), 5_000, &batch).err(), Some(error));
    }
    let without = &mut new(config(&[]));
    assert_eq!(stored(without, 5_000, &zip).err(), Some(ErrorCode::UnsupportedCompressionType));
}

#[test]
fn a_batch_larger_than_a_segment_is_rejected() {
    let result = stored(&mut log(&[("segment.bytes", "80")]), 5_000, &three());
    assert_eq!(result.err(), Some(ErrorCode::RecordListTooLarge));
}

#[test]
fn the_topic_determines_the_compression() {
    let plain = three();
    for (name, target) in [
        ("producer", Compression::Snappy),
        ("uncompressed", Compression::None),
        ("gzip", Compression::Gzip),
        ("snappy", Compression::Snappy),
        ("lz4", Compression::Lz4),
        ("zstd", Compression::Zstd),
    ] {
        let log = &mut log(&[("compression.type", name)]);
        let (header, batch) = stored(log, 5_000, &packed(&plain, Compression::Snappy)).unwrap();
        assert_eq!(header.compression(), target, "{name}");
        let opened = open(&header, &batch, Some(CODECS)).unwrap();
        assert_eq!(*opened, plain[HEADER_BYTES..], "{name}");
    }
}

#[test]
fn records_of_old_clients_get_consecutive_offsets() {
    let record = |value: &[u8]| {
        let mut builder = Builder::new();
        builder.append(Timestamp(1_000), None, Some(value));
        builder.build()[HEADER_BYTES..].to_vec()
    };
    let both = [record(b"a"), record(b"b")].concat();
    let header = verify(&three()).unwrap();
    let header = BatchHeader { record_count: 2, last_offset_delta: 1, ..header };
    let (_, batch) =
        stored(&mut log(&[]), 5_000, &repack(&header, Compression::None, &both)).unwrap();
    let stored: Vec<_> = records(&batch).unwrap();
    assert_eq!(stored.iter().map(|record| record.offset.0).collect::<Vec<_>>(), [0, 1]);
}

proptest! {
    /// Whatever its header contains, a batch is either rejected or stored with a correct header.
    #[test]
    fn no_header_field_is_trusted(
        base in -1_i64..2, last in 0_i32..5, count in 0_i32..5, max: i64, attributes in 0_i16..64,
        compressed: bool,
    ) {
        let plain = with_header(&three(), |header| {
            header.base_offset = Offset(base);
            header.last_offset_delta = last;
            header.record_count = count;
            header.max_timestamp = Timestamp(max);
            // Clear the compression bits: they must match the actual encoding.
            header.attributes = attributes & !7;
        });
        let forged = if compressed {
            let records = (CODECS.compress)(Compression::Zstd, None, &plain[HEADER_BYTES..]);
            let header = BatchHeader::parse(&plain);
            let Ok(header) = header else { return Ok(()) };
            repack(&header, Compression::Zstd, &records)
        } else {
            plain
        };
        if let Ok((header, _)) = stored(&mut log(&[]), 5_000, &forged) {
            let actual = (header.base_offset, header.last_offset_delta, header.record_count);
            prop_assert_eq!(actual, (Offset(0), 2, 3));
            prop_assert_eq!(header.max_timestamp, Timestamp(3_000));
            prop_assert!(!header.is_control() && !header.is_log_append_time());
        }
    }
}
