//! Decodes the encodings that hide the contents of a value.
//!
//! The traffic often does not state the type of a value, so encodings are recognized by their
//! structure. Text cannot be mistaken for a binary encoding, because it has no zero bytes.

use super::message::Reader;

pub type Values = Vec<Vec<u8>>;

/// The number of bytes of rows that are kept for a request.
const MAX_CAPTURE: usize = 16 << 20;
const MAX_VALUES: usize = 1 << 20;
const BINARY_COPY_SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";

/// Returns the decoded value, or the elements of a binary array.
pub fn decode(value: &[u8]) -> Values {
    array(value).unwrap_or_else(|| vec![scalar(value)])
}

fn scalar(value: &[u8]) -> Vec<u8> {
    numeric(value).map_or_else(|| unhex(value), String::into_bytes)
}

fn array(value: &[u8]) -> Option<Values> {
    let mut reader = Reader(value);
    let dimensions = reader.u32().filter(|count| (1..=6).contains(count))?;
    let _has_nulls = reader.u32().filter(|&flag| flag <= 1)?;
    let _element_type = reader.u32()?;
    let mut count = 1_usize;
    for _ in 0..dimensions {
        count = count.checked_mul(reader.u32()?)?;
        let _lower_bound = reader.u32()?;
    }
    let elements: Vec<_> = (0..count).map(|_| reader.field()).collect::<Option<_>>()?;
    reader.0.is_empty().then(|| elements.into_iter().flatten().map(scalar).collect())
}

/// Formats a binary numeric whose absolute value is at least 1. Its digits have base 10,000.
fn numeric(value: &[u8]) -> Option<String> {
    let mut reader = Reader(value);
    let count = reader.u16().filter(|&count| count > 0 && value.len() == 8 + 2 * count)?;
    let weight = reader.u16().filter(|&weight| weight < 64)?;
    let sign = reader.u16().filter(|sign| matches!(sign, 0 | 0x4000))?;
    let scale = reader.u16().filter(|&scale| scale < 256)?;
    let mut digits = String::new();
    for _ in 0..count {
        digits += &format!("{:04}", reader.u16().filter(|&digit| digit < 10_000)?);
    }
    let point = 4 * (weight + 1);
    let digits = format!("{digits:0<width$}", width = point + scale);
    let sign = if sign == 0 { "" } else { "-" };
    let whole = digits[..point].trim_start_matches('0');
    Some(format!("{sign}{whole}.{}", &digits[point..point + scale]).trim_end_matches('.').into())
}

/// Decodes hexadecimal bytea of at least 4 bytes, also inside the text of an array or a row.
fn unhex(mut rest: &[u8]) -> Vec<u8> {
    let byte = |pair: &[u8; 2]| {
        let digit = |index: usize| char::from(pair[index]).to_digit(16);
        u8::try_from(digit(0)? * 16 + digit(1)?).ok()
    };
    let mut decoded = Vec::with_capacity(rest.len());
    while let Some(start) = rest.windows(2).position(|pair| pair == b"\\x") {
        let bytes: Vec<u8> = rest[start + 2..].as_chunks::<2>().0.iter().map_while(byte).collect();
        let end = start + 2 + 2 * bytes.len();
        if bytes.len() < 4 {
            decoded.extend(&rest[..end]);
        } else {
            // COPY and arrays double the backslash.
            decoded.extend(rest[..start].strip_suffix(b"\\").unwrap_or(&rest[..start]));
            decoded.extend(bytes);
        }
        rest = &rest[end..];
    }
    decoded.extend(rest);
    decoded
}

/// Collects the rows that a request returns or copies, up to a limit.
#[derive(Default)]
pub struct Capture {
    rows: Vec<u8>,
    copy: Vec<u8>,
    size: usize,
    pub row_count: u64,
}

impl Capture {
    pub fn data_row(&mut self, body: &[u8]) {
        self.row_count += 1;
        let kept = self.limit(body);
        self.rows.extend(kept);
    }

    pub fn copy_data(&mut self, body: &[u8]) {
        let kept = self.limit(body);
        self.copy.extend(kept);
    }

    fn limit<'a>(&mut self, body: &'a [u8]) -> &'a [u8] {
        let kept = body.len().min(MAX_CAPTURE - self.size);
        self.size += kept;
        &body[..kept]
    }

    /// Returns the values of the current statement, and starts the next.
    pub fn finish(&mut self) -> Values {
        let Self { rows, copy, size, .. } = std::mem::take(self);
        self.size = size;
        let mut reader = Reader(&rows);
        if let Some(binary) = copy.strip_prefix(BINARY_COPY_SIGNATURE) {
            reader = Reader(binary);
            let _flags = reader.u32();
            let _extension = reader.field();
        } else if !copy.is_empty() {
            let fields = copy.split(|byte| b"\t\r\n".contains(byte));
            let fields = fields.filter(|field| !matches!(*field, b"" | b"\\N" | b"\\."));
            return fields.map(unhex).take(MAX_VALUES).collect();
        }
        let fields = std::iter::from_fn(|| reader.row()).flatten().flatten();
        fields.flat_map(decode).take(MAX_VALUES).collect()
    }
}
