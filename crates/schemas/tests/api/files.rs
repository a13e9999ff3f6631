//! Encodings, format detection and syntax errors.

use seedlog_schemas::{Registry, Schema};

use crate::support::{AVRO, JSON, PROTO, assert_error, load};

#[test]
fn encodings_and_line_endings_give_the_same_schema() {
    for (file, text) in [("a.json", AVRO), ("a.proto", PROTO), ("a.json", JSON)] {
        let mut registry = Registry::default();
        registry.register("s", &load(file, text).unwrap()).unwrap();
        for text in [format!("\u{feff}{text}"), text.replace('\n', "\r\n")] {
            let marked = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
            let utf16_le = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [utf16_le, big, text.into_bytes()] {
                assert_eq!(registry.register("s", &load("a", bytes).unwrap()), Ok(1));
            }
        }
        let latin1 = Vec::from_iter(text.chars().flat_map(u8::try_from));
        assert_error(load(file, latin1), "line 1 is not UTF-8");
        let unmarked = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        assert_error(load(file, unmarked), "UTF-16 with a byte order mark");
    }
}

#[test]
fn errors_name_the_file_and_the_location() {
    assert_error(load("a.proto", "message A {\n optional Typo a = 1; }"), "a.proto:2:11: ");
    assert_error(load("a.proto", "message A {\n ?"), "a.proto:2:2: ");
    assert_error(load("a.proto", "edition = \"2023\";"), "use proto2 or proto3");
    assert_error(load("a.avsc", "{\n,"), "line 2");
    assert_error(load("a.json", r#"{"id": 1}"#), "not a sample");
    assert_error(load("a.json", ""), "a.json: the file is empty");
}

#[test]
fn the_types_can_be_shared_between_threads() {
    fn shared<T: Clone + Send + Sync>() {}
    shared::<Schema>();
    shared::<Registry>();
}
