//! An Avro schema with all names resolved.

use serde_json::Value;

/// An index into [`Avro::types`].
pub type TypeId = usize;
pub const ROOT: TypeId = 0;

/// Converting a decimal takes quadratic time, so its digits, bytes and scale are limited.
pub const DECIMAL_LIMIT: u16 = 1000;

#[derive(Debug)]
pub struct Avro {
    pub types: Vec<Type>,
    /// The schema as normalized JSON that includes the imported types.
    pub text: String,
}

#[derive(Debug, Default)]
pub struct Type {
    /// The full name of a named type, or else the keyword, such as `long` or `array`.
    pub name: String,
    pub aliases: Vec<Value>,
    pub kind: Kind,
    pub logical: Option<Logical>,
}

#[derive(Debug, Default, PartialEq)]
pub enum Kind {
    #[default]
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum {
        symbols: Vec<Value>,
        has_default: bool,
    },
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Vec<Field>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Logical {
    Uuid,
    Decimal { precision: u16, scale: u16 },
    BigDecimal,
    Timestamp { unit_nanos: i128 },
    TimeOfDay { unit_nanos: i128 },
}

#[derive(Debug, PartialEq)]
pub struct Field {
    pub name: String,
    pub aliases: Vec<Value>,
    pub id: TypeId,
    pub default: Option<Value>,
}

impl Avro {
    pub fn name(&self) -> &str {
        short_name(&self.types[ROOT].name)
    }
}

pub fn short_name(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}
