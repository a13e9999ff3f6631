//! The fields that a newer schema has added. In JSON, each is a list under a key with its number
//! and its form, such as `"15:varint": [7]`.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::UnknownField;
use prost_reflect::prost::encoding::{self, WireType, decode_key, decode_varint};
use serde_json::{Map, Value, json};

use crate::value::number;
use crate::wire::read_array;

/// Returns the field number in such a key.
pub fn number_in(key: &str) -> Option<u32> {
    let number = key.split_once(':')?.0.parse().ok()?;
    (encoding::MIN_TAG..=encoding::MAX_TAG).contains(&number).then_some(number)
}

pub fn decode(field: &UnknownField, object: &mut Map<String, Value>) -> Option<()> {
    let mut add = |form: &str, value: Value| {
        let list = object.entry(format!("{}:{form}", field.number())).or_insert(json!([]));
        list.as_array_mut().map(|items| items.push(value))
    };
    let mut encoded = Vec::new();
    field.encode(&mut encoded);
    let mut input = encoded.as_slice();
    match decode_key(&mut input).ok()?.1 {
        WireType::Varint => add("varint", decode_varint(&mut input).ok()?.into()),
        WireType::SixtyFourBit => {
            add("fixed64", u64::from_le_bytes(read_array(&mut input)?).into())
        }
        WireType::ThirtyTwoBit => {
            add("fixed32", u32::from_le_bytes(read_array(&mut input)?).into())
        }
        WireType::LengthDelimited => {
            let _length = decode_varint(&mut input).ok()?;
            match str::from_utf8(input) {
                Ok(text) => add("string", text.into()),
                Err(_) => add("bytes", BASE64_STANDARD.encode(input).into()),
            }
        }
        WireType::StartGroup | WireType::EndGroup => None,
    }
}

pub fn encode(key: &str, list: &Value) -> Option<Vec<u8>> {
    let tag = number_in(key)?;
    let mut out = Vec::new();
    for value in list.as_array()? {
        match key.split_once(':')?.1 {
            "varint" => encoding::uint64::encode(tag, &number(value)?, &mut out),
            "fixed64" => encoding::fixed64::encode(tag, &number(value)?, &mut out),
            "fixed32" => encoding::fixed32::encode(tag, &number(value)?, &mut out),
            "string" => encoding::string::encode(tag, &value.as_str()?.to_owned(), &mut out),
            "bytes" => {
                let bytes = BASE64_STANDARD.decode(value.as_str()?).ok()?;
                encoding::bytes::encode(tag, &bytes, &mut out);
            }
            _ => return None,
        }
    }
    Some(out)
}
