//! The JSON Schema of a test file, from which its reference page is generated.
//!
//! A key that is also an option gets its type and its description from that option. The other
//! tables are derived from their types, whose documentation describes the keys.

mod tables;
#[cfg(test)]
mod tests;

use std::any::TypeId;
use std::num::NonZeroU8;

use clap::{Arg, ArgAction, Args as _, Command};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::Spec;

/// The keys of a scenario, apart from `claims`. The last two are former names.
const SCENARIO_KEYS: &str = "admin aim aim-early-commits app broker client clock cluster \
    conformance consumer controller defects disk draw fault fault-budget feed group include \
    network phases producer quorum quota require seed step swarm topic topics transaction \
    transactions violates workload atlas conduct";

/// Returns the JSON Schema of `seedlog.toml` and of replay files.
#[must_use]
pub fn test_file_schema() -> Value {
    let scenario_key =
        json!({ "description": "A key of a scenario, which `sim script` describes." });
    let mut keys: Map<String, Value> =
        SCENARIO_KEYS.split(' ').map(|name| (name.into(), scenario_key.clone())).collect();
    keys.insert("test".into(), reference("test"));
    keys.insert("claims".into(), reference("claims"));
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "seedlog.toml",
        "description": "A test file or a replay file of `sim test`.",
        "type": "object",
        "additionalProperties": false,
        "properties": keys,
        "definitions": tables::definitions(),
    })
}

/// The schema of a table, while its keys are added.
struct Table(Value);

impl Table {
    fn new(header: &str, description: &str) -> Table {
        Table(json!({
            "title": header,
            "description": description,
            "type": "object",
            "additionalProperties": false,
        }))
    }

    /// Derives a table from the type that reads it.
    fn of<T: JsonSchema>(header: &str) -> Table {
        let mut generator = SchemaSettings::draft07().into_generator();
        let mut table = T::json_schema(&mut generator).to_value();
        simplify(&mut table);
        table["title"] = header.into();
        table["additionalProperties"] = false.into();
        Table(table)
    }

    fn key(mut self, name: &str, mut value: Value, description: &str) -> Table {
        value["description"] = description.into();
        self.0["properties"][name] = value;
        self
    }

    /// Adds keys that have the same meaning as in `[test]`.
    fn shared(mut self, names: &[&str]) -> Table {
        for name in names {
            self.0["properties"][name] = reference(&format!("test/properties/{name}"));
        }
        self
    }

    /// Adds a key for each option of `sim test` that a file can have.
    fn options(self) -> Table {
        let command = Spec::augment_args(Command::new("test"));
        let options = command.get_arguments().filter(|option| option.get_id() != "no_isolation");
        options.fold(self, |table, option| {
            let name = option.get_id().as_str().replace('_', "-");
            table.key(&name, option_type(&name, option), &describe_option(option))
        })
    }
}

/// Removes from a derived schema what TOML or the parser does not have, such as `null`.
fn simplify(schema: &mut Value) {
    let Value::Object(keywords) = schema else { return };
    // An optional table is a choice between a reference and `null`.
    if let Some(choices) = keywords.remove("anyOf") {
        keywords.insert("$ref".into(), choices[0]["$ref"].clone());
    }
    keywords.retain(|name, _| !["default", "format", "maximum"].contains(&name.as_str()));
    for (name, value) in keywords {
        match (name.as_str(), &mut *value) {
            ("description", Value::String(text)) => *text = text.replace('\n', " "),
            ("type", Value::Array(types)) if types[1] == "null" => *value = types.remove(0),
            ("properties", Value::Object(keys)) => keys.values_mut().for_each(simplify),
            ("items", items) => simplify(items),
            _ => {}
        }
    }
    if schema["type"] == "integer" {
        schema["minimum"] = 0.into();
    } else if schema["items"] == string() {
        schema["type"] = strings()["type"].take();
        schema["additionalProperties"] = string();
    }
}

/// Returns the help of an option, and the form of its value unless that is a single word.
fn describe_option(option: &Arg) -> String {
    let help = option.get_help().map(ToString::to_string).unwrap_or_default();
    let help = help.replace(". Can be repeated", "");
    let mut forms = option.get_value_names().into_iter().flatten();
    let form =
        forms.find(|form| form.contains(['=', '[', '|'])).map(|form| format!(" Form: `{form}`."));
    format!("{}.{}", help.trim_end_matches('.'), form.unwrap_or_default())
}

fn option_type(name: &str, option: &Arg) -> Value {
    let numbers = [
        TypeId::of::<u16>(),
        TypeId::of::<u32>(),
        TypeId::of::<usize>(),
        TypeId::of::<NonZeroU8>(),
    ];
    let choices = option.get_possible_values();
    match name {
        "set" => list(string()),
        "entrypoint" => strings(),
        "upgrade" => {
            let mut value = strings();
            value["additionalProperties"] = strings();
            value
        }
        "setup" => json!({ "type": ["string", "array"], "items": reference("test.setup") }),
        _ if matches!(option.get_action(), ArgAction::SetTrue) => boolean(),
        _ if matches!(option.get_action(), ArgAction::Append) => strings(),
        _ if option.get_num_args().is_some_and(|count| count.min_values() == 0) => {
            json!({ "type": ["boolean", "string"] })
        }
        _ if numbers.iter().any(|id| option.get_value_parser().type_id() == *id) => integer(),
        _ if choices.is_empty() => string(),
        _ => one_of(choices.iter().map(|choice| choice.get_name())),
    }
}

fn reference(table: &str) -> Value {
    json!({ "$ref": format!("#/definitions/{table}") })
}

fn string() -> Value {
    json!({ "type": "string" })
}

fn integer() -> Value {
    json!({ "type": "integer", "minimum": 0 })
}

fn boolean() -> Value {
    json!({ "type": "boolean" })
}

/// Returns the type that `one_or_many` reads.
fn strings() -> Value {
    json!({
        "type": ["string", "array", "object"], "items": string(), "additionalProperties": string(),
    })
}

fn list(item: Value) -> Value {
    let mut list = json!({ "type": "array" });
    list["items"] = item;
    list
}

/// Returns the type of a table with any keys.
fn named(value: Value) -> Value {
    let mut table = json!({ "type": "object" });
    table["additionalProperties"] = value;
    table
}

fn one_of<T: Serialize>(values: impl IntoIterator<Item = T>) -> Value {
    json!({ "type": "string", "enum": Vec::from_iter(values) })
}
