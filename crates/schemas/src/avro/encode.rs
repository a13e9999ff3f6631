//! JSON values to Avro's binary encoding.

use bigdecimal::{BigDecimal, Signed};
use serde_json::{Map, Value};
use uuid::Uuid;

use super::types::{Avro, DECIMAL_LIMIT, Field, Kind, Logical, ROOT, Type, TypeId, short_name};
use crate::limits::Budget;
use crate::value::{FieldError, epoch_nanos, list, number, text};
use crate::wire::{write_length, write_zigzag};

impl Avro {
    pub fn encode(&self, value: &Value) -> Result<Vec<u8>, FieldError> {
        let budget = Budget::for_record();
        let mut encoder =
            Encoder { types: &self.types, out: Vec::new(), budget, in_default: false };
        encoder.value(ROOT, value, 0)?;
        Ok(encoder.out)
    }
}

struct Encoder<'a> {
    types: &'a [Type],
    out: Vec<u8>,
    budget: Budget,
    /// Defaults are written in the underlying type, not the logical type.
    in_default: bool,
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: &Value, depth: usize) -> Result<(), FieldError> {
        self.budget.consume(value.as_str().map_or(0, str::len), depth)?;
        let ty = &self.types[id];
        match (&ty.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, value, depth + 1)?,
            (Kind::Record(fields), Value::Object(object)) => {
                self.record(fields, object, depth + 1)?
            }
            (Kind::Array(id), Value::Array(items)) => {
                write_length(items.len(), &mut self.out);
                for (index, item) in items.iter().enumerate() {
                    self.value(*id, item, depth + 1).map_err(|error| error.within(index))?;
                }
                if !items.is_empty() {
                    self.out.push(0);
                }
            }
            (Kind::Map(id), Value::Object(entries)) => {
                write_length(entries.len(), &mut self.out);
                for (key, item) in entries {
                    self.budget.consume(key.len(), depth)?;
                    self.bytes(key.as_bytes());
                    self.value(*id, item, depth + 1).map_err(|error| error.within(key))?;
                }
                if !entries.is_empty() {
                    self.out.push(0);
                }
            }
            _ => self.scalar(ty, value).ok_or_else(|| FieldError::expected(describe(ty), value))?,
        }
        Ok(())
    }

    fn record(
        &mut self,
        fields: &[Field],
        object: &Map<String, Value>,
        depth: usize,
    ) -> Result<(), FieldError> {
        let names = || fields.iter().map(|field| &field.name);
        if names().filter(|name| object.contains_key(*name)).count() < object.len()
            && let Some(key) = object.keys().find(|key| names().all(|name| name != *key))
        {
            return Err(FieldError::unknown(key, names()));
        }
        for Field { name, id, default, .. } in fields {
            let outer = self.in_default;
            self.in_default |= !object.contains_key(name);
            let result = match object.get(name).or(default.as_ref()) {
                Some(value) => self.value(*id, value, depth).map_err(|error| error.within(name)),
                None => self.value(*id, &Value::Null, depth).map_err(|_| FieldError::missing(name)),
            };
            self.in_default = outer;
            result?;
        }
        Ok(())
    }

    /// Tries the value as it is, from the closest type on, and then as `{"type": value}`.
    fn union(
        &mut self,
        branches: &[TypeId],
        value: &Value,
        depth: usize,
    ) -> Result<(), FieldError> {
        let types = self.types;
        let branch = |index: usize| &types[branches[index]];
        let mut attempts: Vec<_> = (0..branches.len()).map(|index| (index, value)).collect();
        attempts.sort_by_key(|(index, _)| distance(&branch(*index).kind, value));
        for (key, inner) in value.as_object().filter(|o| o.len() == 1).into_iter().flatten() {
            let find = |form: fn(&str) -> &str| {
                (0..branches.len()).find(|index| form(&branch(*index).name) == key)
            };
            attempts.extend(find(|full| full).or(find(short_name)).map(|index| (index, inner)));
        }
        let start = self.out.len();
        let mut errors = Vec::new();
        for (index, value) in attempts {
            if branch(index).kind == Kind::Null && !value.is_null() {
                continue;
            }
            write_length(index, &mut self.out);
            let Err(error) = self.value(branches[index], value, depth) else { return Ok(()) };
            self.budget.check()?;
            errors.push(error);
            self.out.truncate(start);
        }
        let deepest = errors.into_iter().filter(|e| e.depth() > 0).max_by_key(FieldError::depth);
        let names: Vec<_> = branches.iter().map(|id| describe(&types[*id])).collect();
        Err(deepest.unwrap_or_else(|| FieldError::expected(names.join(" or "), value)))
    }

    fn scalar(&mut self, ty: &Type, value: &Value) -> Option<()> {
        let logical = ty.logical.filter(|_| !(self.in_default && value.is_string()));
        let out = &mut self.out;
        match &ty.kind {
            Kind::Null => value.as_null()?,
            Kind::Boolean => out.push(value.as_bool()?.into()),
            Kind::Int => write_zigzag(i32::try_from(integer(logical, value)?).ok()?.into(), out),
            Kind::Long => write_zigzag(integer(logical, value)?.try_into().ok()?, out),
            Kind::Float => out.extend(number::<f32>(value)?.to_le_bytes()),
            Kind::Double => out.extend(number::<f64>(value)?.to_le_bytes()),
            // A UUID is not checked, because not all serializers check it.
            Kind::String => self.bytes(text(value)?.as_bytes()),
            Kind::Bytes => self.bytes(&binary(logical, value, 0)?),
            Kind::Fixed(size) => {
                self.budget.consume(*size, 0).ok()?;
                out.extend(binary(logical, value, *size).filter(|bytes| bytes.len() == *size)?);
            }
            Kind::Enum { symbols, .. } => {
                write_length(symbols.iter().position(|s| s == value)?, out)
            }
            Kind::Array(_) | Kind::Map(_) | Kind::Union(_) | Kind::Record(_) => return None,
        }
        Some(())
    }

    fn bytes(&mut self, bytes: &[u8]) {
        write_length(bytes.len(), &mut self.out);
        self.out.extend(bytes);
    }
}

