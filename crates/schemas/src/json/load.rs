//! Checks a JSON Schema, and bundles it with the files that it refers to.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use regex_lite::Regex;
use serde_json::{Map, Value, json};

use crate::error::SchemaError;
use crate::limits::{IMPORTS, SCHEMA_DEPTH};
use crate::source;
use crate::value::{FieldError, items, list, shorten};

const TYPES: [&str; 7] = ["object", "array", "string", "integer", "number", "boolean", "null"];

#[derive(Debug, Default)]
pub struct JsonSchema {
    pub name: String,
    /// Every `$ref` is a JSON pointer into this document.
    pub root: Value,
    /// The patterns that `regex-lite` supports. The others are not checked.
    pub(super) patterns: BTreeMap<String, Regex>,
    /// Where each key first occurs in the file, because `Value` sorts keys.
    pub(super) positions: BTreeMap<String, usize>,
}

impl JsonSchema {
    pub fn load(
        path: &Path,
        text: &str,
        mut root: Value,
        name: Option<&str>,
    ) -> Result<Self, SchemaError> {
        let keywords = ["$schema", "$ref", "type", "properties", "allOf", "anyOf", "oneOf", "enum"];
        if keywords.iter().all(|keyword| root.get(keyword).is_none()) {
            return Err(SchemaError::NotASchema);
        }
        if name.is_some_and(|name| root["title"] != name) {
            return Err(SchemaError::NamedJsonRoot);
        }
        let files = vec![path.canonicalize().unwrap_or_else(|_| path.into())];
        let mut bundle = Bundle { files, ..Bundle::default() };
        bundle.document(&mut root)?;
        while let Some(file) = bundle.files.get(bundle.current).cloned() {
            let in_file = |error: SchemaError| error.in_file(file.display());
            let key = format!("file-{}", bundle.current);
            let mut json =
                source::read(&file).and_then(|t| source::parse_json(&t)).map_err(in_file)?;
            bundle.document(&mut json).map_err(in_file)?;
            if let Some(object) = json.as_object_mut() {
                object.retain(|key, _| !["$id", "id", "$schema"].contains(&key.as_str()));
            }
            root["definitions"][key] = json;
        }
        bundle.replace_anchors(&mut root);
        bundle.references.retain(|reference| !bundle.anchors.contains_key(reference));
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let name = root["title"].as_str().or(file.split('.').next()).unwrap_or_default().into();
        let mut schema = Self { name, root, patterns: bundle.patterns, ..Self::default() };
        for (position, (key, after)) in text.split('"').zip(text.split('"').skip(1)).enumerate() {
            if after.split_whitespace().collect::<String>().starts_with(":{") {
                schema.positions.entry(key.into()).or_insert(position);
            }
        }
        match bundle.references.iter().find(|reference| schema.resolve(reference).is_none()) {
            Some(bad) => Err(SchemaError::DanglingReference { reference: shorten(bad) }),
            None => Ok(schema),
        }
    }

    /// Checks the keywords of a schema without following its references.
    pub fn check_syntax(json: &Value) -> Result<(), SchemaError> {
        Bundle::default().document(&mut json.clone())
    }

    pub(super) fn resolve(&self, reference: &str) -> Option<&Value> {
        self.root.pointer(&percent_decode_str(reference.strip_prefix('#')?).decode_utf8_lossy())
    }
}

#[derive(Default)]
struct Bundle {
    /// Empty if references are not followed.
    files: Vec<PathBuf>,
    current: usize,
    /// The `$id` of the current file.
    id: String,
    references: Vec<String>,
    /// The JSON pointer for each relocated reference to an anchor.
    anchors: BTreeMap<String, String>,
    patterns: BTreeMap<String, Regex>,
}

impl Bundle {
    fn document(&mut self, json: &mut Value) -> Result<(), SchemaError> {
        self.id = json["$id"].as_str().unwrap_or_default().trim_end_matches('#').into();
        self.visit(json, 0)?;
        self.add_anchors(json, "");
        self.current += 1;
        Ok(())
    }

