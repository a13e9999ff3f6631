//! How values of the core are written in a recording: field after field, without names.
//!
//! Each type is listed here once more, since the order of its fields is what keeps old recordings
//! readable: one that is missing in a list does not compile. What is added to the core comes last
//! in its list, with the format that first has it, `field [2]`, and raises [`crate::FORMAT`]. Older
//! recordings are read without it. A variant keeps its number for good.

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

/// Bytes that are no value of the type that they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(String);

impl Unreadable {
    pub fn new(why: impl Into<String>) -> Self {
        Unreadable(why.into())
    }
}

pub type Result<T> = std::result::Result<T, Unreadable>;

/// A value of the core, as bytes.
pub trait Form: Sized {
    fn write(&self, to: &mut Sink);
    /// # Errors
    /// The bytes are no such value.
    fn read(from: &mut Source) -> Result<Self>;
}

/// Takes values, in some format.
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

/// Gives values back, in the order in which they were written.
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
        let cut = || Unreadable::new("a number is cut off");
        varint::read(&self.bytes, &mut self.at).ok_or_else(cut)
    }

    pub fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    fn take(&mut self, length: usize) -> Result<Bytes> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.bytes.len());
        let end = end.ok_or_else(|| Unreadable::new("bytes are cut off"))?;
        let taken = self.bytes.slice(self.at..end);
        self.at = end;
        Ok(taken)
    }

    fn run(&mut self) -> Result<Bytes> {
        let length = usize::read(self)?;
        self.take(length)
    }
}

/// Structs, each with its fields in the order in which they are written.
macro_rules! structs {
    ($($name:ident { $($field:ident $([$since:literal])?),* $(,)? })*) => {$(
        impl $crate::form::Form for $name {
            fn write(&self, to: &mut $crate::form::Sink) {
                let $name { $($field),* } = self;
                $($crate::form::written!(to, $field $(, $since)?);)*
            }
            fn read(from: &mut $crate::form::Source) -> $crate::form::Result<Self> {
                Ok($name { $($field: $crate::form::taken!(from $(, $since)?)),* })
            }
        }
    )*};
}
pub(crate) use structs;

macro_rules! written {
    ($to:ident, $field:ident) => {
        $crate::form::Form::write($field, $to)
    };
    ($to:ident, $field:ident, $since:literal) => {
        if $to.format >= $since {
            $crate::form::Form::write($field, $to)
        }
    };
}
pub(crate) use written;

macro_rules! taken {
    ($from:ident) => {
        $crate::form::Form::read($from)?
    };
    ($from:ident, $since:literal) => {
        if $from.format >= $since { $crate::form::Form::read($from)? } else { Default::default() }
    };
}
pub(crate) use taken;

/// Enums, with the number of each variant.
macro_rules! enums {
    ($($name:ident { $(
        $number:literal $variant:ident $({ $($field:ident),* })? $(($($part:ident),*))?
    ),* $(,)? })*) => {$(
        impl $crate::form::Form for $name {
            fn write(&self, to: &mut $crate::form::Sink) {
                match self {$(
                    $name::$variant $({ $($field),* })? $(($($part),*))? => {
                        to.bytes.push($number);
                        $($($crate::form::Form::write($field, to);)*)?
                        $($($crate::form::Form::write($part, to);)*)?
                    }
                )*}
            }
            fn read(from: &mut $crate::form::Source) -> $crate::form::Result<Self> {
                match from.byte()? {
                    $($number => {
                        $($(let $part = $crate::form::Form::read(from)?;)*)?
                        Ok($name::$variant
                            $({ $($field: $crate::form::Form::read(from)?),* })?
                            $(($($part),*))?)
                    })*
                    other => {
                        let what = format!("{other} is no {}", stringify!($name));
                        Err($crate::form::Unreadable::new(what))
                    }
                }
            }
        }
    )*};
}
pub(crate) use enums;

