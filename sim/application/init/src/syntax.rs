//! Reads YAML, properties and `.env` files.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser};
use seedlog_dotenv::{Dialect, Expander, entries};
use serde_json::{Map, Value};

use crate::text::{capture, group, regex};

pub type Settings = BTreeMap<String, String>;

/// Returns the documents of a YAML or JSON file, or none if it is invalid.
pub fn documents(text: &str) -> Vec<Value> {
    serde_json::from_str(text).map_or_else(|_| yaml(text), |document| vec![document])
}

fn scalar(text: &str) -> Value {
    let typed = serde_json::from_str::<Value>(text).ok();
    typed.filter(|value| value.is_number() || value.is_boolean()).unwrap_or_else(|| text.into())
}

fn yaml(text: &str) -> Vec<Value> {
    const MAX_DEPTH: usize = 64;
    const MAX_ANCHOR_BYTES: usize = 8_192;
    let text = regex!(r": (@[\w.-]+@)").replace_all(text, ": '$1'");
    // Compose accepts a closing bracket that is not indented, unlike the standard.
    let indented = format!("{}$1", " ".repeat(MAX_DEPTH));
    let text = regex!(r"(?m)^ *([\]}]) *$").replace_all(&text, indented);
    let mut open = vec![Vec::new()];
    let mut open_anchors = Vec::new();
    let mut anchors: BTreeMap<usize, Value> = BTreeMap::new();
    for event in Parser::new_from_str(&text) {
        let value = match event.map(|spanned| spanned.0) {
            _ if open.len() > MAX_DEPTH => return Vec::new(),
            Ok(Event::MappingStart(anchor, _) | Event::SequenceStart(anchor, _)) => {
                open.push(Vec::new());
                open_anchors.push(anchor);
                continue;
            }
            Ok(Event::MappingEnd) => mapping(&open.pop().unwrap_or_default()),
            Ok(Event::SequenceEnd) => open.pop().unwrap_or_default().into(),
            Ok(Event::Scalar(text, _, anchor, _)) => {
                open_anchors.push(anchor);
                if ["~", "null"].contains(&&*text) { Value::Null } else { scalar(&text) }
            }
            Ok(Event::Alias(anchor)) => {
                open_anchors.push(0);
                anchors.get(&anchor).cloned().unwrap_or_default()
            }
            Ok(_) => continue,
            Err(_) => return Vec::new(),
        };
        if let Some(anchor @ 1..) = open_anchors.pop()
            && value.to_string().len() < MAX_ANCHOR_BYTES
        {
            anchors.insert(anchor, value.clone());
        }
        if let Some(parent) = open.last_mut() {
            parent.push(value);
        }
    }
    open.pop().unwrap_or_default()
}

/// A key of the mapping itself overrides those of `<<`, where the first one counts.
fn mapping(keys_and_values: &[Value]) -> Value {
    let mut members = Map::new();
    for [key, value] in keys_and_values.as_chunks().0 {
        if key == "<<" {
            for (name, inherited) in items(value).iter().filter_map(Value::as_object).flatten() {
                members.entry(name).or_insert_with(|| inherited.clone());
            }
        } else {
            members.insert(text_of(key), value.clone());
        }
    }
    members.into()
}

/// Returns the assignments of a properties file.
pub fn properties(text: &str) -> Settings {
    let text = &text.replace("\\\n", "");
    let mut settings = Settings::new();
    for line in regex!(r"(?m)^[ \t]*([\w.\[\]-]+)[ \t]*[=:](.*)").captures_iter(text) {
        let value = capture(regex!(r#"^\s*(?:"(.*)"|'(.*)'|#.*|(.*?)(?: #|$))"#), group(&line, 2));
        settings.insert(line[1].into(), value.unwrap_or("").trim().into());
    }
    settings
}

/// Returns what stands for a value. It gets the name of the variable and that value.
pub type Filter = fn(&str, &str) -> String;

pub fn unchanged(_name: &str, value: &str) -> String {
    value.into()
}

/// Returns the assignments of a `.env` file. A reference is to `known`, or else to an earlier line.
/// It gets the result of `filter`, so that a secret cannot reach another variable.
pub fn variables(text: &str, dialect: Dialect, known: &Settings, filter: Filter) -> Settings {
    let mut expander = Expander::new(dialect);
    let mut settings = Settings::new();
    for entry in entries(text) {
        let lookup = |name: &str| {
            let other = known.get(name).filter(|_| name != entry.name);
            other.or(settings.get(name)).cloned().into()
        };
        if let Some(value) = expander.value(&entry, &lookup) {
            let value = filter(&entry.name, &value.text);
            settings.insert(entry.name, value);
        }
    }
    settings
}

/// Returns the items of a list, or else the value itself.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

pub fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(text_of).collect::<Vec<_>>().join(","),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Null | Value::Object(_) => String::new(),
    }
}

/// Returns the values of a document by their dotted keys.
pub fn flatten(document: &Value) -> Settings {
    let mut settings = Settings::new();
    for (key, value) in document.as_object().into_iter().flatten() {
        if !value.is_object() {
            settings.insert(key.clone(), text_of(value));
        }
        for (inner_key, text) in flatten(value) {
            settings.insert(format!("{key}.{inner_key}"), text);
        }
    }
    settings
}

/// Replaces Spring's `${NAME}` and `${NAME:default}`.
pub fn expand(text: &str, lookup: impl Fn(&str) -> Option<String>) -> String {
    let reference = regex!(r"\$\{([\w.-]+)(?::?\?[^{}]*|:-?([^{}]*))?\}");
    let expanded = reference.replace_all(text, |found: &regex_lite::Captures<'_>| {
        lookup(&found[1]).unwrap_or_else(|| group(found, 2).into())
    });
    expanded.into()
}
