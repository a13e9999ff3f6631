//! Divides the content of an object or a file into its records.

use std::io::{BufRead, Read};

use flate2::read::MultiGzDecoder;
use serde_json::Value;

const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";
const MAX_BYTES: usize = 256 << 20;

/// Returns a decoder if a stream starts as gzip or zstd does.
pub fn decoder_for<'a>(mut stream: impl BufRead + 'a) -> Option<Box<dyn Read + 'a>> {
    let start = stream.fill_buf().ok()?;
    if start.starts_with(GZIP_MAGIC) {
        Some(Box::new(MultiGzDecoder::new(stream)))
    } else if start.starts_with(ZSTD_MAGIC) {
        Some(Box::new(zstd::Decoder::with_buffer(stream).ok()?))
    } else {
        None
    }
}

fn decompress(decoder: impl Read, is_complete: bool) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    let result = decoder.take(u64::try_from(MAX_BYTES + 1).ok()?).read_to_end(&mut plain);
    (plain.len() <= MAX_BYTES && (result.is_ok() || !is_complete)).then_some(plain)
}

/// Returns the elements of a JSON array, a whole JSON document, or else the lines of a text.
/// It may be compressed with gzip or zstd. Returns `None` for any other format.
pub fn records_in(content: &[u8]) -> Option<Vec<Vec<u8>>> {
    split(content, true)
}

/// Does the same for the start of a stream that is still being written.
pub fn records_so_far(content: &[u8]) -> Option<Vec<Vec<u8>>> {
    split(content, false)
}

fn split(content: &[u8], is_complete: bool) -> Option<Vec<Vec<u8>>> {
    let plain = match decoder_for(content) {
        Some(decoder) => &decompress(decoder, is_complete)?,
        None => content,
    };
    if plain.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()) {
        return None;
    }
    let plain = plain.strip_prefix(b"\xef\xbb\xbf").unwrap_or(plain);
    Some(match serde_json::from_slice(plain) {
        Ok(Value::Array(items)) => items.iter().map(|item| item.to_string().into()).collect(),
        Ok(_) => vec![plain.trim_ascii().into()],
        Err(_) => {
            let lines = plain.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
            lines.filter(|line| !line.is_empty()).map(Vec::from).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use flate2::read::GzEncoder;

    use super::*;

    #[test]
    fn text_is_read_in_each_form() {
        let expected = Some(vec![br#"{"a":1}"#.to_vec(), br#"{"a":2}"#.to_vec()]);
        let lines = &b"{\"a\":1}\r\n{\"a\":2}\n"[..];
        let gzip = decompress(GzEncoder::new(lines, flate2::Compression::fast()), true).unwrap();
        let zstd = zstd::encode_all(lines, 1).unwrap();
        for content in [lines, &gzip, &zstd, b"[{\"a\": 1},\n {\"a\": 2}]"] {
            assert_eq!(records_in(content), expected);
        }
        let truncated = &gzip[..gzip.len() - 4];
        assert_eq!([records_in(truncated), records_so_far(truncated)], [None, expected]);
        assert_eq!(records_in(b"PAR1\x15\x04731900000"), None);
    }
}
