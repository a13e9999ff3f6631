//! Reads and writes BSON, as bsonspec.org defines it. Encoding keeps every decoded value as it was.

/// The server accepts 200 levels, and its responses add a few.
const MAX_DEPTH: usize = 220;

/// The type bytes of elements.
pub mod tag {
    pub const DOUBLE: u8 = 0x01;
    pub const STRING: u8 = 0x02;
    pub const DOCUMENT: u8 = 0x03;
    pub const ARRAY: u8 = 0x04;
    pub const BINARY: u8 = 0x05;
    pub const UNDEFINED: u8 = 0x06;
    pub const OBJECT_ID: u8 = 0x07;
    pub const BOOLEAN: u8 = 0x08;
    pub const DATE: u8 = 0x09;
    pub const NULL: u8 = 0x0a;
    pub const REGEX: u8 = 0x0b;
    pub const POINTER: u8 = 0x0c;
    pub const CODE: u8 = 0x0d;
    pub const SYMBOL: u8 = 0x0e;
    pub const CODE_WITH_SCOPE: u8 = 0x0f;
    pub const INT32: u8 = 0x10;
    pub const TIMESTAMP: u8 = 0x11;
    pub const INT64: u8 = 0x12;
    pub const DECIMAL: u8 = 0x13;
    pub const MAX_KEY: u8 = 0x7f;
    pub const MIN_KEY: u8 = 0xff;
}

/// The binary subtype of a UUID.
pub const UUID: u8 = 4;
/// The position and the bias of the exponent of a decimal.
pub const DECIMAL_SHIFT: u32 = 113;
pub const DECIMAL_BIAS: i64 = 6176;

/// Creates a document from `name => value` pairs.
macro_rules! document {
    ($($name:expr => $value:expr),* $(,)?) => {
        $crate::mongodb::bson::Document::default()$(.with($name, $value))*
    };
}
pub(super) use document;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Null,
    Boolean(bool),
    Int32(i32),
    Int64(i64),
    /// The bits of the number.
    Double(u64),
    Decimal(u128),
    String(String),
    Document(Document),
    Array(Vec<Value>),
    Binary {
        subtype: u8,
        bytes: Vec<u8>,
    },
    ObjectId([u8; 12]),
    /// Milliseconds since 1970.
    Date(i64),
    Timestamp(u64),
    /// A rare type, or a string that is not UTF-8, in its encoded form.
    Other {
        tag: u8,
        bytes: Vec<u8>,
    },
}

macro_rules! convert {
    ($($source:ty => $variant:ident),*) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Value {
                Value::$variant(value.into())
            }
        }
    )*};
}
convert!(bool => Boolean, i32 => Int32, i64 => Int64, &str => String, String => String);
convert!(Document => Document, Vec<Value> => Array);

impl Value {
    pub fn text(&self) -> Option<&str> {
        if let Value::String(text) = self { Some(text) } else { None }
    }

    pub const fn document(&self) -> Option<&Document> {
        if let Value::Document(document) = self { Some(document) } else { None }
    }

    /// Returns the items of an array. Any other value has none.
    pub fn items(&self) -> &[Value] {
        if let Value::Array(items) = self { items } else { &[] }
    }

    /// Returns a field of a document, or `Null`.
    pub fn get(&self, name: &str) -> &Value {
        self.document().map_or(&Value::Null, |document| document.get(name))
    }

    pub fn integer(&self) -> Option<i64> {
        if let Value::Int32(number) = self {
            Some(i64::from(*number))
        } else if let Value::Int64(number) = self {
            Some(*number)
        } else if let Value::Double(bits) = self {
            f64::from_bits(*bits).to_string().parse().ok()
        } else {
            None
        }
    }

    pub fn count(&self) -> Option<usize> {
        self.integer()?.try_into().ok()
    }

    pub fn is_true(&self) -> bool {
        *self == Value::Boolean(true) || self.integer().is_some_and(|number| number != 0)
    }

    const fn tag(&self) -> u8 {
        match self {
            Value::Null => tag::NULL,
            Value::Boolean(_) => tag::BOOLEAN,
            Value::Int32(_) => tag::INT32,
            Value::Int64(_) => tag::INT64,
            Value::Double(_) => tag::DOUBLE,
            Value::Decimal(_) => tag::DECIMAL,
            Value::String(_) => tag::STRING,
            Value::Document(_) => tag::DOCUMENT,
            Value::Array(_) => tag::ARRAY,
            Value::Binary { .. } => tag::BINARY,
            Value::ObjectId(_) => tag::OBJECT_ID,
            Value::Date(_) => tag::DATE,
            Value::Timestamp(_) => tag::TIMESTAMP,
            Value::Other { tag, .. } => *tag,
        }
    }

