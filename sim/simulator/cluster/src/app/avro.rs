//! Avro's single-object encoding, in which each value carries the fingerprint of its writer schema.
//!
//! The messages of decoding errors are hashed into the digest of a run, so rewording one changes
//! digests.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::marker::PhantomData;

use apache_avro::rabin::Rabin;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{Schema, from_value};
use bytes::Bytes;
use seedlog::client::app::format::{Codec, Malformed};
use seedlog::collections::CollectTree as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A type whose values have an Avro schema.
pub trait Described: Serialize + DeserializeOwned + 'static {
    /// The writer schema, as JSON.
    const SCHEMA: &'static str;
    /// Older schemas that values in a topic may still use. Fields that they lack need a default in
    /// [`Described::SCHEMA`].
    const OLDER: &'static [&'static str] = &[];
}

/// The prefix of a value. It is followed by the schema fingerprint and the datum.
const MARKER: [u8; 2] = [0xC3, 0x01];

/// CRC-64-AVRO of a schema's canonical form, little-endian.
type Fingerprint = [u8; 8];

/// A codec that writes values with the current schema, and also reads values of older schemas.
pub struct Avro<T> {
    reader: Fingerprint,
    schemas: BTreeMap<Fingerprint, Schema>,
    values: PhantomData<fn() -> T>,
}

fn fingerprint(schema: &Schema) -> Fingerprint {
    let bytes = schema.fingerprint::<Rabin>().bytes;
    bytes.try_into().expect("a CRC of 64 bits has eight bytes")
}

/// The unread part of a datum. The library decodes a truncated union as null, so `is_truncated`
/// records whether it read past the end.
struct Datum<'a> {
    rest: &'a [u8],
    is_truncated: bool,
}

impl Read for Datum<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.is_truncated |= self.rest.is_empty() && !buffer.is_empty();
        self.rest.read(buffer)
    }
}

impl<T: Described> Avro<T> {
    /// Creates the codec.
    ///
    /// # Panics
    /// If a schema of the type is invalid.
    #[must_use]
    pub fn new() -> Self {
        let parse = |text: &str| match Schema::parse_str(text) {
            Ok(schema) => (fingerprint(&schema), schema),
            Err(error) => {
                panic!("{} has an invalid Avro schema: {error}", std::any::type_name::<T>())
            }
        };
        let (reader, schema) = parse(T::SCHEMA);
        let mut schemas: BTreeMap<_, _> = T::OLDER.iter().map(|text| parse(text)).collect_tree();
        schemas.insert(reader, schema);
        Avro { reader, schemas, values: PhantomData }
    }

    fn read(&self, writer: &Schema, datum: &mut Datum<'_>) -> Result<T, apache_avro::Error> {
        // Schema resolution takes longer than decoding, and only an older schema needs it.
        let reader =
            Some(&self.schemas[&self.reader]).filter(|reader| !std::ptr::eq(*reader, writer));
        let reader = GenericDatumReader::builder(writer).maybe_reader_schema(reader).build()?;
        from_value(&reader.read_value(datum)?)
    }
}

