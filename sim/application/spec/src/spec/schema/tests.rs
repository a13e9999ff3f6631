//! Compares the schema with the parser, and with the test files in the repository.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use seedlog_cluster::scenario::claims::ClaimKind;
use serde_json::{Value, json};

use super::{SCENARIO_KEYS, test_file_schema};
use crate::spec::keys::keys_of;
use crate::spec::{ContainerOptions, Spec, Test, file};

fn keys_in(object: &Value) -> BTreeSet<String> {
    object.as_object().unwrap().keys().cloned().collect()
}

fn load(text: &str) -> Result<Test, String> {
    let name =
        format!("seedlog-schema-{}-{:?}.toml", std::process::id(), std::thread::current().id());
    let path = std::env::temp_dir().join(name);
    std::fs::write(&path, format!("# A claim.\n{text}\n[test]\ncommand = 'true'\n")).unwrap();
    let test = Test::new(Some(&path), Spec::default());
    std::fs::remove_file(path).unwrap();
    test
}

fn accepted_claims() -> BTreeSet<String> {
    let names = ClaimKind::ALL.iter().map(|kind| kind.key());
    let names = names.chain(["changed", "stuck", "doubled", "duplicated", "repeated"]);
    names.filter(|name| load(&format!("claims.{name} = 0")).is_ok()).map(Into::into).collect()
}

#[test]
fn the_tables_that_are_not_derived_have_the_keys_that_the_parser_accepts() {
    let tables = &test_file_schema()["definitions"];
    assert_eq!(keys_in(&tables["claims"]["properties"]), accepted_claims());
    let keys = [keys_of::<Spec>(), keys_of::<ContainerOptions>()];
    let keys = keys.concat().into_iter().map(String::from).collect();
    assert_eq!(keys_in(&tables["test"]["properties"]), keys);
}

#[test]
fn the_top_level_has_the_keys_of_a_scenario() {
    let mut keys = BTreeSet::from_iter(SCENARIO_KEYS.split(' ').chain(["claims"]));
    assert!(keys.remove("atlas") && keys.remove("conduct"));
    assert!(load("conduct = false\n[atlas]").is_ok());
    let error = load("xyzzy = 1").err().unwrap();
    assert!(error.ends_with(&format!("one of: {}", Vec::from_iter(keys).join(", "))), "{error}");
}

/// Returns a value of each type that a schema allows. A table has one sample for each of its keys.
fn samples(root: &Value, schema: &Value) -> Vec<Value> {
    if let Some(target) = schema["$ref"].as_str() {
        return samples(root, root.pointer(&target[1..]).unwrap());
    } else if let Some(values) = schema["enum"].as_array().or(schema["examples"].as_array()) {
        return values.clone();
    } else if schema["properties"].is_object() {
        return table_samples(root, schema);
    }
    let types = schema["type"].as_array().cloned().unwrap_or_else(|| vec![schema["type"].clone()]);
    let inner = |key: &str| samples(root, &schema[key]).into_iter();
    let all = types.iter().flat_map(|name| match name.as_str().unwrap() {
        // It is also valid where only the name of a request is.
        "string" => vec![json!("Produce")],
        "integer" => vec![json!(1)],
        "boolean" => vec![json!(true)],
        "array" => inner("items").map(|item| json!([item])).collect(),
        _ => inner("additionalProperties").map(|value| json!({ "name": value })).collect(),
    });
    all.collect()
}

fn table_samples(root: &Value, schema: &Value) -> Vec<Value> {
    let mut required = json!({});
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        required[name] = samples(root, &schema["properties"][name]).remove(0);
    }
    let mut all = Vec::new();
    for (name, key) in schema["properties"].as_object().unwrap() {
        for value in samples(root, key) {
            let mut table = required.clone();
            table[name] = value;
            all.push(table);
        }
    }
    all
}

#[test]
fn the_parser_accepts_each_type_of_each_key() {
    let schema = test_file_schema();
    let samples = samples(&schema, &schema["properties"]["test"]);
    assert!(samples.len() > 300);
    for sample in samples {
        let text = toml::to_string(&json!({ "test": sample })).unwrap();
        if let Err(error) = file::parse(Path::new("test.toml"), &text) {
            panic!("{text}{error}");
        }
    }
}

fn add_toml_files(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in directory.read_dir().unwrap().flatten() {
        let path = entry.path();
        let is_built = ["node_modules", "target"].iter().any(|name| path.ends_with(name));
        if entry.file_type().unwrap().is_dir() && !is_built {
            add_toml_files(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
}

#[test]
fn every_test_file_in_the_repository_is_valid() {
    let validator = jsonschema::validator_for(&test_file_schema()).unwrap();
    assert!(!validator.is_valid(&json!({ "test": { "step": [{ "topc": "orders" }] } })));
    assert!(!validator.is_valid(&json!({ "test": { "count": "many" } })));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut files = Vec::new();
    let directories = "examples reports runtime/services/sim-test tests/released \
                       sim/application/runner/corpus sim/tests/released";
    directories.split(' ').for_each(|name| add_toml_files(&root.join(name), &mut files));
    let mut count = 0;
    for path in files {
        let file: Value = toml::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        if file["test"].is_object() {
            count += 1;
            if let Err(error) = validator.validate(&file) {
                panic!("{}: {error}", path.display());
            }
        }
    }
    assert!(count > 150, "{count}");
}
