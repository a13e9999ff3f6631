//! Decodes the values of rows and parameters to the form that they have in the text protocol.

use super::packet::Cursor;

/// `None` is NULL.
pub type Value = Option<Vec<u8>>;

const NULL: u8 = 0xfb;
const UNSIGNED_COLUMN: u8 = 0x20;
const UNSIGNED_PARAMETER: u8 = 0x80;
/// The number of unused bits at the start of a binary row's NULL bitmap.
const ROW_BITMAP_OFFSET: usize = 2;

/// The types that are not length-encoded strings.
mod code {
    pub const TINY: u8 = 1;
    pub const SHORT: u8 = 2;
    pub const LONG: u8 = 3;
    pub const FLOAT: u8 = 4;
    pub const DOUBLE: u8 = 5;
    pub const NULL: u8 = 6;
    pub const TIMESTAMP: u8 = 7;
    pub const LONGLONG: u8 = 8;
    pub const INT24: u8 = 9;
    pub const DATE: u8 = 10;
    pub const TIME: u8 = 11;
    pub const DATETIME: u8 = 12;
    pub const YEAR: u8 = 13;
}

#[derive(Clone, Copy, Debug)]
pub struct Type {
    code: u8,
    is_unsigned: bool,
}

impl Type {
    pub const fn of_parameter([code, flags]: [u8; 2]) -> Type {
        Type { code, is_unsigned: flags & UNSIGNED_PARAMETER != 0 }
    }

    /// Reads a column definition, which ends with the type, the flags, the scale and a filler.
    pub fn of_column(definition: &[u8]) -> Option<Type> {
        let [code, flags, ..] = *definition.last_chunk::<6>()?;
        Some(Type { code, is_unsigned: flags & UNSIGNED_COLUMN != 0 })
    }

    /// Reads a value in the binary protocol.
    pub fn read(self, cursor: &mut Cursor) -> Option<Vec<u8>> {
        let text = match self.code {
            code::NULL => String::new(),
            code::TINY => self.integer(cursor, 1)?,
            code::SHORT | code::YEAR => self.integer(cursor, 2)?,
            code::LONG | code::INT24 => self.integer(cursor, 4)?,
            code::LONGLONG => self.integer(cursor, 8)?,
            code::FLOAT => f32::from_bits(cursor.integer(4)?.try_into().ok()?).to_string(),
            code::DOUBLE => f64::from_bits(cursor.integer(8)?).to_string(),
            code::DATE => date(&mut Cursor(cursor.encoded_string()?)),
            code::TIMESTAMP | code::DATETIME => {
                let mut fields = Cursor(cursor.encoded_string()?);
                format!("{} {}", date(&mut fields), time(&mut fields, 0))
            }
            code::TIME => {
                let mut fields = Cursor(cursor.encoded_string()?);
                let sign = if fields.byte() == Some(1) { "-" } else { "" };
                let days = fields.integer(4).unwrap_or(0);
                format!("{sign}{}", time(&mut fields, days))
            }
            _ => return cursor.encoded_string().map(Vec::from),
        };
        Some(text.into())
    }

    fn integer(self, cursor: &mut Cursor, width: usize) -> Option<String> {
        let unsigned = cursor.integer(width)?;
        let unused_bits = 64 - 8 * width;
        let signed = (unsigned << unused_bits).cast_signed() >> unused_bits;
        Some(if self.is_unsigned { unsigned.to_string() } else { signed.to_string() })
    }
}

/// Reads a date. As in a time, the last fields may be omitted if they are zero.
fn date(fields: &mut Cursor) -> String {
    let [year, month, day] = [2, 1, 1].map(|width| fields.integer(width).unwrap_or(0));
    format!("{year:04}-{month:02}-{day:02}")
}

fn time(fields: &mut Cursor, days: u64) -> String {
    let [hour, minute, second] = [1; 3].map(|width| fields.integer(width).unwrap_or(0));
    let fraction = fields.integer(4).map(|micros| format!(".{micros:06}")).unwrap_or_default();
    format!("{:02}:{minute:02}:{second:02}{fraction}", 24 * days + hour)
}

pub fn is_null(bitmap: &[u8], index: usize) -> bool {
    bitmap[index / 8] & (1 << (index % 8)) != 0
}

pub fn text_row(packet: &[u8]) -> Option<Vec<Value>> {
    let mut cursor = Cursor(packet);
    let mut values = Vec::new();
    while let Some(&first) = cursor.0.first() {
        if first == NULL {
            cursor.byte();
            values.push(None);
        } else {
            values.push(Some(cursor.encoded_string()?.to_vec()));
        }
    }
    Some(values)
}

pub fn binary_row(packet: &[u8], columns: &[Type]) -> Option<Vec<Value>> {
    let mut cursor = Cursor(packet.get(1..)?);
    let bitmap = cursor.take((columns.len() + ROW_BITMAP_OFFSET).div_ceil(8))?;
    let mut values = Vec::new();
    for (index, column) in columns.iter().enumerate() {
        let has_value = !is_null(bitmap, index + ROW_BITMAP_OFFSET);
        values.push(if has_value { Some(column.read(&mut cursor)?) } else { None });
    }
    Some(values)
}

/// Converts a UUID of 16 bytes to the text that it has in records. Other values are unchanged.
pub fn with_uuid_as_text(value: Vec<u8>) -> Vec<u8> {
    let Ok(bytes) = <[u8; 16]>::try_from(&value[..]) else { return value };
    let has_version_and_variant = matches!(bytes[6] >> 4, 1..=8) && bytes[8] >> 6 == 0b10;
    if !has_version_and_variant || str::from_utf8(&bytes).is_ok() {
        return value;
    }
    let mut text = format!("{:032x}", u128::from_be_bytes(bytes));
    for position in [8, 13, 18, 23] {
        text.insert(position, '-');
    }
    text.into()
}
