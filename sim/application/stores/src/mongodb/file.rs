//! Reads a JSON file with initial data.

use std::path::Path;

use super::bson::{Document, Field, Value, document};
use super::catalog::{DEFAULT_DATABASE, Definition, Namespace};
use super::client::{Client, ClientError};
use super::text;
use crate::error::{StoreError, StoreErrorKind};

pub const FORMAT: &str = concat!(
    r#"write Extended JSON such as {"stock": [{"_id": "a", "count": 5}], "#,
    r#""orders": {"indexes": [{"key": {"id": 1}, "unique": true}], "documents": []}}"#
);
/// A list that starts with one of these is a list of commands.
const COMMANDS: [&str; 5] = ["create", "createIndexes", "createUser", "drop", "insert"];
/// An object with one of these describes a collection, and any other a database.
const COLLECTION_KEYS: [&str; 3] = ["documents", "indexes", "options"];

#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0:?} must be a list of objects")]
    NotDocuments(String),
    #[error("{0:?} can have only the lists documents and indexes, and the object options")]
    NotCollection(String),
    #[error("an index of {0:?} has no object named key")]
    NoIndexKey(String),
    #[error("the command {0:?} cannot be used; the commands are {COMMANDS:?}")]
    Command(String),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Create { namespace: Namespace, definition: Definition, documents: Vec<Value> },
    Command(Document),
}

impl Step {
    fn subject(&self) -> &str {
        match self {
            Step::Create { namespace, .. } => &namespace.collection,
            Step::Command(command) => command.first_name(),
        }
    }

    pub fn run(&self, client: &mut Client, path: &Path) -> Result<(), StoreError> {
        let result: Result<(), ClientError> = match self {
            Step::Create { namespace, definition, documents } => {
                definition.create(client, namespace, documents)
            }
            Step::Command(command) => {
                let database = command.get("$db").text().unwrap_or(DEFAULT_DATABASE);
                client.run(database, command.clone()).map(drop)
            }
        };
        result.map_err(|error| {
            let message = format!("{}: {}", path.display(), self.subject().escape_debug());
            StoreError::new(StoreErrorKind::InitialData, message).with_source(error)
        })
    }
}

pub fn parse(path: &Path, text: &str) -> Result<Vec<Step>, StoreError> {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    steps(&stem, text).map_err(|error| {
        StoreError::new(StoreErrorKind::InitialData, path.display().to_string())
            .with_source(error)
            .with_hint(FORMAT)
    })
}

fn steps(file_stem: &str, text: &str) -> Result<Vec<Step>, FormatError> {
    let values = serde_json::Deserializer::from_str(text).into_iter();
    let list = match &values.collect::<Result<Vec<Value>, _>>()?[..] {
        [Value::Document(object)] if !object.has("_id") && !is_command(object) => {
            return collections(object);
        }
        [Value::Array(items)] => Value::Array(items.clone()),
        lines => Value::Array(lines.to_vec()),
    };
    let objects = documents(file_stem, &list)?;
    if objects.first().and_then(Value::document).is_none_or(is_command) {
        objects.iter().filter_map(Value::document).map(command).collect()
    } else {
        Ok(vec![collection(Namespace::parse(file_stem), &list)?])
    }
}

fn is_command(object: &Document) -> bool {
    COMMANDS.contains(&object.first_name()) && object.get(object.first_name()).text().is_some()
}

fn command(object: &Document) -> Result<Step, FormatError> {
    if !is_command(object) {
        return Err(FormatError::Command(object.first_name().into()));
    }
    documents("documents", object.get("documents"))?;
    let mut command = object.clone();
    if let Some(name) = object.get("createIndexes").text() {
        command.set("indexes", indexes(name, object.get("indexes"))?.into());
    } else if object.has("createUser") {
        // The server checks no permissions.
        command.set("roles", Value::Array(Vec::new()));
    }
    Ok(Step::Command(command))
}

fn collections(object: &Document) -> Result<Vec<Step>, FormatError> {
    let mut steps = Vec::new();
    for Field { name, value } in &object.fields {
        match value.document() {
            Some(database) if !COLLECTION_KEYS.iter().any(|key| database.has(key)) => {
                for field in &database.fields {
                    steps.push(collection(Namespace::new(name, &field.name), &field.value)?);
                }
            }
            _ => steps.push(collection(Namespace::parse(name), value)?),
        }
    }
    Ok(steps)
}

fn collection(namespace: Namespace, value: &Value) -> Result<Step, FormatError> {
    let name = &namespace.collection;
    let object =
        value.document().cloned().unwrap_or_else(|| document!("documents" => value.clone()));
    let options = object.get("options").document();
    if object.fields.iter().any(|field| !COLLECTION_KEYS.contains(&&*field.name))
        || (object.has("options") && options.is_none())
    {
        return Err(FormatError::NotCollection(name.clone()));
    }
    let definition = Definition {
        uuid: None,
        options: options.cloned().unwrap_or_default(),
        indexes: indexes(name, object.get("indexes"))?,
    };
    let documents = documents(name, object.get("documents"))?.to_vec();
    Ok(Step::Create { namespace, definition, documents })
}

fn documents<'a>(name: &str, list: &'a Value) -> Result<&'a [Value], FormatError> {
    let is_valid = matches!(list, Value::Null | Value::Array(_))
        && list.items().iter().all(|item| item.document().is_some());
    if is_valid { Ok(list.items()) } else { Err(FormatError::NotDocuments(name.into())) }
}

/// Names the indexes as drivers do, so that the application can create them again.
fn indexes(collection: &str, list: &Value) -> Result<Vec<Value>, FormatError> {
    let mut named = Vec::new();
    for index in documents("indexes", list)?.iter().filter_map(Value::document) {
        let key = index.get("key").document();
        let mut parts = Vec::new();
        for field in &key.ok_or_else(|| FormatError::NoIndexKey(collection.into()))?.fields {
            let direction = text::column(&field.value).unwrap_or_default();
            parts.push(format!("{}_{}", field.name, String::from_utf8_lossy(&direction)));
        }
        let name = index.get("name").text().map_or_else(|| parts.join("_"), str::to_owned);
        named.push(index.clone().with("name", name).into());
    }
    Ok(named)
}
