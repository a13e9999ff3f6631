//! Resolves the names in an Avro schema, including those that other schemas define.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::types::{Avro, DECIMAL_LIMIT, Field, Kind, Logical, Type, TypeId, short_name};
use crate::error::SchemaError;
use crate::limits::{IMPORTS, SCHEMA_DEPTH};
use crate::source;
use crate::value::{FieldError, items, list, number, shorten};

/// Tells Avro from JSON Schema.
pub fn is_avro(json: &Value) -> bool {
    let only_avro = ["record", "enum", "fixed", "map", "int", "long", "float", "double", "bytes"];
    json.is_array()
        || json.is_string()
        || json["fields"].is_array()
        || only_avro.iter().any(|name| json["type"] == *name)
        || (json["type"] == "array" && !json["items"].is_array() && is_avro(&json["items"]))
}

impl Avro {
    pub fn load(path: &Path, json: &Value, name: Option<&str>) -> Result<Self, SchemaError> {
        let root = choose(json, name)?;
        let mut documents = vec![json.clone()];
        Self::parse(&root, &documents).or_else(|_| {
            let entries = source::directory(path).read_dir().into_iter().flatten().flatten();
            let siblings: BTreeSet<_> = entries
                .map(|entry| entry.path())
                .filter(|file| file.extension().is_some_and(|e| e == "avsc") && file.is_file())
                .collect();
            let mut note = String::new();
            for file in siblings.iter().take(IMPORTS) {
                match source::read(file).and_then(|text| source::parse_json(&text)) {
                    Ok(document) => documents.push(document),
                    Err(error) => note = format!(" (skipped {}: {error})", file.display()),
                }
            }
            if siblings.len() > IMPORTS {
                note = format!(" (only the first {IMPORTS} .avsc files were read)");
            }
            Self::parse(&root, &documents)
                .map_err(|error| SchemaError::WithSiblings { source: Box::new(error), note })
        })
    }

    /// `imports` define the named types that `json` uses and does not define.
    pub fn parse(json: &Value, imports: &[Value]) -> Result<Self, SchemaError> {
        let mut parser = Parser::default();
        imports.iter().for_each(|import| parser.index(import, ""));
        let mut json = json.clone();
        parser.resolve(&mut json, "", 0)?;
        let text = json.to_string();
        relax(&mut json);
        apache_avro::Schema::parse(json)
            .map_err(|error| SchemaError::InvalidAvro(Box::new(error)))?;
        Ok(Self { types: parser.types, text })
    }
}

/// The type called `name`, or the first record of a list that no other type uses.
fn choose(json: &Value, name: Option<&str>) -> Result<Value, SchemaError> {
    let mut parser = Parser::default();
    parser.index(json, "");
    if let Some(name) = name {
        let names = || parser.definitions.keys();
        let found = names().find(|full| *full == name || short_name(full) == name);
        return found.map(|full| full.as_str().into()).ok_or_else(|| SchemaError::UnknownRecord {
            name: name.to_string(),
            names: list(names()),
        });
    }
    if !items(json).iter().all(Value::is_object) {
        return Ok(json.clone());
    }
    let mut records = items(json).iter().filter(|item| item["type"] == "record");
    let unused = records.clone().find(|record| !parser.used.contains(&defined_name(record, "")));
    Ok(unused.or(records.next()).unwrap_or(json).clone())
}

