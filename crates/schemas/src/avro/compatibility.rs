//! Avro's schema resolution: whether a reader can read everything that a writer can write.

use std::collections::BTreeMap;

use super::types::{Avro, Field, Kind, ROOT, TypeId, short_name};
use crate::limits::Budget;
use crate::value::FieldError;

impl Avro {
    pub fn can_read(&self, writer: &Avro) -> Result<(), FieldError> {
        let budget = Budget::for_record();
        Check { reader: self, writer, assumed: Vec::new(), budget }.types(ROOT, ROOT, 0)
    }
}

struct Check<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// The pairs of records that are being checked or have passed.
    assumed: Vec<[TypeId; 2]>,
    budget: Budget,
}

impl Check<'_> {
    fn types(&mut self, read: TypeId, written: TypeId, depth: usize) -> Result<(), FieldError> {
        self.budget.consume(0, depth)?;
        let reader = &self.reader.types[read];
        let writer = &self.writer.types[written];
        let aliases = reader.aliases.iter().filter_map(|alias| alias.as_str());
        let same_name =
            aliases.chain([&*reader.name]).any(|name| short_name(name) == short_name(&writer.name));
        let mismatch =
            || FieldError::new(format!("{} cannot be read as {}", writer.name, reader.name));
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(ids)) => ids.iter().try_for_each(|id| self.types(read, *id, depth + 1)),
            (Kind::Union(ids), _) => {
                let mut errors = Vec::new();
                for id in ids {
                    let Err(error) = self.types(*id, written, depth + 1) else { return Ok(()) };
                    errors.push(error);
                }
                Err(errors.into_iter().max_by_key(FieldError::depth).unwrap_or_else(mismatch))
            }
            (Kind::Long, Kind::Int)
            | (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::String, Kind::Bytes)
            | (Kind::Bytes, Kind::String) => Ok(()),
            _ if !same_name => Err(mismatch()),
            (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => {
                self.types(*a, *b, depth + 1)
            }
            (Kind::Enum { symbols: known, has_default }, Kind::Enum { symbols, .. }) => {
                let unknown = symbols.iter().find(|symbol| !has_default && !known.contains(symbol));
                unknown.map_or(Ok(()), |symbol| {
                    Err(FieldError::new(format!("the reader lacks the symbol {symbol}")))
                })
            }
            (Kind::Record(_), _) if self.assumed.contains(&[read, written]) => Ok(()),
            (Kind::Record(reader_fields), Kind::Record(given)) => {
                let before = self.assumed.len();
                self.assumed.push([read, written]);
                self.fields(reader_fields, given, depth + 1)
                    .inspect_err(|_| self.assumed.truncate(before))
            }
            (a, b) if a == b => Ok(()),
            _ => Err(mismatch()),
        }
    }

    fn fields(
        &mut self,
        reader_fields: &[Field],
        given: &[Field],
        depth: usize,
    ) -> Result<(), FieldError> {
        let given: BTreeMap<_, _> = given.iter().map(|field| (&*field.name, field.id)).collect();
        for field in reader_fields {
            let by_alias = || field.aliases.iter().find_map(|alias| given.get(alias.as_str()?));
            let result = match given.get(&*field.name).or_else(by_alias) {
                Some(id) => self.types(field.id, *id, depth),
                None if field.default.is_some() => Ok(()),
                None => Err(FieldError::new("only the reader has it; give it a default")),
            };
            result.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }
}