    fn encode_element(&self, name: &str, output: &mut Vec<u8>) {
        output.push(self.tag());
        write_name(name, output);
        match self {
            Value::Null => {}
            Value::Boolean(value) => output.push(u8::from(*value)),
            Value::Int32(number) => output.extend(&number.to_le_bytes()),
            Value::Int64(number) | Value::Date(number) => output.extend(&number.to_le_bytes()),
            Value::Double(bits) | Value::Timestamp(bits) => output.extend(&bits.to_le_bytes()),
            Value::Decimal(bits) => output.extend(&bits.to_le_bytes()),
            Value::String(text) => {
                output.extend(&length_bytes(text.len() + 1));
                write_name(text, output);
            }
            Value::Document(document) => document.encode(output),
            Value::Array(items) => write_sized(output, |output| {
                for (index, item) in items.iter().enumerate() {
                    item.encode_element(&index.to_string(), output);
                }
                output.push(0);
            }),
            Value::Binary { subtype, bytes } => {
                output.extend(&length_bytes(bytes.len()));
                output.push(*subtype);
                output.extend(bytes);
            }
            Value::ObjectId(bytes) => output.extend(bytes),
            Value::Other { bytes, .. } => output.extend(bytes),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    pub name: String,
    pub value: Value,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Document {
    pub fields: Vec<Field>,
}

impl Document {
    /// Returns a field, or `Null`.
    pub fn get(&self, name: &str) -> &Value {
        for field in &self.fields {
            if field.name == name {
                return &field.value;
            }
        }
        &Value::Null
    }

    pub fn has(&self, name: &str) -> bool {
        !matches!(self.get(name), Value::Null)
    }

    /// Returns the name of the first field, which is that of a command or an operator.
    pub fn first_name(&self) -> &str {
        self.fields.first().map_or("", |field| &field.name)
    }

    pub fn set(&mut self, name: &str, value: Value) {
        match self.fields.iter_mut().find(|field| field.name == name) {
            Some(field) => field.value = value,
            None => self.fields.push(Field { name: name.into(), value }),
        }
    }

    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Document {
        self.set(name, value.into());
        self
    }

    pub fn remove(&mut self, name: &str) -> Option<Value> {
        let index = self.fields.iter().position(|field| field.name == name)?;
        Some(self.fields.remove(index).value)
    }

    pub fn encode(&self, output: &mut Vec<u8>) {
        self.encode_without(&[], output);
    }

    pub fn encode_without(&self, omitted: &[String], output: &mut Vec<u8>) {
        write_sized(output, |output| {
            for field in self.fields.iter().filter(|field| !omitted.contains(&field.name)) {
                field.value.encode_element(&field.name, output);
            }
            output.push(0);
        });
    }
}

fn length_bytes(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes()
}

pub fn write_name(name: &str, output: &mut Vec<u8>) {
    output.extend_from_slice(name.as_bytes());
    output.push(0);
}

/// Writes a length that includes itself, and then the content.
pub fn write_sized(output: &mut Vec<u8>, write_content: impl FnOnce(&mut Vec<u8>)) {
    let start = output.len();
    output.extend(&[0; 4]);
    write_content(output);
    let length = length_bytes(output.len() - start);
    output[start..start + 4].copy_from_slice(&length);
}

/// The bytes that remain to be read. Each method returns `None` if they are malformed.
#[derive(Clone, Copy)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    pub fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn length(&mut self) -> Option<usize> {
        self.u32()?.try_into().ok()
    }

    pub fn name(&mut self) -> Option<&'a str> {
        let name = std::ffi::CStr::from_bytes_until_nul(self.0).ok()?.to_str().ok()?;
        self.take(name.len() + 1)?;
        Some(name)
    }

    /// Reads what [`write_sized`] writes.
    pub fn sized(&mut self) -> Option<Reader<'a>> {
        let length = self.length()?.checked_sub(4)?;
        self.take(length).map(Reader)
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = self.length()?;
        self.take(length)?.strip_suffix(&[0])
    }

    pub fn document(&mut self) -> Option<Document> {
        self.nested(MAX_DEPTH)
    }

    fn nested(&mut self, levels: usize) -> Option<Document> {
        let levels = levels.checked_sub(1)?;
        let mut content = Reader(self.sized()?.0.strip_suffix(&[0])?);
        let mut fields = Vec::new();
        while let Some(tag) = content.byte() {
            let name = content.name()?.to_owned();
            let value = match tag {
                tag::DOCUMENT => Value::Document(content.nested(levels)?),
                tag::ARRAY => {
                    let items = content.nested(levels)?.fields;
                    Value::Array(items.into_iter().map(|item| item.value).collect())
                }
                _ => content.scalar(tag)?,
            };
            fields.push(Field { name, value });
        }
        Some(Document { fields })
    }

    fn scalar(&mut self, tag: u8) -> Option<Value> {
        Some(match tag {
            tag::NULL => Value::Null,
            tag::BOOLEAN => Value::Boolean(self.byte()? != 0),
            tag::INT32 => Value::Int32(i32::from_le_bytes(self.array()?)),
            tag::INT64 => Value::Int64(i64::from_le_bytes(self.array()?)),
            tag::DOUBLE => Value::Double(u64::from_le_bytes(self.array()?)),
            tag::DECIMAL => Value::Decimal(u128::from_le_bytes(self.array()?)),
            tag::OBJECT_ID => Value::ObjectId(self.array()?),
            tag::DATE => Value::Date(i64::from_le_bytes(self.array()?)),
            tag::TIMESTAMP => Value::Timestamp(u64::from_le_bytes(self.array()?)),
            tag::BINARY => {
                let length = self.length()?;
                Value::Binary { subtype: self.byte()?, bytes: self.take(length)?.to_vec() }
            }
            tag::STRING => {
                let mut start = *self;
                match str::from_utf8(self.string()?) {
                    Ok(text) => text.into(),
                    Err(_) => start.other(tag)?,
                }
            }
            _ => self.other(tag)?,
        })
    }

    fn other(&mut self, tag: u8) -> Option<Value> {
        let start = self.0;
        match tag {
            tag::UNDEFINED | tag::MIN_KEY | tag::MAX_KEY => {}
            tag::STRING | tag::CODE | tag::SYMBOL => _ = self.string()?,
            tag::CODE_WITH_SCOPE => _ = self.sized()?,
            tag::REGEX => {
                self.name()?;
                self.name()?;
            }
            tag::POINTER => {
                self.string()?;
                self.take(12)?;
            }
            _ => return None,
        }
        Some(Value::Other { tag, bytes: start[..start.len() - self.0.len()].to_vec() })
    }
}