/// Types around one value.
macro_rules! wrapped {
    ($($name:ident),* $(,)?) => {$(
        impl $crate::form::Form for $name {
            fn write(&self, to: &mut $crate::form::Sink) {
                $crate::form::Form::write(&self.0, to);
            }
            fn read(from: &mut $crate::form::Source) -> $crate::form::Result<Self> {
                Ok($name($crate::form::Form::read(from)?))
            }
        }
    )*};
}
use wrapped;

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Form for $number {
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

impl Form for i64 {
    fn write(&self, to: &mut Sink) {
        to.number(*self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.number()
    }
}

impl Form for u64 {
    fn write(&self, to: &mut Sink) {
        to.number(self.cast_signed());
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.number().map(i64::cast_unsigned)
    }
}

impl Form for usize {
    fn write(&self, to: &mut Sink) {
        u64::try_from(*self).expect("64 bits hold any length").write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        u64::read(from)?.try_into().map_err(|_| Unreadable::new("a length is too large"))
    }
}

impl Form for bool {
    fn write(&self, to: &mut Sink) {
        to.bytes.push(u8::from(*self));
    }
    fn read(from: &mut Source) -> Result<Self> {
        Ok(from.byte()? != 0)
    }
}

impl Form for Duration {
    fn write(&self, to: &mut Sink) {
        self.as_secs().write(to);
        self.subsec_nanos().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        let (seconds, nanos) = Form::read(from)?;
        let rest = Duration::from_nanos(u32::into(nanos));
        let whole = Duration::from_secs(seconds).checked_add(rest);
        whole.ok_or_else(|| Unreadable::new("a duration is too long"))
    }
}

impl Form for Bytes {
    fn write(&self, to: &mut Sink) {
        to.run(self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        from.run()
    }
}

impl Form for String {
    fn write(&self, to: &mut Sink) {
        to.run(self.as_bytes());
    }
    fn read(from: &mut Source) -> Result<Self> {
        let text = String::from_utf8(from.run()?.into());
        text.map_err(|_| Unreadable::new("a text is not UTF-8"))
    }
}

impl Form for Arc<str> {
    fn write(&self, to: &mut Sink) {
        to.run(self.as_bytes());
    }
    fn read(from: &mut Source) -> Result<Self> {
        String::read(from).map(Into::into)
    }
}

impl<const N: usize> Form for [u8; N] {
    fn write(&self, to: &mut Sink) {
        to.bytes.extend_from_slice(self);
    }
    fn read(from: &mut Source) -> Result<Self> {
        Ok(from.take(N)?[..].try_into().expect("so many were taken"))
    }
}

impl<T: Form> Form for Option<T> {
    fn write(&self, to: &mut Sink) {
        self.is_some().write(to);
        self.iter().for_each(|value| value.write(to));
    }
    fn read(from: &mut Source) -> Result<Self> {
        if bool::read(from)? { T::read(from).map(Some) } else { Ok(None) }
    }
}

impl<T: Form> Form for Vec<T> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        self.iter().for_each(|value| value.write(to));
    }
    fn read(from: &mut Source) -> Result<Self> {
        // Nothing is reserved for what is only promised.
        (0..usize::read(from)?).map(|_| T::read(from)).collect()
    }
}

impl<T: Form> Form for Arc<[T]> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        self.iter().for_each(|value| value.write(to));
    }
    fn read(from: &mut Source) -> Result<Self> {
        Vec::read(from).map(Into::into)
    }
}

impl<T: Form> Form for Arc<T> {
    fn write(&self, to: &mut Sink) {
        T::write(self, to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        T::read(from).map(Arc::new)
    }
}

impl<K: Form + Ord, V: Form> Form for BTreeMap<K, V> {
    fn write(&self, to: &mut Sink) {
        self.len().write(to);
        for (key, value) in self {
            key.write(to);
            value.write(to);
        }
    }
    fn read(from: &mut Source) -> Result<Self> {
        (0..usize::read(from)?).map(|_| Form::read(from)).collect()
    }
}

macro_rules! tuples {
    ($(($($part:ident $at:tt),*))*) => {$(
        impl<$($part: Form),*> Form for ($($part,)*) {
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
