//! The input records, and the tokens that identify them in any output.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::record::RecordView;
use seedlog_sim_cluster::scenario::text::read_file;
use serde_json::Value;

use crate::process::Workspace;
use crate::spec::Test;

/// A token is this prefix and five digits. As a number, it fits in 32 bits.
const PREFIX: &str = "7319";
const MAX_COUNT: usize = 10_000;
const MAX_SIZE: usize = 100_000;
const KEYS: usize = 8;
const VALUE: &str = r#"{"id":"{token}","amount":{index}}"#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    pub key: Option<String>,
    pub value: String,
    pub partition: i32,
}

/// Returns the token of the input with this index.
pub fn token(index: usize) -> String {
    format!("{PREFIX}{:05}", index + 1)
}

/// Returns the index of each token below `count` in some bytes, once for each occurrence.
pub fn tokens(bytes: &[u8], count: usize) -> impl Iterator<Item = usize> {
    bytes.windows(PREFIX.len() + 5).filter_map(move |window| {
        let digits = window.strip_prefix(PREFIX.as_bytes())?;
        let digits = str::from_utf8(digits).ok().filter(|it| !it.starts_with('+'))?;
        digits.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < count)
    })
}

/// Returns the inputs whose tokens are in the key, the value or the headers of a record.
pub fn tokens_of(record: &RecordView<'_>, count: usize) -> BTreeSet<usize> {
    let fields = [record.key, record.value, Some(record.headers)].into_iter().flatten();
    fields.flat_map(|field| tokens(field, count)).collect()
}

fn fill(template: &str, index: usize) -> String {
    let filled =
        template.replace("{token}", &token(index)).replace("{index}", &(index + 1).to_string());
    filled.replace("{key}", &(index % KEYS).to_string())
}

/// Puts the token into a field of a JSON object. A number stays a number.
fn with_token(line: &str, field: &str, index: usize) -> Result<String, String> {
    let mut object: serde_json::Map<String, Value> = serde_json::from_str(line)
        .map_err(|_| "expected a JSON object, or a value that contains {token}")?;
    let number = token(index)
        .parse::<u32>()
        .ok()
        .filter(|_| object.get(field).is_some_and(Value::is_number));
    object.insert(field.into(), number.map_or_else(|| token(index).into(), Value::from));
    Ok(Value::Object(object).to_string())
}

/// Returns the name and the text of the file or command that has the values, if there is one.
fn source(test: &Test, workspace: &Workspace) -> Result<Option<(String, String)>, String> {
    match (&test.spec.value, &test.spec.input_file, &test.spec.input_command) {
        (_, None, None) => Ok(None),
        (None, Some(file), None) => {
            let text = read_file(&test.directory.join(file), "name a JSON Lines file")
                .map_err(|error| error.to_string())?;
            Ok(Some((file.display().to_string(), text)))
        }
        (None, None, Some(command)) => {
            let output = workspace.run(("input-command", command), test, &[])?;
            let text =
                String::from_utf8(output).map_err(|_| "input-command: its output is not UTF-8")?;
            Ok(Some(("input-command".into(), text)))
        }
        _ => Err("give only one of value, input-file and input-command".into()),
    }
}

/// Builds the inputs of a test. Inputs with the same key share a partition.
pub fn build(test: &Test, workspace: &Workspace) -> Result<Vec<Input>, String> {
    let (spec, source) = (&test.spec, source(test, workspace)?);
    let (key, field) = (spec.key.as_deref().unwrap_or("key-{key}"), spec.token_field.as_deref());
    let lines: Vec<(usize, &str)> = match &source {
        Some((_, text)) => (1..).zip(text.lines()).filter(|it| !it.1.trim().is_empty()).collect(),
        None => vec![(0, spec.value.as_deref().unwrap_or(VALUE))],
    };
    let count = spec.count.unwrap_or(if source.is_some() { lines.len() } else { 200 });
    let name = source.as_ref().map(|(name, _)| name);
    if let (Some(name), true) = (name, lines.is_empty()) {
        return Err(format!("{name}: there are no values; write one per line"));
    } else if !(1..=MAX_COUNT).contains(&count) {
        return Err(format!("expected 1 to {MAX_COUNT} inputs, found {count}; set --count"));
    }
    let mut partitions = BTreeMap::new();
    let each = lines.iter().cycle().take(count).enumerate().map(|(index, (number, line))| {
        let place =
            |why| name.map_or(format!("value: {why}"), |it| format!("{it}:{number}: {why}"));
        let value = match line.contains("{token}") || key.contains("{token}") {
            true => fill(line, index),
            false => with_token(&fill(line, index), field.unwrap_or("id"), index).map_err(place)?,
        };
        let key = Some(fill(key, index)).filter(|it| !it.is_empty());
        if value.len() + key.as_ref().map_or(0, String::len) > MAX_SIZE {
            return Err(place(format!("the record has more than {MAX_SIZE} bytes")));
        }
        let next = u32::try_from(partitions.len()).unwrap_or(0) % test.partitions;
        let partition = *partitions.entry(key.clone().ok_or(index)).or_insert(next.cast_signed());
        Ok(Input { key, value, partition })
    });
    each.collect()
}
