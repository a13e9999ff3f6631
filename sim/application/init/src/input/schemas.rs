//! Finds Avro, Protobuf and JSON schemas, and the messages of AsyncAPI documents.

use seedlog_schemas::Schema;
use serde_json::Value;

use super::shape::{Field, MAX_DEPTH, Shape};
use super::types::choice;
use crate::repository::{File, Repository};
use crate::syntax::{documents, items};
use crate::text::{capture_all, regex};

/// A record or a message in a schema file.
pub struct Definition<'a> {
    pub file: &'a File,
    pub name: String,
    /// The structure of a JSON Schema. The other formats are binary.
    pub shape: Option<Shape>,
}

impl Definition<'_> {
    pub fn reference(&self) -> String {
        format!("{}#{}", self.file.location(), self.name)
    }

    pub fn load(&self, repository: &Repository) -> Option<Schema> {
        Schema::load(&repository.current.join(&self.file.path), Some(&self.name)).ok()
    }
}

pub fn definitions(repository: &Repository) -> Vec<Definition<'_>> {
    let mut all = Vec::new();
    for file in repository.with_extension("proto") {
        let names = capture_all(regex!(r"(?m)^message\s+(\w+)"), &file.text);
        all.extend(names.map(|name| Definition { file, name: name.into(), shape: None }));
    }
    for file in repository.with_extension("avsc avro json") {
        let Ok(root) = serde_json::from_str::<Value>(&file.text) else { continue };
        for schema in items(&root) {
            let name = schema["name"].as_str().or(schema["title"].as_str()).unwrap_or(file.stem());
            if schema["type"] == "record" {
                all.push(Definition { file, name: name.into(), shape: None });
            } else if schema["type"] == "object" && schema["properties"].is_object() {
                let shape = Some(shape_of(&root, "", schema, 0));
                all.push(Definition { file, name: name.into(), shape });
            }
        }
    }
    all
}

/// Loads the Avro and Protobuf schemas, each with the value of `schema` that names it.
pub fn binary_schemas(repository: &Repository) -> Vec<(String, Schema)> {
    let binary = definitions(repository).into_iter().filter(|found| found.shape.is_none());
    binary.filter_map(|found| Some((found.reference(), found.load(repository)?))).collect()
}

/// Follows references within a document.
fn resolve<'a>(root: &'a Value, value: &'a Value) -> &'a Value {
    let targets = std::iter::successors(Some(value), |value| {
        root.pointer(value["$ref"].as_str()?.strip_prefix('#')?)
    });
    targets.take(MAX_DEPTH).last().unwrap_or(value)
}

fn shape_of(root: &Value, name: &str, schema: &Value, depth: usize) -> Shape {
    let schema = resolve(root, schema);
    if depth > MAX_DEPTH {
        return Shape::Fixed("null".into());
    } else if let Some(values) = schema.get("enum").or(schema.get("const")) {
        return match items(values).first() {
            Some(number) if !number.is_string() => Shape::of_sample("", number),
            _ => choice(
                items(values).iter().filter_map(Value::as_str).filter(|text| !text.contains('{')),
            ),
        };
    } else if let Some(example) = schema.get("example").or(schema["examples"].get(0)) {
        return Shape::of_sample(name, example);
    } else if let Some(first) = schema["oneOf"].get(0).or(schema["anyOf"].get(0)) {
        return shape_of(root, name, first, depth + 1);
    } else if let Some(item) = schema.get("items") {
        return Shape::list(shape_of(root, name, item, depth + 1));
    }
    let mut fields = Vec::new();
    for part in schema["allOf"].as_array().into_iter().flatten() {
        fields.extend_from_slice(shape_of(root, name, part, depth + 1).fields());
    }
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let shape = shape_of(root, name, property, depth + 1);
        fields.push(Field { name: name.replace('{', ""), shape });
    }
    let names = items(&schema["format"]).iter().chain(items(&schema["type"]));
    names.filter_map(Value::as_str).find_map(Shape::of_type).unwrap_or(Shape::Object(fields))
}

/// Returns the message of each channel in AsyncAPI 2 and 3, with its topic as the name.
pub fn channels(repository: &Repository) -> Vec<Definition<'_>> {
    let mut all = Vec::new();
    for file in
        repository.with_extension("yml yaml json").filter(|file| file.text.contains("asyncapi"))
    {
        let Some(root) = documents(&file.text).pop() else { continue };
        for (key, channel) in root["channels"].as_object().into_iter().flatten() {
            let channel = resolve(&root, channel);
            let topic =
                channel["bindings"]["kafka"]["topic"].as_str().or(channel["address"].as_str());
            let listed =
                channel["messages"].as_object().into_iter().flat_map(|messages| messages.values());
            let operations = [&channel["publish"]["message"], &channel["subscribe"]["message"]];
            for message in listed.chain(operations).filter(|message| !message.is_null()) {
                let message = resolve(&root, message["oneOf"].get(0).unwrap_or(message));
                let schema = message["payload"].get("schema").unwrap_or(&message["payload"]);
                let shape = match message["examples"][0].get("payload") {
                    Some(example) => Shape::of_sample("", example),
                    None => shape_of(&root, "", schema, 0),
                };
                all.push(Definition {
                    file,
                    name: topic.unwrap_or(key).into(),
                    shape: Some(shape),
                });
            }
        }
    }
    all
}
