//! Plausible values for an Avro schema.

use super::types::{Avro, Kind, Logical, ROOT, TypeId};
use crate::template::{ISO_TIME, Member, Shape, Walk};

impl Avro {
    pub fn shape(&self, walk: &mut Walk) -> Option<Shape> {
        self.shape_of(ROOT, "", 0, walk)
    }

    fn shape_of(&self, id: TypeId, field: &str, depth: usize, walk: &mut Walk) -> Option<Shape> {
        walk.visit(field.len(), depth)?;
        let ty = &self.types[id];
        if let Some(logical) = ty.logical {
            return Some(match logical {
                Logical::Uuid => Shape::uuid(),
                Logical::Decimal { precision, scale } => Shape::plain(match precision - scale {
                    0 => "0.{key}",
                    1..5 => "{key}",
                    _ => "{index}",
                }),
                Logical::Timestamp { unit_nanos: 1_000_000 } => Shape::plain("{time}"),
                Logical::Timestamp { unit_nanos: 1000 } => Shape::plain("{time:us}"),
                Logical::Timestamp { .. } => Shape::plain(ISO_TIME),
                Logical::TimeOfDay { .. } | Logical::BigDecimal => Shape::plain("{index}"),
            });
        }
        Some(match &ty.kind {
            Kind::Null => Shape::plain("null"),
            Kind::Boolean => Shape::plain("true"),
            Kind::Int => Shape::integer(field, 32),
            Kind::Long => Shape::integer(field, 64),
            Kind::Float | Kind::Double => Shape::plain("{index}"),
            Kind::String | Kind::Bytes => Shape::text(field),
            Kind::Fixed(size) => {
                walk.visit(*size, depth)?;
                Shape::plain(format!("\"{}\"", "x".repeat(*size)))
            }
            Kind::Enum { symbols, .. } => walk.charge(Shape::symbol(symbols)?)?,
            Kind::Array(id) => {
                Shape::Array(Vec::from_iter(self.shape_of(*id, field, depth + 1, walk)))
            }
            Kind::Map(id) => Shape::map("key", self.shape_of(*id, field, depth + 1, walk)),
            Kind::Union(branches) => {
                let mut branches = branches.clone();
                branches.sort_by_key(|id| self.types[*id].kind == Kind::Null);
                branches.iter().find_map(|id| self.shape_of(*id, field, depth, walk))?
            }
            Kind::Record(fields) => walk.enter(&ty.name, |walk| {
                let mut members = Vec::new();
                for field in fields {
                    let shape = self.shape_of(field.id, &field.name, depth + 1, walk)?;
                    members.push(Member { name: field.name.clone(), shape });
                }
                Some(Shape::Record(members))
            })?,
        })
    }
}
