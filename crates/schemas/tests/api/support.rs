//! Schemas that use every type, and temporary files.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use seedlog_schemas::Schema;
use serde_json::Value;

pub const AVRO: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "doc": "café",
"fields": [
  {"name": "customerId", "type": "int"},
  {"name": "orderId", "type": {"type": "string", "logicalType": "uuid"}},
  {"name": "total", "default": "\u0001",
   "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
  {"name": "placed", "type": {"type": "long", "logicalType": "timestamp-millis"}},
  {"name": "day", "type": {"type": "int", "logicalType": "date"}},
  {"name": "note", "type": ["null", "string", "double", "long"]},
  {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["UNKNOWN", "NEW"]}},
  {"name": "hash", "type": {"type": "fixed", "name": "Hash", "size": 2}},
  {"name": "weights", "type": {"type": "array", "items": "float"}},
  {"name": "flags", "type": {"type": "map", "values": "boolean"}},
  {"name": "parent", "type": ["null", "Order"]}]}"#;

pub const PROTO: &str = r#"// café
syntax = "proto3";
package shop;
import "google/protobuf/any.proto";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
import "google/type/money.proto";
option java_package = "com.example";
message Item { string sku = 1 [(rules).min_len = 1]; repeated sint32 sizes = 2; }
message Order {
  Order parent = 1; string customer_id = 2; int64 order_id = 3; repeated Item items = 4;
  map<string, float> rates = 5; oneof payment { string card = 6; bytes voucher = 7; }
  optional bool gift = 8; State state = 9; google.protobuf.Timestamp placed = 10;
  google.protobuf.StringValue note = 11; google.protobuf.Struct extra = 12;
  google.protobuf.Any detail = 13; google.type.Money total = 14; int64 created_at = 15;
  enum State { STATE_UNSPECIFIED = 0; NEW = 1; }
  message Refund { string id = 1; }
}"#;

pub const JSON: &str = r##"{"title": "Order", "description": "café", "type": "object",
"additionalProperties": false, "required": ["id", "code", "share", "items"], "properties": {
  "id": {"type": "string", "format": "uuid"}, "kind": {"const": "order"},
  "code": {"type": "string", "pattern": "^A-\\d$", "examples": ["A-1"]},
  "share": {"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1},
  "placed": {"oneOf": [{"type": "null"}, {"type": "string", "format": "date-time"}]},
  "items": {"type": "array", "items": {"$ref": "#/$defs/item"}}, "parent": {"$ref": "#"}},
"$defs": {"item": {"allOf": [{"properties": {"size": {"enum": ["S", "M"]}}},
  {"properties": {"count": {"type": "integer", "minimum": 12, "multipleOf": 5}}}]}}}"##;

pub struct Directory(PathBuf);

impl Directory {
    pub fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        loop {
            let name = format!("schemas-{}", NEXT.fetch_add(1, Ordering::Relaxed));
            let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
            match std::fs::create_dir(&path) {
                Ok(()) => return Self(path),
                Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::AlreadyExists),
            }
        }
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path
    }

    /// `file` may end in `#NAME`.
    pub fn load(&self, file: &str, content: impl AsRef<[u8]>) -> Result<Schema, String> {
        let mut parts = file.split('#');
        Schema::load(&self.write(parts.next().unwrap(), content), parts.next())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).ok();
    }
}

pub fn load(file: &str, content: impl AsRef<[u8]>) -> Result<Schema, String> {
    Directory::new().load(file, content)
}

pub fn generated(schema: &Schema) -> Value {
    let text = (schema.template(None).unwrap())
        .replace("{token}", "123456789")
        .replace("{uuid}", "00000000-0000-4000-8000-000123456789")
        .replace("{index}", "42")
        .replace("{key}", "3")
        .replace("{time}", "1000")
        .replace("{time:s}", "1")
        .replace("{time:iso}", "1970-01-03T00:00:00Z");
    serde_json::from_str(&text).unwrap()
}

/// Encodes the generated value with one field replaced, and returns that field decoded.
pub fn with_field(schema: &Schema, field: &str, content: Value) -> Result<Value, String> {
    let mut value = generated(schema);
    value[field] = content;
    Ok(schema.decode(&schema.encode(&value)?).unwrap()[field].take())
}

#[track_caller]
pub fn assert_error<T>(result: Result<T, String>, part: &str) {
    let error = result.err().expect("an error");
    assert!(error.contains(part) && !error.contains('\n'), "{error}");
}
