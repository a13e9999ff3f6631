//! The encoding of the core's values in a recording: field by field, without names.
//!
//! Each type lists its fields here, because their order keeps old recordings readable. A missing
//! field is a compile error. To add a field, append it to its list with the first format that has
//! it, as in `field [2]`, and increase [`crate::FORMAT`]. Older recordings are read with the
//! field's default. The number of an enum variant must never change.

mod access;
mod admin;
mod clients;
mod groups;
mod machine;
mod nodes;
mod setup;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::record::varint;
use seedlog::time::Duration;

/// The error for a recording that cannot be read or replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(String);

impl Unreadable {
    pub fn new(reason: impl Into<String>) -> Self {
        Unreadable(reason.into())
    }
}

pub type Result<T> = std::result::Result<T, Unreadable>;

/// A value that can be stored in a recording.
pub trait Recordable: Sized {
    fn write(&self, to: &mut Sink);
    /// Decodes a value.
    ///
    /// # Errors
    /// Returns an error if the bytes are not a valid encoding.
    fn read(from: &mut Source) -> Result<Self>;
}

/// A buffer to which values are written in a given format.
#[derive(Debug)]
pub struct Sink {
    pub bytes: Vec<u8>,
    pub format: u32,
}

impl Sink {
    fn number(&mut self, number: i64) {
        varint::write(&mut self.bytes, number);
    }

    fn run(&mut self, bytes: &[u8]) {
        bytes.len().write(self);
        self.bytes.extend_from_slice(bytes);
    }
}

/// A cursor that reads values in the order in which they were written.
#[derive(Debug)]
pub struct Source {
    bytes: Bytes,
    at: usize,
    pub format: u32,
}

impl Source {
    #[must_use]
    pub fn new(bytes: Bytes, format: u32) -> Self {
        Source { bytes, at: 0, format }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.at == self.bytes.len()
    }

    fn number(&mut self) -> Result<i64> {
        let cut = || Unreadable::new("truncated number");
        varint::read(&self.bytes, &mut self.at).ok_or_else(cut)
    }

    pub fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    fn take(&mut self, length: usize) -> Result<Bytes> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.bytes.len());
        let end = end.ok_or_else(|| Unreadable::new("truncated byte string"))?;
        let taken = self.bytes.slice(self.at..end);
        self.at = end;
        Ok(taken)
    }

    fn run(&mut self) -> Result<Bytes> {
        let length = usize::read(self)?;
        self.take(length)
    }
}

/// Implements the encoding for structs, with the fields in the listed order.
macro_rules! structs {
    ($($name:ident { $($field:ident $([$since:literal])?),* $(,)? })*) => {$(
        impl $crate::encoding::Recordable for $name {
            fn write(&self, to: &mut $crate::encoding::Sink) {
                let $name { $($field),* } = self;
                $($crate::encoding::written!(to, $field $(, $since)?);)*
            }
            fn read(from: &mut $crate::encoding::Source) -> $crate::encoding::Result<Self> {
                Ok($name { $($field: $crate::encoding::taken!(from $(, $since)?)),* })
            }
        }
    )*};
}
pub(crate) use structs;

macro_rules! written {
    ($to:ident, $field:ident) => {
        $crate::encoding::Recordable::write($field, $to)
    };
    ($to:ident, $field:ident, $since:literal) => {
        if $to.format >= $since {
            $crate::encoding::Recordable::write($field, $to)
        }
    };
}
pub(crate) use written;

macro_rules! taken {
    ($from:ident) => {
        $crate::encoding::Recordable::read($from)?
    };
    ($from:ident, $since:literal) => {
        if $from.format >= $since {
            $crate::encoding::Recordable::read($from)?
        } else {
            Default::default()
        }
    };
}
pub(crate) use taken;

/// Implements the encoding for enums, with the listed variant numbers.
macro_rules! enums {
    ($($name:ident { $(
        $number:literal $variant:ident $({ $($field:ident),* })? $(($($part:ident),*))?
    ),* $(,)? })*) => {$(
        impl $crate::encoding::Recordable for $name {
            fn write(&self, to: &mut $crate::encoding::Sink) {
                match self {$(
                    $name::$variant $({ $($field),* })? $(($($part),*))? => {
                        to.bytes.push($number);
                        $($($crate::encoding::Recordable::write($field, to);)*)?
                        $($($crate::encoding::Recordable::write($part, to);)*)?
                    }
                )*}
            }
            fn read(from: &mut $crate::encoding::Source) -> $crate::encoding::Result<Self> {
                match from.byte()? {
                    $($number => {
                        $($(let $part = $crate::encoding::Recordable::read(from)?;)*)?
                        Ok($name::$variant
                            $({ $($field: $crate::encoding::Recordable::read(from)?),* })?
                            $(($($part),*))?)
                    })*
                    other => {
                        let message = format!("unknown {} {other}", stringify!($name));
                        Err($crate::encoding::Unreadable::new(message))
                    }
                }
            }
        }
    )*};
}
pub(crate) use enums;

