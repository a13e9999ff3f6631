//! Avro's binary encoding to JSON values.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use serde_json::{Map, Value};
use uuid::Uuid;

use super::types::{Avro, DECIMAL_LIMIT, Kind, Logical, ROOT, Type, TypeId};
use crate::limits::Budget;
use crate::value::float;
use crate::wire::{read_array, read_length, read_zigzag};

impl Avro {
    pub fn decode(&self, input: &[u8]) -> Option<Value> {
        let mut decoder = Decoder { types: &self.types, input, budget: Budget::for_record() };
        decoder.value(ROOT, 0).filter(|_| decoder.input.is_empty())
    }
}

struct Decoder<'a> {
    types: &'a [Type],
    input: &'a [u8],
    budget: Budget,
}

impl<'a> Decoder<'a> {
    fn value(&mut self, id: TypeId, depth: usize) -> Option<Value> {
        self.budget.consume(0, depth).ok()?;
        let ty = &self.types[id];
        let input = &mut self.input;
        Some(match &ty.kind {
            Kind::Null => Value::Null,
            Kind::Boolean => (*input.split_off_first().filter(|byte| **byte < 2)? == 1).into(),
            Kind::Int => i32::try_from(read_zigzag(input)?).ok()?.into(),
            Kind::Long => read_zigzag(input)?.into(),
            Kind::Float => float(f32::from_le_bytes(read_array(input)?)),
            Kind::Double => float(f64::from_le_bytes(read_array(input)?)),
            Kind::String => str::from_utf8(self.bytes()?).ok()?.into(),
            Kind::Bytes => binary(ty.logical, self.bytes()?)?.into(),
            Kind::Fixed(size) => binary(ty.logical, input.split_off(..*size)?)?.into(),
            Kind::Enum { symbols, .. } => {
                let symbol = symbols.get(read_length(input)?)?.as_str()?;
                self.budget.consume(symbol.len(), depth).ok()?;
                symbol.into()
            }
            Kind::Union(branches) => {
                let branch = *branches.get(read_length(input)?)?;
                self.value(branch, depth + 1)?
            }
            Kind::Array(id) => {
                let mut items = Vec::new();
                while let count @ 1.. = self.block()? {
                    for _ in 0..count {
                        items.push(self.value(*id, depth + 1)?);
                    }
                }
                items.into()
            }
            Kind::Map(id) => {
                let mut entries = Map::new();
                while let count @ 1.. = self.block()? {
                    for _ in 0..count {
                        let key = str::from_utf8(self.bytes()?).ok()?;
                        entries.insert(key.into(), self.value(*id, depth + 1)?);
                    }
                }
                entries.into()
            }
            Kind::Record(fields) => {
                let mut object = Map::new();
                for field in fields {
                    self.budget.consume(field.name.len(), depth).ok()?;
                    object.insert(field.name.clone(), self.value(field.id, depth + 1)?);
                }
                object.into()
            }
        })
    }

    /// The number of items in the next block. A negative count is followed by a size.
    fn block(&mut self) -> Option<u64> {
        let count = read_zigzag(&mut self.input)?;
        if count < 0 {
            read_length(&mut self.input)?;
        }
        Some(count.unsigned_abs())
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = read_length(&mut self.input)?;
        self.input.split_off(..length)
    }
}

fn binary(logical: Option<Logical>, mut bytes: &[u8]) -> Option<String> {
    match logical {
        Some(Logical::Uuid) => Some(Uuid::from_slice(bytes).ok()?.to_string()),
        Some(Logical::Decimal { .. } | Logical::BigDecimal)
            if bytes.len() > DECIMAL_LIMIT.into() =>
        {
            None
        }
        Some(Logical::BigDecimal) => {
            let length = read_length(&mut bytes)?;
            let unscaled = BigInt::from_signed_bytes_be(bytes.split_off(..length)?);
            let scale = read_zigzag(&mut bytes)?;
            let is_valid = bytes.is_empty() && scale.unsigned_abs() <= DECIMAL_LIMIT.into();
            is_valid.then(|| BigDecimal::new(unscaled, scale).to_plain_string())
        }
        Some(Logical::Decimal { precision, scale }) => {
            let decimal = BigDecimal::new(BigInt::from_signed_bytes_be(bytes), scale.into());
            (decimal.digits() <= precision.into()).then(|| decimal.to_plain_string())
        }
        _ => Some(bytes.iter().copied().map(char::from).collect()),
    }
}
