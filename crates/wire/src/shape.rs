//! Message shapes, used to validate a request before it is decoded.
//!
//! [`kafka_protocol`] allocates an array from its declared length before it reads any item. Four
//! bytes of garbage could request hundreds of gigabytes, and a failed allocation aborts the
//! process. So a request is decoded only after a walk has confirmed that all its declared items are
//! present and within the limit.

use super::{CodecError, Result};

/// The maximum number of items and tagged fields in a request. 100 MiB of minimal items would
/// decode to gigabytes.
const MAX_ITEMS: usize = 1 << 18;

/// The fields of a message in wire order.
pub type Shape = &'static [Field];

/// A field, and the versions that have it.
#[derive(Clone, Copy)]
pub struct Field {
    kind: Kind,
    since: i16,
    until: i16,
}

#[derive(Clone, Copy)]
enum Kind {
    Fixed(usize),
    /// A string, which may be nullable.
    Text,
    Bytes,
    /// An array of structs.
    List(Shape),
    Values(usize),
    Texts,
    Struct(Shape),
    /// A nullable struct, preceded by a presence byte.
    Option(Shape),
}

const fn always(kind: Kind) -> Field {
    Field { kind, since: 0, until: i16::MAX }
}

pub const I8: Field = always(Kind::Fixed(1));
pub const I16: Field = always(Kind::Fixed(2));
pub const I32: Field = always(Kind::Fixed(4));
pub const I64: Field = always(Kind::Fixed(8));
pub const F64: Field = always(Kind::Fixed(8));
pub const UUID: Field = always(Kind::Fixed(16));
pub const TEXT: Field = always(Kind::Text);
pub const BYTES: Field = always(Kind::Bytes);
/// Lists of plain values.
pub const I8S: Field = always(Kind::Values(1));
pub const I32S: Field = always(Kind::Values(4));
pub const I64S: Field = always(Kind::Values(8));
pub const UUIDS: Field = always(Kind::Values(16));
pub const TEXTS: Field = always(Kind::Texts);

pub const fn list(shape: Shape) -> Field {
    always(Kind::List(shape))
}

pub const fn structure(shape: Shape) -> Field {
    always(Kind::Struct(shape))
}

/// A struct or null.
pub const fn option(shape: Shape) -> Field {
    always(Kind::Option(shape))
}

pub const fn since(version: i16, field: Field) -> Field {
    Field { since: version, ..field }
}

/// Limits a field to this version and earlier ones.
pub const fn until(version: i16, field: Field) -> Field {
    Field { until: version, ..field }
}

/// A cursor that validates one message.
pub struct Walk<'a> {
    rest: &'a [u8],
    version: i16,
    /// Whether this version uses varint lengths and tagged fields (KIP-482).
    flexible: bool,
    items: usize,
}

impl<'a> Walk<'a> {
    pub fn new(bytes: &'a [u8], version: i16, flexible: bool) -> Self {
        Walk { rest: bytes, version, flexible, items: MAX_ITEMS }
    }

    /// Skips the request header after the correlation ID. The client ID is never compact.
    pub fn header(&mut self) -> Result<()> {
        let length = i16::from_be_bytes(*self.fixed()?);
        self.skip(usize::try_from(length).unwrap_or(0))?;
        self.tags()
    }

    /// Skips one struct.
    pub fn body(&mut self, shape: Shape) -> Result<()> {
        for field in shape {
            if !(field.since..=field.until).contains(&self.version) {
                continue;
            }
            match field.kind {
                Kind::Fixed(size) => self.skip(size)?,
                Kind::Text => self.text()?,
                Kind::Bytes => {
                    let size = self.length()?;
                    self.skip(size)?;
                }
                Kind::List(shape) => {
                    for _ in 0..self.length()? {
                        self.count()?;
                        self.body(shape)?;
                    }
                }
                Kind::Values(size) => {
                    for _ in 0..self.length()? {
                        self.count()?;
                        self.skip(size)?;
                    }
                }
                Kind::Struct(shape) => self.body(shape)?,
                Kind::Option(shape) => {
                    let [is_present] = *self.fixed()?;
                    // Null is -1.
                    if is_present < 0x80 {
                        self.body(shape)?;
                    }
                }
                Kind::Texts => {
                    for _ in 0..self.length()? {
                        self.count()?;
                        self.text()?;
                    }
                }
            }
        }
        self.tags()
    }

    /// Returns the bytes that have not been walked.
    #[cfg(test)]
    pub fn rest(&self) -> &[u8] {
        self.rest
    }

    fn count(&mut self) -> Result<()> {
        let left = self.items.checked_sub(1);
        self.items = left.ok_or_else(|| CodecError::new("the request has too many items"))?;
        Ok(())
    }

    fn text(&mut self) -> Result<()> {
        let size = if self.flexible {
            self.length()?
        } else {
            usize::try_from(i16::from_be_bytes(*self.fixed()?)).unwrap_or(0)
        };
        // As in Kafka, the limit of older versions also applies to compact strings.
        if i16::try_from(size).is_err() {
            return Err(CodecError::new(format!(
                "a string has {size} bytes, but the limit is 32767"
            )));
        }
        self.skip(size)
    }

    /// Reads the length of an array or byte string. Null and negative lengths count as 0, and are
    /// left to the decoder.
    fn length(&mut self) -> Result<usize> {
        if self.flexible {
            return Ok(self.varint()?.saturating_sub(1));
        }
        Ok(usize::try_from(i32::from_be_bytes(*self.fixed()?)).unwrap_or(0))
    }

    fn tags(&mut self) -> Result<()> {
        if self.flexible {
            for _ in 0..self.varint()? {
                self.count()?;
                self.varint()?;
                let size = self.varint()?;
                self.skip(size)?;
            }
        }
        Ok(())
    }

    fn varint(&mut self) -> Result<usize> {
        let mut value: u32 = 0;
        for shift in (0..35).step_by(7) {
            let [byte] = *self.fixed()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        usize::try_from(value).map_err(CodecError::new)
    }

    fn fixed<const N: usize>(&mut self) -> Result<&'a [u8; N]> {
        let (fixed, rest) = self.rest.split_first_chunk().ok_or_else(CodecError::cut)?;
        self.rest = rest;
        Ok(fixed)
    }

    fn skip(&mut self, size: usize) -> Result<()> {
        self.rest = self.rest.get(size..).ok_or_else(CodecError::cut)?;
        Ok(())
    }
}
