//! Converts YAML and `.env` files to the values that the hints search.

use std::collections::BTreeMap;

use seedlog_config_files::raw::{self, Node};
use seedlog_dotenv::{Dialect, Expander, entries};
use serde_json::Value;

use crate::text::{group, regex};

pub type Settings = BTreeMap<String, String>;

/// Returns the documents of a YAML or JSON file, or none if it is invalid.
pub fn documents(text: &str) -> Vec<Value> {
    let yaml = |_| raw::yaml(text).unwrap_or_default().iter().map(to_value).collect();
    serde_json::from_str(text).map_or_else(yaml, |document| vec![document])
}

fn to_value(node: &Node) -> Value {
    let children = node.children.iter();
    if node.is_list {
        return children.map(to_value).collect();
    } else if node.is_mapping {
        return children.map(|child| (child.key.clone(), to_value(child))).collect();
    }
    // Compose and AsyncAPI use YAML 1.2, in which `on` is text.
    let Some(text) = node.spelling.as_deref().or(node.text.as_deref()) else { return Value::Null };
    let typed = serde_json::from_str::<Value>(text).ok();
    typed.filter(|value| value.is_number() || value.is_boolean()).unwrap_or_else(|| text.into())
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
