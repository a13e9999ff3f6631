//! Properties of damaged records and schemas.

use std::sync::LazyLock;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;
use base64::prelude::{BASE64_STANDARD, Engine};
use proptest::prelude::*;
use proptest::sample::Index;
use seedlog_schemas::{Registry, Schema, decode_protobuf};
use serde_json::json;

use crate::support::{AVRO, JSON, PROTO, generated, load};

const TEXTS: [&str; 3] = [AVRO, PROTO, JSON];
static SCHEMAS: LazyLock<[Schema; 3]> = LazyLock::new(|| TEXTS.map(|t| load("a", t).unwrap()));

proptest! {
    #[test]
    fn a_damaged_descriptor_works_or_gives_an_error(at: Index, byte in 0..32_u8) {
        let schema = &SCHEMAS[1];
        let mut registry = Registry::default();
        registry.register("s", schema).unwrap();
        let text = registry.handle("GET", "/schemas/ids/1/schema?format=serialized", b"").body;
        let mut bytes = BASE64_STANDARD.decode(text).unwrap();
        *at.get_mut(&mut bytes) = byte;
        let body = json!({"schemaType": "PROTOBUF", "schema": BASE64_STANDARD.encode(bytes)});
        let response = registry.handle("POST", "/subjects/s/versions", body.to_string().as_bytes());
        prop_assert!([200, 422].contains(&response.status));
        registry.decode(&[schema.header(2), schema.encode(&generated(schema)).unwrap()].concat());
    }

    #[test]
    fn whatever_decodes_can_be_encoded(format in 0..3_usize, at: Index, byte: u8) {
        let schema = &SCHEMAS[format];
        let mut bytes = schema.encode(&generated(schema)).unwrap();
        *at.get_mut(&mut bytes) = byte;
        decode_protobuf(&bytes);
        if let Some(value) = schema.decode(&bytes) {
            prop_assert_eq!(schema.decode(&schema.encode(&value).unwrap()), Some(value));
        }
    }

    #[test]
    fn apache_avro_reads_and_writes_the_same_bytes(id: i32, placed: i64, note: String) {
        let mut value = generated(&SCHEMAS[0]);
        value["customerId"] = json!(id);
        value["placed"] = json!(placed);
        value["note"] = json!(note);
        let bytes = SCHEMAS[0].encode(&value).unwrap();
        let schema = apache_avro::Schema::parse_str(&AVRO.replace("default", "x")).unwrap();
        let reader = GenericDatumReader::builder(&schema).build().unwrap();
        let read = reader.read_value(&mut bytes.as_slice()).unwrap();
        let theirs = serde_json::Value::try_from(read.clone()).unwrap();
        for field in ["customerId", "placed", "note", "state", "flags"] {
            prop_assert_eq!(&theirs[field], &value[field]);
        }
        let writer = GenericDatumWriter::builder(&schema).build().unwrap();
        prop_assert_eq!(writer.write_value_to_vec(read).unwrap(), bytes);
    }

    #[test]
    fn a_damaged_schema_works_or_gives_an_error(format in 0..3_usize, from: Index, to: Index) {
        let mut pieces = Vec::from_iter(TEXTS[format].split_inclusive(['"', ' ']));
        *to.get_mut(&mut pieces) = *from.get(&pieces);
        if let Ok(schema) = load("a", pieces.concat()) && schema.template(None).is_ok() {
            let mut registry = Registry::default();
            let id = registry.register("s", &schema).unwrap();
            let framed = [schema.header(id), schema.encode(&generated(&schema)).unwrap()].concat();
            prop_assert_eq!(registry.decode(&framed), Some(schema.decode_framed(&framed).unwrap()));
        }
    }
}