/// How much a value has to be converted to become a `kind`.
fn distance(kind: &Kind, value: &Value) -> u8 {
    match (kind, value) {
        (Kind::Int | Kind::Long, Value::Number(number)) if !number.is_f64() => 0,
        (Kind::Enum { .. } | Kind::String, Value::String(_)) => 0,
        (Kind::Record(fields), Value::Object(object)) if fields.len() == object.len() => 0,
        (Kind::Double, Value::Number(_)) | (Kind::Bytes | Kind::Fixed(_), Value::String(_)) => 1,
        (Kind::Float, Value::Number(_)) => 2,
        _ => 3,
    }
}

fn integer(logical: Option<Logical>, value: &Value) -> Option<i128> {
    number(value).or_else(|| match logical? {
        Logical::Timestamp { unit_nanos } => {
            Some(epoch_nanos(value.as_str()?)?.div_euclid(unit_nanos))
        }
        Logical::TimeOfDay { unit_nanos } => {
            Some(epoch_nanos(&format!("1970-01-01T{}Z", value.as_str()?))? / unit_nanos)
        }
        Logical::Uuid | Logical::Decimal { .. } | Logical::BigDecimal => None,
    })
}

fn decimal(text: &str) -> Option<BigDecimal> {
    let exact: BigDecimal =
        (text.len() <= (2 * DECIMAL_LIMIT).into()).then(|| text.parse().ok())??;
    (exact.fractional_digit_count().unsigned_abs() <= DECIMAL_LIMIT.into()).then_some(exact)
}

fn binary(logical: Option<Logical>, value: &Value, width: usize) -> Option<Vec<u8>> {
    let text = text(value)?;
    if logical == Some(Logical::Uuid) {
        return Some(Uuid::try_parse(&text).ok()?.as_bytes().to_vec());
    }
    if logical == Some(Logical::BigDecimal) {
        let (unscaled, scale) = decimal(&text)?.into_bigint_and_exponent();
        let digits = unscaled.to_signed_bytes_be();
        let mut bytes = Vec::new();
        write_length(digits.len(), &mut bytes);
        bytes.extend(digits);
        write_zigzag(scale, &mut bytes);
        return Some(bytes);
    }
    let Some(Logical::Decimal { precision, scale }) = logical else {
        // Avro's JSON encoding has one character for each byte.
        let latin1: Option<_> = text.chars().map(|c| u8::try_from(c).ok()).collect();
        return latin1.or(Some(text.into_bytes()));
    };
    let exact = decimal(&text)?;
    let scaled = exact.with_scale(scale.into());
    if scaled != exact || scaled.digits() > precision.into() {
        return None;
    }
    let bytes = scaled.into_bigint_and_exponent().0.to_signed_bytes_be();
    let sign = if exact.is_negative() { 0xff } else { 0 };
    Some([vec![sign; width.saturating_sub(bytes.len())], bytes].concat())
}

fn describe(ty: &Type) -> String {
    match (&ty.kind, ty.logical) {
        (_, Some(Logical::Uuid)) => "a UUID".into(),
        (_, Some(Logical::Decimal { precision, scale })) => {
            format!("a decimal of up to {precision} digits with {scale} after the point")
        }
        (_, Some(Logical::BigDecimal)) => "a decimal".into(),
        (_, Some(_)) => format!("{} or an RFC 3339 time", ty.name),
        (Kind::Enum { symbols, .. }, _) => format!("one of {}", list(symbols.iter())),
        (Kind::Fixed(size), _) => format!("a string of {size} bytes"),
        (Kind::Record(_), _) => format!("an object with the fields of {}", ty.name),
        _ => ty.name.clone(),
    }
}