impl<T: Described> Default for Avro<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Described> Codec<T> for Avro<T> {
    fn encode(&self, value: &T) -> Bytes {
        let mut bytes = [&MARKER[..], &self.reader].concat();
        let writer = GenericDatumWriter::builder(&self.schemas[&self.reader]).build();
        let written = writer.and_then(|writer| writer.write_ser(&mut bytes, value));
        written.expect("the value matches the schema of its type");
        bytes.into()
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, Malformed> {
        let malformed = |reason: &str| Malformed(reason.into());
        let Some(rest) = bytes.strip_prefix(&MARKER) else {
            return Err(malformed("it does not begin with C3 01"));
        };
        let Some((written_with, rest)) = rest.split_first_chunk::<8>() else {
            return Err(malformed("it ends before its schema's fingerprint does"));
        };
        let Some(schema) = self.schemas.get(written_with) else {
            let fingerprint = u64::from_le_bytes(*written_with);
            return Err(Malformed(format!("no schema has the fingerprint {fingerprint:016x}")));
        };
        let mut datum = Datum { rest, is_truncated: false };
        let value = self.read(schema, &mut datum).map_err(|error| Malformed(error.to_string()))?;
        match datum.rest.len() {
            _ if datum.is_truncated => Err(malformed("it ends too early")),
            0 => Ok(value),
            more => Err(Malformed(format!("{more} bytes come after it"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::Deserialize;

    use super::*;

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    struct Seat {
        row: i64,
        name: Option<String>,
    }

    impl Described for Seat {
        const SCHEMA: &'static str = r#"{"type": "record", "name": "Seat", "fields": [
            {"name": "row", "type": "long"},
            {"name": "name", "type": ["null", "string"], "default": null}]}"#;
    }

    /// A later version of `Seat`.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    struct Newer {
        row: i64,
        price: i64,
        name: Option<String>,
    }

    impl Described for Newer {
        const SCHEMA: &'static str = r#"{"type": "record", "name": "Seat", "fields": [
            {"name": "row", "type": "long"},
            {"name": "price", "type": "long", "default": 12},
            {"name": "name", "type": ["null", "string"], "default": null}]}"#;
        const OLDER: &'static [&'static str] = &[Seat::SCHEMA];
    }

    fn seat() -> Seat {
        Seat { row: -2, name: Some("ab".into()) }
    }

    fn reason<T: Described + std::fmt::Debug>(bytes: &[u8]) -> String {
        Avro::<T>::new().decode(bytes).expect_err("the value is malformed").0
    }

    #[test]
    fn a_value_is_marker_fingerprint_and_datum() {
        let bytes = Avro::new().encode(&seat());
        assert_eq!(bytes[..2], [0xC3, 0x01]);
        // -2 in zigzag encoding, the union's second branch, and a string of length two.
        assert_eq!(bytes[10..], [3, 2, 4, b'a', b'b']);
        assert_eq!(Avro::new().decode(&bytes), Ok(seat()));
    }

    #[test]
    fn a_fingerprint_is_the_one_that_avro_publishes() {
        // share/test/data/schema-tests.txt of Apache Avro: "null".
        let schema = Schema::parse_str("\"null\"").expect("the schema is valid");
        assert_eq!(i64::from_le_bytes(fingerprint(&schema)), 7_195_948_357_588_979_594);
    }

    #[test]
    fn a_newer_schema_reads_older_values() {
        let old = Avro::new().encode(&seat());
        let newer = Newer { row: -2, price: 12, name: Some("ab".into()) };
        assert_eq!(Avro::new().decode(&old), Ok(newer.clone()));
        let new = Avro::new().encode(&newer);
        assert!(reason::<Seat>(&new).starts_with("no schema has the fingerprint "));
    }

    #[test]
    fn malformed_values_have_an_error_message() {
        let good = Avro::new().encode(&seat());
        let cut = |end: usize| reason::<Seat>(&good[..end]);
        assert_eq!(cut(0), "it does not begin with C3 01");
        assert_eq!(reason::<Seat>(b"{\"row\":1}"), "it does not begin with C3 01");
        assert_eq!(cut(9), "it ends before its schema's fingerprint does");
        for end in 10..good.len() {
            assert!(!cut(end).is_empty(), "{end}");
        }
        assert_eq!(reason::<Seat>(&[&good, &b"x"[..]].concat()), "1 bytes come after it");
        let mut other = good.to_vec();
        other[2] ^= 1;
        assert!(reason::<Seat>(&other).starts_with("no schema has the fingerprint "));
    }

    proptest! {
        #[test]
        fn no_datum_makes_it_panic(datum: Vec<u8>) {
            let avro = Avro::<Newer>::new();
            for schema in avro.schemas.keys() {
                let _ = avro.decode(&[&MARKER[..], schema, &datum].concat());
            }
        }
    }
}
