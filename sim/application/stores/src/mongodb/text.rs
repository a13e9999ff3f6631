//! Converts BSON values to the text in which a test finds tokens, IDs and times.

use std::time::{Duration, SystemTime};

use data_encoding::HEXLOWER;
use serde_json::Value as Json;

use super::bson::{DECIMAL_BIAS, DECIMAL_SHIFT, UUID, Value};

/// The binary subtype of a UUID whose byte order depends on the driver.
const LEGACY_UUID: u8 = 3;
/// The first millisecond of the year 10000.
const MAX_DATE: u64 = 253_402_300_800_000;

/// Returns a value as an SQL column would have it. A document or an array is JSON.
pub fn column(value: &Value) -> Option<Vec<u8>> {
    if let Value::Binary { subtype, bytes } = value
        && uuid(*subtype, bytes).is_none()
    {
        return Some(bytes.clone());
    }
    let json = json(value);
    let text = json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    (!json.is_null()).then(|| text.into_bytes())
}

/// Appends all scalars in a value, and the field names with digits, which may be the keys of a map.
pub fn add_scalars(value: &Value, scalars: &mut Vec<Vec<u8>>) {
    if let Value::Document(document) = value {
        for field in &document.fields {
            if field.name.bytes().any(|byte| byte.is_ascii_digit()) {
                scalars.push(field.name.clone().into_bytes());
            }
            add_scalars(&field.value, scalars);
        }
    } else if let Value::Array(items) = value {
        for item in items {
            add_scalars(item, scalars);
        }
    } else {
        scalars.extend(column(value));
    }
}

/// Returns JSON in which a query can compare decimals with numbers.
pub fn json_with_numbers(value: &Value) -> Json {
    if let Value::Document(document) = value {
        document
            .fields
            .iter()
            .map(|field| (field.name.clone(), json_with_numbers(&field.value)))
            .collect()
    } else if let Value::Array(items) = value {
        items.iter().map(json_with_numbers).collect()
    } else if let Value::Decimal(bits) = value
        && let Ok(number) = decimal(*bits).parse()
    {
        Json::Number(number)
    } else {
        json(value)
    }
}

fn json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Boolean(value) => Json::from(*value),
        Value::Int32(number) => Json::from(*number),
        Value::Int64(number) => Json::from(*number),
        Value::Double(bits) => {
            let mut number = f64::from_bits(*bits);
            if number.fract() != 0.0 {
                number = crate::snapshot::round(number);
            }
            let text = number.to_string();
            text.parse().map_or_else(|_| text.into(), Json::Number)
        }
        Value::Decimal(bits) => decimal(*bits).into(),
        Value::String(text) => text.as_str().into(),
        Value::Document(document) => {
            document.fields.iter().map(|field| (field.name.clone(), json(&field.value))).collect()
        }
        Value::Array(items) => items.iter().map(json).collect(),
        Value::Binary { subtype, bytes } => {
            uuid(*subtype, bytes).unwrap_or_else(|| printable(bytes)).into()
        }
        Value::ObjectId(bytes) => HEXLOWER.encode(bytes).into(),
        Value::Date(time) => u64::try_from(*time).map_or_else(|_| Json::from(*time), date),
        Value::Timestamp(bits) => date((bits >> 32) * 1000),
        Value::Other { bytes, .. } => printable(bytes).into(),
    }
}

/// Escapes bytes so that no escape puts a digit next to a token.
fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for &byte in bytes {
        match byte {
            b' '..=b'~' => text.push(char::from(byte)),
            _ => text += &format!("<{byte:x}>"),
        }
    }
    text
}

fn uuid(subtype: u8, bytes: &[u8]) -> Option<String> {
    let bytes = matches!(subtype, UUID | LEGACY_UUID).then_some(bytes)?;
    let mut bytes = <[u8; 16]>::try_from(bytes).ok()?;
    // Java reverses each half. The bits of the version and the variant show that.
    if subtype == LEGACY_UUID && matches!(bytes[1] >> 4, 1..=8) && bytes[15] >> 6 == 0b10 {
        bytes[..8].reverse();
        bytes[8..].reverse();
    }
    Some([0..4, 4..6, 6..8, 8..10, 10..16].map(|part| HEXLOWER.encode(&bytes[part])).join("-"))
}

fn date(milliseconds: u64) -> Json {
    if milliseconds >= MAX_DATE {
        return milliseconds.into();
    }
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds);
    humantime::format_rfc3339_millis(time).to_string().into()
}

fn decimal(bits: u128) -> String {
    let sign = if bits >> 127 == 1 { "-" } else { "" };
    match bits >> 122 & 0b1_1111 {
        0b1_1111 => return "NaN".into(),
        0b1_1110 => return format!("{sign}Infinity"),
        0b1_1000.. => return "0".into(),
        _ => {}
    }
    let coefficient = bits & ((1 << DECIMAL_SHIFT) - 1);
    let exponent = i64::try_from(bits >> DECIMAL_SHIFT & 0x3fff).unwrap_or(0) - DECIMAL_BIAS;
    match usize::try_from(-exponent) {
        Ok(0) => format!("{sign}{coefficient}"),
        Ok(scale @ 1..=64) => {
            let mut digits = format!("{coefficient:0width$}", width = scale + 1);
            digits.insert(digits.len() - scale, '.');
            format!("{sign}{digits}")
        }
        Ok(_) | Err(_) => format!("{sign}{coefficient}E{exponent}"),
    }
}
