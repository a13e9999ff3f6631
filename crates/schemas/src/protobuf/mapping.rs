//! Protobuf's JSON mapping. Unlike the one in `prost-reflect`, it names the field in an error,
//! converts leniently, writes maps in a fixed order and limits nested `Any` values.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{self, WireType};
use prost_reflect::{
    Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage,
    Value as Proto,
};
use serde_json::{Map, Value, json};

use super::unknown;
use crate::limits::Budget;
use crate::value::{FieldError, float, items, list, number, text};

pub fn encode(ty: &MessageDescriptor, value: &Value) -> Result<Vec<u8>, FieldError> {
    Mapper(Budget::for_record()).message(ty, value, 0)
}

/// Decodes bytes as the first of these types that leaves the fewest unknown fields.
pub fn decode(types: &[MessageDescriptor], bytes: &[u8]) -> Option<Value> {
    let decoded = types.iter().filter_map(|ty| DynamicMessage::decode(ty.clone(), bytes).ok());
    let mut messages = Vec::from_iter(decoded);
    // With only unknown fields, the bytes are probably a different message.
    messages.retain(|message| {
        message.fields().next().is_some() || message.unknown_fields().next().is_none()
    });
    messages.sort_by_key(|message| message.unknown_fields().count());
    messages.iter().find_map(|message| Mapper(Budget::for_record()).json(message, 0))
}

/// The name of a well-known type that has its own JSON form.
pub fn well_known(ty: &MessageDescriptor) -> Option<&str> {
    let names = ["Any", "Timestamp", "Duration", "FieldMask", "Struct", "Value", "ListValue"];
    ty.full_name().strip_prefix("google.protobuf.").filter(|name| names.contains(name))
}

/// The only field of a wrapper such as `StringValue`.
pub fn wrapped(ty: &MessageDescriptor) -> Option<FieldDescriptor> {
    ty.get_field(1).filter(|_| ty.parent_file().name() == "google/protobuf/wrappers.proto")
}

fn packed_type(any: &MessageDescriptor, url: &str) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(url.rsplit('/').next()?)
}

/// Whether the JSON form of a message is an object with its fields.
fn is_ordinary(ty: &MessageDescriptor) -> bool {
    well_known(ty).is_none() && wrapped(ty).is_none()
}

fn required(ty: &MessageDescriptor) -> impl Iterator<Item = FieldDescriptor> {
    ty.fields().filter(|field| field.cardinality() == Cardinality::Required)
}

type Encoded = Result<Vec<u8>, FieldError>;

struct Mapper(Budget);

impl Mapper {
    fn message(&mut self, ty: &MessageDescriptor, value: &Value, depth: usize) -> Encoded {
        self.0.consume(0, depth)?;
        if let Some(field) = wrapped(ty) {
            return self.fields(ty, &json!({ field.name(): value }), depth);
        }
        match (well_known(ty), number::<i64>(value)) {
            (None, _) => self.fields(ty, value, depth),
            (Some("Any"), _) => {
                let url = value["@type"].as_str().ok_or_else(|| FieldError::missing("@type"))?;
                let mut content = value["value"].clone();
                if let Some(packed) = packed_type(ty, url) {
                    if is_ordinary(&packed) {
                        content = value.clone();
                        content.as_object_mut().and_then(|object| object.remove("@type"));
                    }
                    let bytes = self.message(&packed, &content, depth + 2)?;
                    content = BASE64_STANDARD.encode(bytes).into();
                } else if !content.is_string() {
                    return Err(FieldError::new(format!("unknown type `{url}`; import its file")));
                }
                self.fields(ty, &json!({ "type_url": url, "value": content }), depth)
            }
            (Some("Timestamp"), Some(ms)) => {
                let nanos = ms.rem_euclid(1000) * 1_000_000;
                self.fields(ty, &json!({ "seconds": ms.div_euclid(1000), "nanos": nanos }), depth)
            }
            (Some("Timestamp" | "Duration"), _) if value.is_object() => {
                self.fields(ty, value, depth)
            }
            (Some("Struct"), _) => self.fields(ty, &json!({ "fields": value }), depth),
            (Some("ListValue"), _) => self.fields(ty, &json!({ "values": value }), depth),
            (Some("Value"), _) => self.fields(ty, &tagged(value), depth),
            (Some(name), _) => DynamicMessage::deserialize(ty.clone(), value)
                .map(|message| message.encode_to_vec())
                .map_err(|error| FieldError::expected(format!("a {name} ({error})"), value)),
        }
    }

