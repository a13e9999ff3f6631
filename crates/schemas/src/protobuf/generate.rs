//! Plausible values for a Protobuf message.

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use super::mapping::{well_known, wrapped};
use crate::template::{ISO_TIME, Member, Shape, Walk};

pub fn shape(ty: &MessageDescriptor, name: &str, depth: usize, walk: &mut Walk) -> Option<Shape> {
    if let Some(field) = wrapped(ty) {
        return single(&field.kind(), name, depth + 1, walk);
    }
    Some(Shape::plain(match well_known(ty).unwrap_or(ty.full_name()) {
        "google.type.Date" | "google.type.DateTime" => r#"{ "year": 2025, "month": 1, "day": 15 }"#,
        "google.type.TimeOfDay" => r#"{ "hours": {key} }"#,
        "google.type.Money" => r#"{ "currency_code": "USD", "units": {index} }"#,
        "google.type.TimeZone" => r#"{ "id": "UTC" }"#,
        "google.type.PhoneNumber" => r#"{ "e164_number": "+1202555010{key}" }"#,
        "google.type.Color" => r#"{ "red": 0.{key} }"#,
        "google.type.Decimal" => r#"{ "value": "{index}" }"#,
        "confluent.type.Decimal" => r#"{ "value": "AQ==" }"#,
        other if well_known(ty).is_none() => {
            return walk.enter(other, |walk| record(ty, depth + 1, walk));
        }
        "Timestamp" => ISO_TIME,
        "Duration" => r#""{index}s""#,
        "Struct" | "Value" => r#"{ "key": "value-{key}" }"#,
        "ListValue" => "[{index}]",
        _ => return None,
    }))
}

fn record(ty: &MessageDescriptor, depth: usize, walk: &mut Walk) -> Option<Shape> {
    let mut members = Vec::new();
    let mut filled = Vec::new();
    for field in ty.fields() {
        if field.containing_oneof().is_some_and(|oneof| filled.contains(&oneof)) {
            continue;
        }
        if let Some(shape) = field_shape(&field, depth, walk) {
            filled.extend(field.containing_oneof());
            members.push(Member { name: field.name().into(), shape });
        } else if field.cardinality() == Cardinality::Required {
            return None;
        }
    }
    Some(Shape::Record(members))
}

fn field_shape(field: &FieldDescriptor, depth: usize, walk: &mut Walk) -> Option<Shape> {
    let kind = field.kind();
    if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
        let key = if entry.get_field(1)?.kind() == Kind::Bool { "true" } else { "1" };
        let value = single(&entry.get_field(2)?.kind(), field.name(), depth + 1, walk);
        return Some(Shape::map(key, value));
    }
    let shape = single(&kind, field.name(), depth, walk)?;
    Some(if field.is_list() { Shape::Array(vec![shape]) } else { shape })
}

fn single(kind: &Kind, name: &str, depth: usize, walk: &mut Walk) -> Option<Shape> {
    walk.visit(name.len(), depth)?;
    Some(match kind {
        Kind::Double | Kind::Float => Shape::plain("{index}"),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 | Kind::Uint32 | Kind::Fixed32 => {
            Shape::integer(name, 32)
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64 => {
            Shape::integer(name, 64)
        }
        Kind::Bool => Shape::plain("true"),
        Kind::String => Shape::text(name),
        Kind::Bytes => Shape::plain(r#""ZGF0YQ==""#),
        Kind::Enum(ty) => {
            let symbols: Vec<_> = ty.values().map(|value| value.name().into()).collect();
            walk.charge(Shape::symbol(&symbols)?)?
        }
        Kind::Message(ty) => shape(ty, name, depth, walk)?,
    })
}
