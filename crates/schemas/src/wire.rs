//! Varints, Confluent's framing, and Protobuf without a schema.

use data_encoding::HEXLOWER;
use prost_reflect::prost::encoding::{decode_varint, encode_varint};
use serde_json::{Map, Value};

use crate::limits::{Budget, RECORD_BYTES, SCHEMA_DEPTH};

pub fn write_zigzag(number: i64, out: &mut Vec<u8>) {
    encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

pub fn write_length(length: usize, out: &mut Vec<u8>) {
    write_zigzag(i64::try_from(length).unwrap_or(i64::MAX), out);
}

pub fn read_zigzag(input: &mut &[u8]) -> Option<i64> {
    let raw = decode_varint(input).ok()?;
    Some((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
}

pub fn read_length(input: &mut &[u8]) -> Option<usize> {
    read_zigzag(input)?.try_into().ok()
}

pub fn read_array<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    input.split_off(..N)?.try_into().ok()
}

/// Reads the magic byte and the schema ID.
pub fn read_schema_id(input: &mut &[u8]) -> Option<u32> {
    let [0, id @ ..] = read_array::<5>(input)? else { return None };
    (input.len() <= RECORD_BYTES).then_some(u32::from_be_bytes(id))
}

/// Decodes Protobuf without a schema, or returns `None` unless all bytes parse.
///
/// The keys are field numbers, and a field that occurs twice becomes an array. Numbers are
/// unsigned. A length-delimited field becomes text, a nested message or hex.
pub fn decode_protobuf(bytes: &[u8]) -> Option<Value> {
    let mut budget = Budget::for_record();
    let value = (bytes.len() <= RECORD_BYTES).then(|| message(bytes, 0, &mut budget))?;
    budget.check().ok().and(value)
}

fn message(mut input: &[u8], depth: usize, budget: &mut Budget) -> Option<Value> {
    let mut fields = Map::new();
    while !input.is_empty() {
        budget.consume(0, depth).ok()?;
        let tag = u32::try_from(decode_varint(&mut input).ok()?).ok().filter(|tag| *tag >= 8)?;
        let value = match tag & 7 {
            0 => decode_varint(&mut input).ok()?.into(),
            1 => u64::from_le_bytes(read_array(&mut input)?).into(),
            2 => {
                let length = usize::try_from(decode_varint(&mut input).ok()?).ok()?;
                delimited(input.split_off(..length)?, depth, budget)?
            }
            5 => u32::from_le_bytes(read_array(&mut input)?).into(),
            _ => return None,
        };
        let slot = fields.entry((tag >> 3).to_string()).or_insert(Value::Null);
        if let Some(items) = slot.as_array_mut() {
            items.push(value);
        } else {
            *slot = if slot.is_null() { value } else { vec![slot.take(), value].into() };
        }
    }
    Some(fields.into())
}

fn delimited(bytes: &[u8], depth: usize, budget: &mut Budget) -> Option<Value> {
    let text = str::from_utf8(bytes).ok();
    // Many short strings also parse as a message, and many messages begin with a line feed.
    if text.is_none_or(|text| text.contains(char::is_control))
        && depth < SCHEMA_DEPTH
        && let Some(nested) = message(bytes, depth + 1, budget)
    {
        return Some(nested);
    }
    budget.consume(bytes.len(), depth).ok()?;
    let text = text.filter(|text| text.chars().all(|c| !c.is_control() || c.is_whitespace()));
    let hex = || HEXLOWER.encode(bytes);
    Some(Value::String(text.map_or_else(hex, str::to_owned)))
}