    fn add_anchors(&mut self, json: &Value, pointer: &str) {
        // Up to draft 7, an anchor is an `$id` that is only a fragment.
        let fragment = json["$id"].as_str().and_then(|id| id.strip_prefix('#'));
        let name = json["$anchor"].as_str().or(json["$dynamicAnchor"].as_str()).or(fragment);
        if let Some(name) = name.filter(|name| name.starts_with(is_anchor_start)) {
            let target = in_bundle(self.current, pointer);
            self.anchors.entry(in_bundle(self.current, name)).or_insert(target);
        }
        for (key, child) in json.as_object().into_iter().flatten() {
            let key = key.replace('~', "~0").replace('/', "~1").replace('%', "%25");
            self.add_anchors(child, &format!("{pointer}/{key}"));
        }
        for (index, child) in items(json).iter().enumerate() {
            self.add_anchors(child, &format!("{pointer}/{index}"));
        }
    }

    fn replace_anchors(&self, json: &mut Value) {
        if let Some(pointer) = json["$ref"].as_str().and_then(|name| self.anchors.get(name)) {
            json["$ref"] = pointer.as_str().into();
        }
        for child in json.as_object_mut().into_iter().flat_map(Map::values_mut) {
            self.replace_anchors(child);
        }
        for child in json.as_array_mut().into_iter().flatten() {
            self.replace_anchors(child);
        }
    }

    fn visit(&mut self, json: &mut Value, depth: usize) -> Result<(), FieldError> {
        if depth > SCHEMA_DEPTH {
            return Err(FieldError::new(SchemaError::TooDeep));
        }
        if !json.is_object() && !json.is_boolean() {
            return Err(FieldError::expected(r#"a schema such as {"type": "string"}"#, json));
        }
        let keys = json["patternProperties"].as_object().into_iter().flat_map(Map::keys);
        for pattern in keys.map(String::as_str).chain(json["pattern"].as_str()) {
            let regex = regex_lite::RegexBuilder::new(pattern).size_limit(64 << 10).build();
            self.patterns.extend(regex.map(|regex| (pattern.to_owned(), regex)));
        }
        for (key, value) in json.as_object_mut().into_iter().flatten() {
            self.keyword(key, value, depth + 1).map_err(|error| error.within(key))?;
        }
        Ok(())
    }

    fn keyword(&mut self, key: &str, value: &mut Value, depth: usize) -> Result<(), FieldError> {
        match (key, value) {
            ("$ref", Value::String(reference)) if !self.files.is_empty() => {
                *reference = self.relocate(reference).map_err(FieldError::new)?;
                self.references.push(reference.clone());
            }
            ("type", value) => {
                let names = if value.is_array() { value.clone() } else { json!([value]) };
                if !items(&names).iter().all(|name| TYPES.iter().any(|known| name == known)) {
                    return Err(FieldError::expected(
                        format!("one of {}", list(TYPES.iter())),
                        value,
                    ));
                }
            }
            ("properties" | "patternProperties" | "definitions" | "$defs", value) => {
                let Value::Object(members) = value else {
                    return Err(FieldError::expected("an object", value));
                };
                for (name, member) in members {
                    self.visit(member, depth).map_err(|error| error.within(name))?;
                }
            }
            ("allOf" | "anyOf" | "oneOf" | "items" | "prefixItems", Value::Array(schemas)) => {
                schemas.iter_mut().try_for_each(|schema| self.visit(schema, depth))?;
            }
            ("items" | "additionalItems" | "additionalProperties" | "contains", value)
            | ("propertyNames" | "not" | "if" | "then" | "else", value) => {
                self.visit(value, depth)?
            }
            _ => {}
        }
        Ok(())
    }

    /// Turns a reference in the current file into one in the bundle.
    fn relocate(&mut self, reference: &str) -> Result<String, SchemaError> {
        let (target, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        let mut index = self.current;
        if !target.is_empty() && target != self.id {
            let relative = if target.contains("://") { target.rsplit('/').next() } else { None };
            let file = self.files[index].with_file_name(relative.unwrap_or(target));
            let file = file.canonicalize().ok().filter(|file| file.is_file()).ok_or_else(|| {
                SchemaError::RemoteReference { target: shorten(target), path: file.to_path_buf() }
            })?;
            index = self.files.iter().position(|known| *known == file).unwrap_or_else(|| {
                self.files.push(file);
                self.files.len() - 1
            });
        }
        if index > IMPORTS {
            Err(SchemaError::TooManyImports)
        } else {
            Ok(in_bundle(index, pointer))
        }
    }
}

fn is_anchor_start(character: char) -> bool {
    character.is_ascii_alphabetic() || character == '_'
}

/// The reference in the bundle to a pointer or an anchor in the file with this index.
fn in_bundle(file: usize, fragment: &str) -> String {
    if file == 0 { format!("#{fragment}") } else { format!("#/definitions/file-{file}{fragment}") }
}
