//! Keeps the generated parts of the manual up to date. With `UPDATE_DOCS=1`, the test writes them.
#![expect(clippy::disallowed_methods, reason = "the test reads and writes the manual")]

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args as _, Command};
use serde_json::{Map, Value};

use super::entry::{CLUSTER_CAUSES, Entry, Kind, Section, sections};
use crate::command::test::TestArgs;

const KEYS_PAGE: &str = "docs/reference/seedlog-toml.md";
const SCHEMA_FILE: &str = "docs/reference/seedlog.schema.json";
/// The most values of a key that its row lists.
const MAX_LISTED: usize = 8;
/// The tables that only `sim test` writes. The schema describes them, and the page does not.
const WRITTEN_TABLES: &[&str] = &["test.containers", "test.fault.state", "test.trial"];
const END: &str = "<!-- end generated -->";

/// The text between `<!-- generated: NAME -->` and [`END`].
struct Block {
    page: &'static str,
    name: &'static str,
    text: String,
}

pub fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

fn row(cells: &[&str]) -> String {
    let cells = cells.iter().map(|cell| cell.trim().replace('|', "\\|").replace('\n', " "));
    format!("| {} |\n", Vec::from_iter(cells).join(" | "))
}

fn table(section: &Section) -> String {
    let mut text = row(&["Identifier", "Meaning"]) + "|---|---|\n";
    for Entry { id, summary, details, .. } in &section.entries {
        text += &row(&[&format!("`{id}`"), &format!("{summary} {details}")]);
    }
    text
}

/// Returns a heading and a list for each section of a kind. `sim describe` has the details.
fn chapters(kind: Kind) -> Block {
    let mut parts = Vec::new();
    let is_listed = |section: &&Section| section.kind == kind && section.title != CLUSTER_CAUSES;
    for section in sections().iter().filter(is_listed) {
        parts.push(format!("## {}\n", section.title));
        if !section.introduction.is_empty() {
            parts.push(format!("{}\n", section.introduction));
        }
        let item = |Entry { id, summary, .. }: &Entry| format!("- `{id}`: {summary}\n");
        parts.push(section.entries.iter().map(item).collect());
    }
    Block { page: kind.page(), name: "identifiers", text: parts.join("\n") }
}

/// Names the values that a key takes.
fn describe_type(key: &Value) -> String {
    if let Some(names) = key["enum"].as_array() {
        let names = names.iter().filter_map(Value::as_str).map(|name| format!("`{name}`"));
        let names = Vec::from_iter(names);
        return if names.len() <= MAX_LISTED { names.join(", ") } else { "name".into() };
    }
    let types = key["type"].as_array().map_or(vec![&key["type"]], Vec::from_iter);
    let names = types.into_iter().map(|name| match name.as_str() {
        Some("array") if key["items"]["$ref"].is_string() => "tables",
        Some("array") => "list",
        Some("object") | None => "table",
        Some(name) => name,
    });
    Vec::from_iter(names).join(" or ")
}

/// Returns whether a key has the same meaning as in `[test]`.
fn is_shared(key: &Value) -> bool {
    key["$ref"].as_str().is_some_and(|target| target.contains("/properties/"))
}

