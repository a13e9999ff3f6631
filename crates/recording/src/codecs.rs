//! Kafka's compression codecs for record batches.

use std::io::{self, Read, Write};

use seedlog::record::{Codecs, Compression};

pub const CODECS: Codecs = Codecs {
    compress: |compression, level, records| {
        compress(compression, level, records).expect("compressing into memory should succeed")
    },
    open: |compression, packed, limit| {
        open(compression, packed, limit).map_err(|error| error.to_string())
    },
};

/// The header of the xerial snappy framing, which Java clients write: magic, version 1, and minimum
/// compatible version 1.
const XERIAL: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const XERIAL_BLOCK: usize = 32 << 10;

/// Compresses records. Codecs without levels ignore `level`.
fn compress(compression: Compression, level: Option<i32>, records: &[u8]) -> io::Result<Vec<u8>> {
    match compression {
        Compression::None => Ok(records.to_vec()),
        Compression::Gzip => {
            let level = level.and_then(|level| u32::try_from(level).ok());
            let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
            let mut out = flate2::write::GzEncoder::new(Vec::new(), level);
            out.write_all(records)?;
            out.finish()
        }
        Compression::Snappy => {
            let mut out = XERIAL.to_vec();
            for block in records.chunks(XERIAL_BLOCK) {
                let packed = snap::raw::Encoder::new().compress_vec(block)?;
                let length =
                    u32::try_from(packed.len()).expect("a block should be smaller than 4 GiB");
                out.extend_from_slice(&length.to_be_bytes());
                out.extend_from_slice(&packed);
            }
            Ok(out)
        }
        Compression::Lz4 => {
            let mut out = lz4_flex::frame::FrameEncoder::new(Vec::new());
            out.write_all(records)?;
            out.finish().map_err(io::Error::other)
        }
        Compression::Zstd => {
            zstd::encode_all(records, level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL))
        }
        Compression::Unknown => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Decompresses records. Fails if the result would exceed `limit` bytes.
fn open(compression: Compression, packed: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    match compression {
        Compression::None => Ok(packed.to_vec()),
        Compression::Gzip => read_all(flate2::read::GzDecoder::new(packed), limit),
        Compression::Snappy => match packed.strip_prefix(XERIAL) {
            Some(blocks) => open_blocks(blocks, limit),
            // librdkafka writes a single block without framing.
            None => open_block(packed, limit),
        },
        Compression::Lz4 => read_all(lz4_flex::frame::FrameDecoder::new(packed), limit),
        Compression::Zstd => read_all(zstd::Decoder::with_buffer(packed)?, limit),
        Compression::Unknown => Err(io::ErrorKind::Unsupported.into()),
    }
}

fn too_large(limit: usize) -> io::Error {
    io::Error::other(format!("decompresses to more than {} MiB", limit >> 20))
}

fn read_all(packed: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    let bytes = u64::try_from(limit).expect("the limit should fit in u64");
    packed.take(bytes + 1).read_to_end(&mut out)?;
    if out.len() > limit { Err(too_large(limit)) } else { Ok(out) }
}

fn open_blocks(mut blocks: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    while !blocks.is_empty() {
        let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
        let (length, rest) = blocks.split_first_chunk().ok_or_else(cut)?;
        let length = usize::try_from(u32::from_be_bytes(*length)).expect("u32 should fit in usize");
        let (block, rest) = rest.split_at_checked(length).ok_or_else(cut)?;
        out.extend(open_block(block, limit - out.len())?);
        blocks = rest;
    }
    Ok(out)
}

fn open_block(block: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    // Check the declared size before allocating.
    if snap::raw::decompress_len(block)? > limit {
        return Err(too_large(limit));
    }
    Ok(snap::raw::Decoder::new().decompress_vec(block)?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use proptest::prelude::*;
    use seedlog::client::compression::{compress_produced, open_fetched};
    use seedlog::error::ErrorCode;
    use seedlog::ids::{Offset, TopicRef};
    use seedlog::message::fetch::{FetchResponse, FetchedPartition};
    use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest};
    use seedlog::message::transaction::TransactionVersion;
    use seedlog::message::{Records, Request, Response};
    use seedlog::record::{self, Builder, HEADER_BYTES};
    use seedlog::time::{Duration, Timestamp};

    use super::*;

    const ALL: [Compression; 5] = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];

    fn batch(values: &[&[u8]]) -> Bytes {
        let mut builder = Builder::new();
        values.iter().for_each(|value| builder.append(Timestamp(7), None, Some(value)));
        builder.build()
    }

    fn produced(batch: &Bytes, compression: Compression) -> Bytes {
        let partition = ProducePartition {
            topic: TopicRef::Name("orders".into()),
            partition: 0,
            records: Records::Inline(vec![batch.clone()]),
        };
        let request = Request::Produce(ProduceRequest {
            transactional_id: None,
            version: TransactionVersion::V1,
            acks: Acks::All,
            timeout: Duration::ZERO,
            partitions: vec![partition],
            client_id: None,
        });
        let request = compress_produced(Arc::new(request), compression, CODECS);
        let Request::Produce(produce) = &*request else { panic!("the API should be unchanged") };
        produce.partitions[0].records.chunks()[0].clone()
    }

    fn fetched(chunk: Bytes) -> (Vec<Bytes>, Option<String>) {
        let partition = FetchedPartition {
            topic: TopicRef::Name("orders".into()),
            partition: 4,
            error: ErrorCode::None,
            high_watermark: Offset(9),
            last_stable_offset: Offset(9),
            log_start_offset: Offset(0),
            diverging: None,
            current_leader: None,
            aborted: Vec::new(),
            records: Records::Inline(vec![chunk]),
            preferred_read_replica: None,
        };
        let fetch = FetchResponse::of(vec![partition]);
        let mut response = Arc::new(Response::Fetch(fetch));
        let error = open_fetched(&mut response, CODECS).map(|unreadable| unreadable.to_string());
        let Response::Fetch(fetch) = &*response else { panic!("the API should be unchanged") };
        (fetch.partitions[0].records.chunks().to_vec(), error)
    }

    #[test]
    fn compression_round_trips() {
        let plain = batch(&[&[1; 50_000], b"x", &[3; 90_000]]);
        for compression in ALL {
            let name = compression.name();
            let packed = produced(&plain, compression);
            let header = record::verify(&packed).expect("a whole batch");
            assert_eq!(header.compression(), compression, "{name}");
            let small = compression == Compression::None || packed.len() < plain.len() / 10;
            assert!(small, "{name}: {} bytes", packed.len());
            // Two batches and the truncated start of a third.
            let chunk = [&packed[..], &packed, &packed[..70]].concat().into();
            let (opened, error) = fetched(chunk);
            assert_eq!(error, None, "{name}");
            assert_eq!(opened.concat(), [&plain[..], &plain, &packed[..70]].concat(), "{name}");
        }
    }

    #[test]
    fn unframed_snappy_decompresses() {
        let plain = batch(&[b"from librdkafka"]);
        let header = record::verify(&plain).expect("whole");
        let block = snap::raw::Encoder::new().compress_vec(&plain[HEADER_BYTES..]);
        let packed = record::repack(&header, Compression::Snappy, &block.expect("memory"));
        assert_eq!(fetched(packed), (vec![plain], None));
    }

    #[test]
    fn decompression_stops_at_an_invalid_batch_and_reports_it() {
        let plain = batch(&[b"a", b"b"]);
        let header = record::verify(&plain).expect("whole");
        for compression in &ALL[1..] {
            let name = compression.name();
            let broken =
                record::repack(&header, *compression, b"\xff\xff\xff\xff\x0fno such thing");
            let chunk: Bytes = [&plain[..], &broken, &plain].concat().into();
            let (opened, error) = fetched(chunk);
            assert_eq!(opened, [plain.clone(), [&broken[..], &plain].concat().into()], "{name}");
            let error = error.expect("a reason");
            assert!(error.starts_with(&format!("partition 4, offset 0: {name}: ")), "{error}");
        }
    }

    #[test]
    fn a_corrupt_batch_is_left_unchanged_for_the_crc_check() {
        let packed = produced(&batch(&[&[1; 500]]), Compression::Gzip);
        let mut flipped = packed.to_vec();
        flipped[80] ^= 1;
        let flipped = Bytes::from(flipped);
        assert_eq!(fetched(flipped.clone()), (vec![flipped], None));
    }

    #[test]
    fn decompression_bombs_are_rejected() {
        let limit = 1 << 20;
        for compression in &ALL[1..] {
            let name = compression.name();
            let bomb = compress(*compression, None, &vec![0; limit + 1]).expect("memory");
            let error = open(*compression, &bomb, limit).expect_err(name).to_string();
            assert!(error.contains("decompresses to more than"), "{name}: {error}");
            let whole = compress(*compression, None, &vec![0; limit]).expect("memory");
            assert!(open(*compression, &whole, limit).is_ok(), "{name}");
        }
        let oversized = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
        let error = open(Compression::Snappy, &oversized, limit).expect_err("4 GiB").to_string();
        assert_eq!(error, "decompresses to more than 1 MiB");
    }

    /// A broker compresses during compaction, so a stored recording replays exactly only while
    /// these bytes stay the same. Do not upgrade a codec that changes them.
    #[test]
    fn each_codec_writes_the_same_bytes_as_in_earlier_releases() {
        let record = |id: u32| format!(r#"{{"id":{id},"amount":{}}}"#, id * id % 977);
        let records: String = (0..400).map(record).collect();
        let checksum = |compression: &Compression| {
            let mut crc = flate2::Crc::new();
            crc.update(&compress(*compression, None, records.as_bytes()).expect("memory"));
            crc.sum()
        };
        let checksums = Vec::from_iter(ALL[1..].iter().map(checksum));
        assert_eq!(checksums, [0xb498_ec9e, 0x087f_0480, 0x3635_0034, 0x642d_3cb1]);
    }

    proptest! {
        #[test]
        fn garbage_is_rejected_without_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..300), framed: bool,
        ) {
            let bytes = if framed { [&XERIAL[..], &bytes].concat() } else { bytes };
            for compression in ALL {
                let _ = open(compression, &bytes, 1 << 20);
            }
        }
    }
}