/// Removes what `apache-avro` is stricter about than the schemas in use are.
fn relax(json: &mut Value) {
    match json {
        Value::Object(object) => {
            object.retain(|key, _| !["default", "logicalType", "aliases"].contains(&key.as_str()));
            object.values_mut().for_each(relax);
        }
        Value::Array(items) => items.iter_mut().for_each(relax),
        Value::String(name) => *name = name.replace('-', "_"),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[derive(Default)]
struct Parser<'a> {
    definitions: BTreeMap<String, &'a Value>,
    /// The names that a type other than the named one refers to.
    used: BTreeSet<String>,
    resolved: BTreeMap<String, TypeId>,
    types: Vec<Type>,
}

impl<'a> Parser<'a> {
    /// Collects definitions. Here and below, `owner` is the full name of the enclosing type.
    fn index(&mut self, json: &'a Value, owner: &str) {
        if let Some(name) = json.as_str() {
            self.used.extend(Some(qualify(name, namespace(owner))).filter(|full| full != owner));
        } else if is_named(json) {
            let name = defined_name(json, owner);
            items(&json["fields"]).iter().for_each(|field| self.index(&field["type"], &name));
            self.definitions.entry(name).or_insert(json);
        } else {
            let children = ["type", "items", "values"].into_iter().filter_map(|key| json.get(key));
            children.chain(items(json)).for_each(|child| self.index(child, owner));
        }
    }

    /// Adds a type, and rewrites `json` to its normalized form.
    fn resolve(
        &mut self,
        json: &mut Value,
        owner: &str,
        depth: usize,
    ) -> Result<TypeId, FieldError> {
        if depth > SCHEMA_DEPTH {
            return Err(FieldError::new(SchemaError::TooDeep));
        }
        if is_error(json) {
            json["type"] = "record".into();
        }
        let keyword = json.as_str().or(json["type"].as_str()).unwrap_or("union").to_owned();
        let name = if is_named(json) { defined_name(json, owner) } else { keyword.clone() };
        let id = self.types.len();
        if is_named(json) {
            if !json["name"].is_string() || name.len() > NAME_BYTES {
                return Err(FieldError::expected("a `name` of up to 1000 bytes", &json["name"]));
            }
            if let Some(known) = self.resolved.get(&name) {
                // Several files may each have a copy of a shared type.
                if !self.definitions.contains_key(&name) {
                    return Err(FieldError::new(format!(
                        "`{name}` is defined twice; refer to it by name"
                    )));
                }
                *json = name.into();
                return Ok(*known);
            }
            self.resolved.insert(name.clone(), id);
            json["name"] = short_name(&name).into();
            json["namespace"] = namespace(&name).into();
            if !name.contains('.') && !owner.contains('.') {
                json.as_object_mut().and_then(|object| object.remove("namespace"));
            }
        }
        self.types.push(Type::default());
        let scope = if is_named(json) { &name } else { owner };
        let Some(kind) = self.kind(&keyword, json, scope, depth + 1)? else {
            self.types.pop();
            return self.reference(json, owner, depth);
        };
        let aliases = items(&json["aliases"]).to_vec();
        self.types[id] = Type { name, aliases, logical: logical(json, &kind), kind };
        if json.as_object().is_some_and(|object| object.len() == 1) {
            *json = keyword.into();
        }
        Ok(id)
    }

    fn reference(
        &mut self,
        json: &mut Value,
        owner: &str,
        depth: usize,
    ) -> Result<TypeId, FieldError> {
        if let Some(inner) = json.get_mut("type") {
            *json = inner.take();
            return self.resolve(json, owner, depth + 1);
        }
        let name = json.as_str().ok_or_else(|| FieldError::expected("an Avro type", json))?;
        for full in [qualify(name, namespace(owner)), name.to_owned()] {
            if let Some(id) = self.resolved.get(&full) {
                *json = full.into();
                return Ok(*id);
            }
            if let Some(definition) = self.definitions.get(&full) {
                *json = (*definition).clone();
                json["namespace"] = namespace(&full).into();
                return self.resolve(json, owner, depth);
            }
        }
        let fix = "correct it, or define it in an .avsc file in the same directory";
        Err(FieldError::new(format!("unknown type `{}`; {fix}", shorten(name))))
    }

    /// Returns `None` if `json` only refers to a type.
    fn kind(
        &mut self,
        keyword: &str,
        json: &mut Value,
        owner: &str,
        depth: usize,
    ) -> Result<Option<Kind>, FieldError> {
        if let Some(branches) = json.as_array_mut() {
            let ids = branches.iter_mut().map(|branch| self.resolve(branch, owner, depth));
            return Ok(Some(Kind::Union(ids.collect::<Result<_, _>>()?)));
        }
        let missing_key = |key| {
            FieldError::new(format!(r#"write the type as {{"type": "{keyword}", "{key}": ...}}"#))
        };
        let mut child =
            |key| self.resolve(json.get_mut(key).ok_or_else(|| missing_key(key))?, owner, depth);
        Ok(Some(match keyword {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "int" => Kind::Int,
            "long" => Kind::Long,
            "float" => Kind::Float,
            "double" => Kind::Double,
            "bytes" => Kind::Bytes,
            "string" => Kind::String,
            "array" => Kind::Array(child("items")?),
            "map" => Kind::Map(child("values")?),
            "fixed" => Kind::Fixed(number(&json["size"]).ok_or_else(|| missing_key("size"))?),
            "enum" => Kind::Enum {
                symbols: json["symbols"].as_array().ok_or_else(|| missing_key("symbols"))?.clone(),
                has_default: json["default"].is_string(),
            },
            "record" => {
                let fields = json.get_mut("fields").and_then(Value::as_array_mut);
                let fields = fields.ok_or_else(|| missing_key("fields"))?.iter_mut();
                Kind::Record(fields.map(|f| self.field(f, owner, depth)).collect::<Result<_, _>>()?)
            }
            _ => return Ok(None),
        }))
    }

    fn field(&mut self, json: &mut Value, owner: &str, depth: usize) -> Result<Field, FieldError> {
        let name = json["name"].as_str().map(str::to_owned);
        let name = name.ok_or_else(|| FieldError::expected("a field with a `name`", json))?;
        let id = self.resolve(&mut json["type"], owner, depth).map_err(|e| e.within(&name))?;
        let aliases = items(&json["aliases"]).to_vec();
        Ok(Field { name, aliases, id, default: json.get("default").cloned() })
    }
}

/// Every name within a namespace holds a copy of it.
const NAME_BYTES: usize = 1000;

/// An error is a record for which generated code has an exception.
fn is_error(json: &Value) -> bool {
    json["type"] == "error" && json["fields"].is_array()
}

fn is_named(json: &Value) -> bool {
    is_error(json) || matches!(json["type"].as_str(), Some("record" | "enum" | "fixed"))
}

fn namespace(full: &str) -> &str {
    full.rsplit_once('.').map_or("", |(namespace, _)| namespace)
}

fn qualify(name: &str, namespace: &str) -> String {
    let namespace = &namespace[..namespace.ceil_char_boundary(NAME_BYTES)];
    if name.contains('.') || namespace.is_empty() {
        name.into()
    } else {
        format!("{namespace}.{name}")
    }
}

fn defined_name(json: &Value, owner: &str) -> String {
    let namespace = json["namespace"].as_str().unwrap_or(namespace(owner));
    qualify(json["name"].as_str().unwrap_or_default(), namespace)
}

/// An unknown or invalid logical type is ignored, as the specification requires.
fn logical(json: &Value, kind: &Kind) -> Option<Logical> {
    Some(match (json["logicalType"].as_str()?.trim_start_matches("local-"), kind) {
        ("uuid", Kind::String | Kind::Fixed(16)) => Logical::Uuid,
        ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
            let scale = number(&json["scale"]).unwrap_or(0);
            let valid = scale.max(1)..=DECIMAL_LIMIT;
            let precision = number(&json["precision"]).filter(|digits| valid.contains(digits))?;
            Logical::Decimal { precision, scale }
        }
        ("big-decimal", Kind::Bytes) => Logical::BigDecimal,
        ("date", Kind::Int) => Logical::Timestamp { unit_nanos: 86_400_000_000_000 },
        ("timestamp-millis", Kind::Long) => Logical::Timestamp { unit_nanos: 1_000_000 },
        ("timestamp-micros", Kind::Long) => Logical::Timestamp { unit_nanos: 1000 },
        ("timestamp-nanos", Kind::Long) => Logical::Timestamp { unit_nanos: 1 },
        ("time-millis", Kind::Int) => Logical::TimeOfDay { unit_nanos: 1_000_000 },
        ("time-micros", Kind::Long) => Logical::TimeOfDay { unit_nanos: 1000 },
        _ => return None,
    })
}
