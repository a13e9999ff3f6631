//! A run-length codec that stands in for all of Kafka's compression types. A new version of a real
//! codec crate could produce different bytes, which would change the run of a seed.

use seedlog::record::{Codecs, Compression};

/// The flag of a repeated run. The codec number is followed by runs: either a length with this bit
/// and one byte to repeat, or a length and that many literal bytes.
const REPEAT_FLAG: u8 = 0x80;
const MAX_RUN: usize = 127;

pub const CODECS: Codecs = Codecs {
    compress: |compression, _level, records| pack(compression, records),
    open: |compression, packed, limit| match unpack(compression, packed, limit) {
        Some(records) => Ok(records),
        None => Err("the data is corrupt or exceeds the size limit".to_owned()),
    },
};

/// Opens both run-length batches and those of real clients. The first byte tells them apart: no
/// real format begins with the number of its codec.
pub const ANY_CODEC: Codecs = Codecs {
    compress: CODECS.compress,
    open: |compression, packed, limit| match packed.first().copied() == number(compression) {
        true => (CODECS.open)(compression, packed, limit),
        false => (seedlog_recording::CODECS.open)(compression, packed, limit),
    },
};

fn number(compression: Compression) -> Option<u8> {
    compression.number().and_then(|number| u8::try_from(number).ok())
}

fn pack(compression: Compression, mut bytes: &[u8]) -> Vec<u8> {
    let mut packed =
        vec![number(compression).expect("the caller passes a concrete compression type")];
    while let Some(first) = bytes.first() {
        let repeated = bytes.iter().take(MAX_RUN).take_while(|byte| *byte == first).count();
        let (flag, length, written) = if repeated > 2 {
            (REPEAT_FLAG, repeated, 1)
        } else {
            let mut triples = bytes.windows(3).take(MAX_RUN);
            let plain = triples.position(|three| three[0] == three[1] && three[1] == three[2]);
            let plain = plain.unwrap_or(bytes.len().min(MAX_RUN));
            (0, plain, plain)
        };
        packed.push(flag | u8::try_from(length).expect("a run is at most 127 bytes long"));
        packed.extend_from_slice(&bytes[..written]);
        bytes = &bytes[length..];
    }
    packed
}

fn unpack(compression: Compression, packed: &[u8], limit: usize) -> Option<Vec<u8>> {
    let (tag, mut packed) = packed.split_first()?;
    let mut records = Vec::new();
    while let Some((head, rest)) = packed.split_first() {
        let length = usize::from(head & !REPEAT_FLAG);
        if head & REPEAT_FLAG == 0 {
            let (plain, rest) = rest.split_at_checked(length)?;
            records.extend_from_slice(plain);
            packed = rest;
        } else {
            let (byte, rest) = rest.split_first()?;
            records.resize(records.len() + length, *byte);
            packed = rest;
        }
        if records.len() > limit {
            return None;
        }
    }
    (number(compression) == Some(*tag)).then_some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_codec_opens_run_length_and_real_data() {
        for compression in
            [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd]
        {
            for codecs in [CODECS, seedlog_recording::CODECS] {
                let packed = (codecs.compress)(compression, None, b"some records");
                assert_eq!((ANY_CODEC.open)(compression, &packed, 99), Ok(b"some records".into()));
            }
        }
    }

    #[test]
    fn data_round_trips_only_with_the_same_compression_type() {
        let mixed: Vec<u8> = (0..200).chain([9; 300]).chain([1, 1, 2, 2, 2, 3]).collect();
        for bytes in [&b""[..], b"a", b"aaabc", b"aabbb", &[7; 1_000], &mixed] {
            let packed = (CODECS.compress)(Compression::Lz4, None, bytes);
            assert_eq!((CODECS.open)(Compression::Lz4, &packed, 1_000).as_deref(), Ok(bytes));
            assert!((CODECS.open)(Compression::Gzip, &packed, 1_000).is_err());
            assert!(packed.len() <= bytes.len() + 2 + bytes.len() / MAX_RUN);
        }
        let packed = (CODECS.compress)(Compression::Zstd, None, &[7; 1_001]);
        assert!(packed.len() < 20 && (CODECS.open)(Compression::Zstd, &packed, 1_000).is_err());
    }
}