/// Implements the encoding for newtypes.
macro_rules! wrapped {
    ($($name:ident),* $(,)?) => {$(
        impl $crate::encoding::Recordable for $name {
            fn write(&self, to: &mut $crate::encoding::Sink) {
                $crate::encoding::Recordable::write(&self.0, to);
            }
            fn read(from: &mut $crate::encoding::Source) -> $crate::encoding::Result<Self> {
                Ok($name($crate::encoding::Recordable::read(from)?))
            }
        }
    )*};
}
use wrapped;

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Recordable for $number {
            fn write(&self, to: &mut Sink) {
                to.number((*self).into());
            }
            fn read(from: &mut Source) -> Result<Self> {
                let number = from.number()?;
                number.try_into().map_err(|_| Unreadable::new(format!("{number} is too large")))
            }
        }
    )*};
}
numbers!(i8, i16, u16, i32, u32);

impl Recordable for i64 {
    fn write(&self, to: &mut Sink) {
        to.number(*self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.number()
    }
}

impl Recordable for u64 {
    fn write(&self, to: &mut Sink) {
        to.number(self.cast_signed());
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.number().map(i64::cast_unsigned)
    }
}

impl Recordable for usize {
    fn write(&self, to: &mut Sink) {
        u64::try_from(*self).expect("64 bits hold any length").write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        u64::read(from)?.try_into().map_err(|_| Unreadable::new("a length is too large"))
    }
}

impl Recordable for bool {
    fn write(&self, to: &mut Sink) {
        to.bytes.push(u8::from(*self));
    }
    fn read(from: &mut Source) -> Result<Self> {
        Ok(from.byte()? != 0)
    }
}

impl Recordable for Duration {
    fn write(&self, to: &mut Sink) {
        self.as_secs().write(to);
        self.subsec_nanos().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        let (seconds, nanos) = Recordable::read(from)?;
        let rest = Duration::from_nanos(u32::into(nanos));
        let whole = Duration::from_secs(seconds).checked_add(rest);
        whole.ok_or_else(|| Unreadable::new("a duration is too long"))
    }
}

impl Recordable for Bytes {
    fn write(&self, to: &mut Sink) {
        to.run(self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.run()
    }
}

impl Recordable for String {
    fn write(&self, to: &mut Sink) {
        to.run(self.as_bytes());
    }
    fn read(from: &mut Source) -> Result<Self> {
        let text = String::from_utf8(from.run()?.into());
        text.map_err(|_| Unreadable::new("a string is not valid UTF-8"))
    }
}

impl Recordable for Arc<str> {
    fn write(&self, to: &mut Sink) {
        to.run(self.as_bytes());
    }
    fn read(from: &mut Source) -> Result<Self> {
        String::read(from).map(Into::into)
    }
}

impl<const N: usize> Recordable for [u8; N] {
    fn write(&self, to: &mut Sink) {
        to.bytes.extend_from_slice(self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        Ok(from.take(N)?[..].try_into().expect("the length should be N"))
    }
}

impl<T: Recordable> Recordable for Option<T> {
    fn write(&self, to: &mut Sink) {
        self.is_some().write(to);
        if let Some(value) = self {
            value.write(to);
        }
    }
    fn read(from: &mut Source) -> Result<Self> {
        if bool::read(from)? { T::read(from).map(Some) } else { Ok(None) }
    }
}

impl<T: Recordable> Recordable for Vec<T> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        self.iter().for_each(|value| value.write(to));
    }
    fn read(from: &mut Source) -> Result<Self> {
        // Do not allocate from the declared length, which may be corrupt.
        (0..usize::read(from)?).map(|_| T::read(from)).collect()
    }
}

impl<T: Recordable> Recordable for Arc<[T]> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        self.iter().for_each(|value| value.write(to));
    }
    fn read(from: &mut Source) -> Result<Self> {
        Vec::read(from).map(Into::into)
    }
}

impl<T: Recordable> Recordable for Arc<T> {
    fn write(&self, to: &mut Sink) {
        T::write(self, to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        T::read(from).map(Arc::new)
    }
}

impl<K: Recordable + Ord, V: Recordable> Recordable for BTreeMap<K, V> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        for (key, value) in self {
            key.write(to);
            value.write(to);
        }
    }
    fn read(from: &mut Source) -> Result<Self> {
        (0..usize::read(from)?).map(|_| Recordable::read(from)).collect()
    }
}

macro_rules! tuples {
    ($(($($part:ident $at:tt),*))*) => {$(
        impl<$($part: Recordable),*> Recordable for ($($part,)*) {
            fn write(&self, to: &mut Sink) {
                $(self.$at.write(to);)*
            }
            fn read(from: &mut Source) -> Result<Self> {
                Ok(($($part::read(from)?,)*))
            }
        }
    )*};
}
tuples!((A 0, B 1) (A 0, B 1, C 2) (A 0, B 1, C 2, D 3));