fn keys_of_table(table: &Value) -> String {
    let text_of = |value: &Value| value.as_str().expect("it is text").to_owned();
    let mut text =
        format!("## `{}`\n\n{}\n\n", text_of(&table["title"]), text_of(&table["description"]));
    let keys: &Map<String, Value> = table["properties"].as_object().expect("it has keys");
    let mut rows = String::new();
    let mut shared = Vec::new();
    let mut options: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let command = TestArgs::augment_args(Command::new("test"));
    for (name, key) in keys {
        let is_option = command.get_arguments().any(|option| option.get_long() == Some(name));
        // `setup` and `upgrade` have further forms in a file.
        let is_plain = key["items"]["$ref"].is_null() && name != "upgrade";
        let value = describe_type(key).replace("string or list or table", "[strings](#values)");
        if table["title"] == "[test]" && is_option && is_plain {
            options.entry(value).or_default().push(format!("`{name}`"));
            continue;
        }
        if is_shared(key) {
            shared.push(format!("`{name}`"));
            continue;
        }
        let is_required =
            table["required"].as_array().is_some_and(|all| all.contains(&name.as_str().into()));
        let note = if is_required { "Required. " } else { "" };
        rows += &row(&[
            &format!("`{name}`"),
            &value,
            &format!("{note}{}", text_of(&key["description"])),
        ]);
    }
    if !rows.is_empty() {
        let _ = writeln!(text, "| Key | Value | Meaning |\n|---|---|---|\n{rows}");
    }
    if !options.is_empty() {
        text += "`sim test --help` describes the other keys:\n\n| Keys | Value |\n|---|---|\n";
        text.extend(options.iter().map(|(value, names)| row(&[&names.join(", "), value])));
        text.push('\n');
    }
    if !shared.is_empty() {
        let _ =
            writeln!(text, "It takes these keys of [`[test]`](#test): {}.\n", shared.join(", "));
    }
    text
}

fn keys() -> Block {
    let schema = seedlog_runner::test_file_schema();
    let mut tables = schema["definitions"].as_object().expect("it has tables").clone();
    tables.retain(|name, _| !WRITTEN_TABLES.contains(&name.as_str()));
    let mut text: String = tables.values().map(keys_of_table).collect();
    let all = schema["properties"].as_object().expect("it has keys").iter();
    let others = all.filter(|(_, key)| key["$ref"].is_null()).map(|(name, _)| format!("`{name}`"));
    let _ = writeln!(
        text,
        "## Keys of the cluster\n\nThe other keys at the top level are those of a \
         [scenario](../../sim/simulator/cluster/src/scenario/language.md): {}.",
        Vec::from_iter(others).join(", ")
    );
    Block { page: KEYS_PAGE, name: "keys", text }
}

fn blocks() -> Vec<Block> {
    let mut all =
        vec![chapters(Kind::Undecided), chapters(Kind::Cause), chapters(Kind::CheckRule), keys()];
    for section in sections().iter().filter(|section| section.title == CLUSTER_CAUSES) {
        let ids = Vec::from_iter(section.entries.iter().map(|entry| format!("`{}`", entry.id)));
        all.push(Block { page: section.page(), name: "causes", text: ids.join(", ") + "\n" });
    }
    for section in sections().iter().filter(|section| section.kind == Kind::Fault) {
        all.push(Block { page: Kind::Fault.page(), name: section.title, text: table(section) });
    }
    all
}

impl Block {
    fn insert_into(&self, page: &str) -> String {
        let start = format!("<!-- generated: {} -->", self.name);
        let parts = page.split_once(&start);
        let (before, rest) = parts.unwrap_or_else(|| panic!("{} lacks {start}", self.page));
        let (_, after) = rest.split_once(END).expect("the block has an end");
        format!("{before}{start}\n\n{}\n{END}{after}", self.text)
    }
}

/// Returns whether a file has a text, or has now been given it.
fn is_current(file: &str, text: &str) -> bool {
    let has_text = fs::read_to_string(path(file)).is_ok_and(|found| found == text);
    if !has_text && std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(path(file), text).unwrap();
        return true;
    }
    has_text
}

#[test]
fn the_generated_pages_are_up_to_date() {
    let mut stale = Vec::new();
    for block in blocks() {
        let page = fs::read_to_string(path(block.page)).unwrap();
        if !is_current(block.page, &block.insert_into(&page)) {
            stale.push(block.page);
        }
    }
    if !is_current(SCHEMA_FILE, &super::schema()) {
        stale.push(SCHEMA_FILE);
    }
    assert!(
        stale.is_empty(),
        "to update {stale:?}, run `UPDATE_DOCS=1 cargo test-crate seedlog-sim describe::pages`"
    );
}
