//! Finds sample records in data files, `.http` files, scripts and documents.

use serde_json::Value;

use super::shape::Shape;
use crate::repository::{File, Repository};
use crate::syntax::items;
use crate::text::{capture_all, regex, tail};

const MAX_PER_FILE: usize = 30;

pub struct Sample<'a> {
    pub file: &'a File,
    /// The text before it, which may name its topic.
    pub context: &'a str,
    /// The path of the HTTP request whose body it is.
    pub path: Option<String>,
    pub shape: Shape,
}

fn is_record(value: &Value) -> bool {
    let other_keys = [
        "$schema",
        "fields",
        "dependencies",
        "compilerOptions",
        "openapi",
        "swagger",
        "asyncapi",
        "panels",
        "connector.class",
        "config",
        "info",
        "scripts",
        "extends",
    ];
    value.as_object().is_some_and(|members| (1..60).contains(&members.len()))
        && other_keys.iter().all(|key| value.get(key).is_none())
}

fn posted_path(context: &str) -> Option<String> {
    let url = regex!(r"(?:https?://[\w.:-]+|localhost:\d+|\}\}|POST[ `*|]+)(/[\w/-]*)");
    let is_post = regex!("POST|--data|-d ").is_match(context);
    capture_all(url, context).last().filter(|_| is_post).map(str::to_owned)
}

/// Adds the requests of a Postman collection.
fn add_requests<'a>(file: &'a File, folder: &Value, samples: &mut Vec<Sample<'a>>) {
    for item in folder["item"].as_array().into_iter().flatten() {
        add_requests(file, item, samples);
        let request = &item["request"];
        if let Some(Ok(body)) = request["body"]["raw"].as_str().map(serde_json::from_str) {
            let path = posted_path(&format!("{} {}", request["method"], request["url"]));
            samples.push(Sample { file, context: "", path, shape: Shape::of_sample("", &body) });
        }
    }
}

fn in_file(file: &File) -> Vec<Sample<'_>> {
    let limit = if file.has_extension("json jsonl ndjson") { 1 } else { MAX_PER_FILE };
    let mut samples = Vec::new();
    let mut end = 0;
    for (start, _) in file.text.match_indices('{') {
        if start < end || samples.len() >= limit {
            continue;
        }
        let mut values =
            serde_json::Deserializer::from_str(&file.text[start..]).into_iter::<Value>();
        let Some(Ok(mut value)) = values.next() else { continue };
        let context = tail(&file.text[end..start], 300);
        end = start + values.byte_offset();
        add_requests(file, &value, &mut samples);
        // A line of `kcat -J`.
        if value.get("offset").is_some()
            && let Some(Ok(payload)) = value["payload"].as_str().map(serde_json::from_str)
        {
            value = payload;
        }
        if let Some(record) = items(&value).first().filter(|record| is_record(record)) {
            let shape = Shape::of_sample("", record);
            samples.push(Sample { file, context, path: posted_path(context), shape });
        }
    }
    samples
}

pub fn read(repository: &Repository) -> Vec<Sample<'_>> {
    let files = repository.with_extension("json jsonl ndjson md http rest sh");
    let settings = regex!("(?i)config|settings|secret|credential|service.?account");
    files.filter(|file| !settings.is_match(&file.location())).flat_map(in_file).collect()
}