    fn fields(&mut self, ty: &MessageDescriptor, value: &Value, depth: usize) -> Encoded {
        let mut encoded: BTreeMap<u32, Vec<u8>> = BTreeMap::new();
        let object = value.as_object().ok_or_else(|| FieldError::expected("an object", value))?;
        for (key, value) in object {
            if let Some(number) = unknown::number_in(key)
                && ty.get_field(number).is_none()
                && let Some(bytes) = unknown::encode(key, value)
            {
                encoded.entry(number).or_default().extend(bytes);
                continue;
            }
            let field = ty.get_field_by_name(key).or_else(|| ty.get_field_by_json_name(key));
            let names = ty.fields().map(|field| field.name().to_owned());
            let field = field.ok_or_else(|| FieldError::unknown(key, names))?;
            if value.is_null() && field.kind().as_message().and_then(well_known) != Some("Value") {
                continue;
            }
            if let Some(oneof) = field.containing_oneof()
                && let Some(other) = oneof.fields().find(|f| encoded.contains_key(&f.number()))
            {
                let error = format!("in the same oneof as `{}`; remove one of them", other.name());
                return Err(FieldError::new(error).within(key));
            }
            let bytes = self.field(&field, value, depth + 2).map_err(|error| error.within(key))?;
            encoded.insert(field.number(), bytes);
        }
        match required(ty).find(|field| !encoded.contains_key(&field.number())) {
            Some(field) => Err(FieldError::missing(field.name())),
            None => Ok(Vec::from_iter(encoded.into_values()).concat()),
        }
    }

    fn field(&mut self, field: &FieldDescriptor, value: &Value, depth: usize) -> Encoded {
        let kind = field.kind();
        if field.is_list() && !value.is_array() {
            return Err(FieldError::expected("an array", value));
        }
        let Some(ty) = kind.as_message() else {
            let value = if field.is_list() {
                Proto::List(
                    items(value)
                        .iter()
                        .map(|item| scalar(&kind, item))
                        .collect::<Result<_, _>>()?,
                )
            } else {
                scalar(&kind, value)?
            };
            let mut message = DynamicMessage::new(field.parent_message().clone());
            message.try_set_field(field, value).map_err(FieldError::new)?;
            return Ok(message.encode_to_vec());
        };
        let mut out = Vec::new();
        let mut write = |value: &Value| {
            self.message(ty, value, depth).map(|bytes| embed(field, bytes, &mut out))
        };
        if field.is_map() {
            for (key, item) in
                value.as_object().ok_or_else(|| FieldError::expected("a map", value))?
            {
                write(&json!({ "key": key, "value": item })).map_err(|error| error.within(key))?;
            }
        } else if field.is_list() {
            for (index, item) in items(value).iter().enumerate() {
                write(item).map_err(|error| error.within(index))?;
            }
        } else {
            write(value)?;
        }
        Ok(out)
    }

    fn json(&mut self, message: &DynamicMessage, depth: usize) -> Option<Value> {
        let ty = message.descriptor();
        if (message.unknown_fields().next().is_some() && !is_ordinary(&ty))
            || !required(&ty).all(|f| message.has_field(&f))
        {
            return None;
        }
        match well_known(&ty) {
            Some("Any") => return self.any_json(message, depth),
            Some("Timestamp" | "Duration" | "FieldMask") => {
                return serde_json::to_value(message).ok();
            }
            _ => {}
        }
        let mut object = Map::new();
        for field in ty.fields().filter(|f| !f.supports_presence() || message.has_field(f)) {
            self.0.consume(field.name().len(), depth).ok()?;
            let value = self.field_json(&field.kind(), &message.get_field(&field), depth + 2)?;
            object.insert(field.name().into(), value);
        }
        for field in message.unknown_fields() {
            self.0.consume(0, depth).ok()?;
            unknown::decode(field, &mut object)?;
        }
        if is_ordinary(&ty) {
            return Some(object.into());
        }
        object.remove("null_value");
        Some(object.into_values().next().unwrap_or_default())
    }

