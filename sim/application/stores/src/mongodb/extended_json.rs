//! Reads MongoDB's Extended JSON. It keeps the order of fields, on which indexes depend.

use std::fmt::{self, Formatter};
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::bson::{DECIMAL_BIAS, DECIMAL_SHIFT, Document, Field, UUID, Value, tag, write_name};

/// The calendar repeats after 400 years, which have this many milliseconds.
const CALENDAR_CYCLE: i64 = 146_097 * 86_400_000;

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(i32::try_from(number).map_or(Value::Int64(number), Value::Int32))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        self.visit_i64(number.try_into().map_err(|_| E::custom("the integer is too large"))?)
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Double(number.to_bits()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = sequence.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut document = Document::default();
        while let Some(name) = map.next_key::<String>()? {
            if name.contains('\0') {
                return Err(Error::custom("a field name has a zero character"));
            }
            document.fields.push(Field { name, value: map.next_value()? });
        }
        let name = document.first_name().to_owned();
        typed(document).ok_or_else(|| Error::custom(format!("invalid value of {name}")))
    }
}

/// Converts an object such as `{"$oid": "..."}` to its type, and leaves any other as it is.
fn typed(document: Document) -> Option<Value> {
    let name = document.first_name();
    let value = document.get(name);
    Some(match name {
        "$oid" => Value::ObjectId(HEX.decode(value.text()?.as_bytes()).ok()?.try_into().ok()?),
        "$numberInt" => Value::Int32(value.text()?.parse().ok()?),
        "$numberLong" => Value::Int64(value.integer().or_else(|| value.text()?.parse().ok())?),
        "$numberDouble" => Value::Double(value.text()?.parse::<f64>().ok()?.to_bits()),
        "$numberDecimal" => Value::Decimal(decimal(value.text()?)?),
        "$date" => Value::Date(value.integer().or_else(|| date(value.text()?))?),
        "$uuid" => {
            let digits = value.text()?.replace('-', "");
            let bytes = HEX.decode(digits.as_bytes()).ok().filter(|bytes| bytes.len() == 16)?;
            Value::Binary { subtype: UUID, bytes }
        }
        "$binary" => {
            let subtype = value.get("subType").text().or(document.get("$type").text())?;
            let bytes =
                BASE64_STANDARD.decode(value.get("base64").text().or(value.text())?).ok()?;
            Value::Binary { subtype: u8::from_str_radix(subtype, 16).ok()?, bytes }
        }
        "$timestamp" => {
            let seconds = u32::try_from(value.get("t").integer()?).ok()?;
            let increment = u32::try_from(value.get("i").integer()?).ok()?;
            Value::Timestamp(u64::from(seconds) << 32 | u64::from(increment))
        }
        "$regularExpression" => {
            let mut bytes = Vec::new();
            for part in ["pattern", "options"] {
                write_name(value.get(part).text().filter(|text| !text.contains('\0'))?, &mut bytes);
            }
            Value::Other { tag: tag::REGEX, bytes }
        }
        "$minKey" => Value::Other { tag: tag::MIN_KEY, bytes: Vec::new() },
        "$maxKey" => Value::Other { tag: tag::MAX_KEY, bytes: Vec::new() },
        _ => Value::Document(document),
    })
}

/// Reads an ISO date with an optional time and offset.
fn date(text: &str) -> Option<i64> {
    let mut time = text.get(11..).unwrap_or("00:00:00");
    let mut offset = 0;
    if let Some(sign) = time.find(['+', '-']) {
        let digits = Some(time[sign..].replace(':', "")).filter(|digits| digits.len() == 5)?;
        let number: i64 = digits.parse().ok()?;
        offset = (number / 100 * 60 + number % 100) * 60_000;
        time = &time[..sign];
    }
    // The parser accepts no year before 1970.
    let year: i64 = text.get(..4)?.parse().ok()?;
    let cycles = if year < 1970 { 5 } else { 0 };
    let shifted = format!("{}{}T{time}", year + 400 * cycles, text.get(4..10)?);
    let parsed = humantime::parse_rfc3339_weak(&shifted).ok()?;
    let elapsed = parsed.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(i64::try_from(elapsed.as_millis()).ok()? - cycles * CALENDAR_CYCLE - offset)
}

fn decimal(text: &str) -> Option<u128> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (digits, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let scale = digits.find('.').map_or(0, |point| digits.len() - point - 1);
    let exponent = i64::from(exponent.parse::<i16>().ok()?) - i64::try_from(scale).ok()?;
    let biased = u128::try_from(exponent + DECIMAL_BIAS).ok().filter(|biased| *biased < 0x3000)?;
    let coefficient: u128 = digits.replacen('.', "", 1).parse().ok()?;
    let sign = u128::from(text.starts_with('-'));
    (coefficient < 10_u128.pow(34)).then_some(sign << 127 | biased << DECIMAL_SHIFT | coefficient)
}