    fn any_json(&mut self, any: &DynamicMessage, depth: usize) -> Option<Value> {
        let url = any.get_field_by_number(1)?.as_str()?.to_owned();
        let bytes = any.get_field_by_number(2)?.as_bytes()?.clone();
        self.0.consume(bytes.len(), depth).ok()?;
        let Some(ty) = packed_type(&any.descriptor(), &url) else {
            return Some(json!({ "@type": url, "value": BASE64_STANDARD.encode(bytes) }));
        };
        let content = self.json(&DynamicMessage::decode(ty.clone(), bytes).ok()?, depth + 2)?;
        let mut value = if is_ordinary(&ty) { content } else { json!({ "value": content }) };
        value["@type"] = url.into();
        Some(value)
    }

    fn field_json(&mut self, kind: &Kind, value: &Proto, depth: usize) -> Option<Value> {
        self.0.consume(0, depth).ok()?;
        Some(match value {
            Proto::Bool(flag) => (*flag).into(),
            Proto::I32(number) => (*number).into(),
            Proto::I64(number) => (*number).into(),
            Proto::U32(number) => (*number).into(),
            Proto::U64(number) => (*number).into(),
            Proto::F32(number) => float(number),
            Proto::F64(number) => float(number),
            Proto::String(text) => text.as_str().into(),
            Proto::Bytes(bytes) => BASE64_STANDARD.encode(bytes).into(),
            Proto::EnumNumber(number) => match kind.as_enum()?.get_value(*number) {
                Some(known) => {
                    self.0.consume(known.name().len(), 0).ok().map(|()| known.name())?.into()
                }
                None => (*number).into(),
            },
            Proto::Message(message) => self.json(message, depth)?,
            Proto::List(items) => items
                .iter()
                .map(|item| self.field_json(kind, item, depth))
                .collect::<Option<_>>()?,
            Proto::Map(entries) => {
                let kind = kind.as_message()?.get_field(2)?.kind();
                let mut object = Map::new();
                for (key, item) in BTreeMap::from_iter(entries) {
                    let key = self.field_json(&kind, &key.clone().into(), depth)?;
                    let key = text(&key).unwrap_or_else(|| key.to_string());
                    object.insert(key, self.field_json(&kind, item, depth + 2)?);
                }
                object.into()
            }
        })
    }
}

fn scalar(kind: &Kind, value: &Value) -> Result<Proto, FieldError> {
    let mut expected = None;
    let converted = match kind {
        Kind::Message(_) => None,
        Kind::Double => number(value).map(Proto::F64),
        Kind::Float => number(value).map(Proto::F32),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => number(value).map(Proto::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => number(value).map(Proto::I64),
        Kind::Uint32 | Kind::Fixed32 => number(value).map(Proto::U32),
        Kind::Uint64 | Kind::Fixed64 => number(value).map(Proto::U64),
        Kind::Bool => value.as_bool().or_else(|| value.as_str()?.parse().ok()).map(Proto::Bool),
        Kind::String => text(value).map(Proto::String),
        Kind::Bytes => {
            expected = Some("bytes in base64".into());
            value.as_str().and_then(|text| {
                let text = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
                Some(Proto::Bytes(BASE64_STANDARD_NO_PAD.decode(text).ok()?.into()))
            })
        }
        Kind::Enum(ty) => {
            expected = Some(format!("one of {}", list(ty.values().map(|v| v.name().to_owned()))));
            let named = value.as_str().and_then(|name| ty.get_value_by_name(name));
            named.map(|v| v.number()).or_else(|| number(value)).map(Proto::EnumNumber)
        }
    };
    converted.ok_or_else(|| FieldError::expected(expected.unwrap_or(format!("{kind:?}")), value))
}

fn embed(field: &FieldDescriptor, message: Vec<u8>, out: &mut Vec<u8>) {
    if field.is_group() {
        encoding::encode_key(field.number(), WireType::StartGroup, out);
        out.extend(message);
        encoding::encode_key(field.number(), WireType::EndGroup, out);
    } else {
        encoding::bytes::encode(field.number(), &message, out);
    }
}

/// The fields of a `google.protobuf.Value`.
fn tagged(value: &Value) -> Value {
    let field = match value {
        Value::Null => return json!({ "null_value": 0 }),
        Value::Bool(_) => "bool_value",
        Value::Number(_) => "number_value",
        Value::String(_) => "string_value",
        Value::Array(_) => "list_value",
        Value::Object(_) => "struct_value",
    };
    json!({ field: value })
}
