//! The text of a test file with comments, and the files that it refers to.

use std::collections::BTreeMap;

use toml::Value;

use crate::text::{inert, regex};

/// The start of a value that the user has to complete.
pub const MARK: &str = "EDIT_ME";
pub const ENV: &str = "[test.env]";
pub const HOSTS: &str = "[test.hosts]";
const WIDTH: usize = 100;

pub struct Line {
    pub key: String,
    pub value: Value,
    pub comments: Vec<String>,
    /// Whether the line itself is a comment, which the user may enable.
    pub is_disabled: bool,
}

#[derive(Default)]
pub struct Table {
    header: String,
    lines: Vec<Line>,
}

#[derive(Default)]
pub struct Draft {
    /// The comments at the top.
    pub notes: Vec<String>,
    /// What the test lacks of a Compose project. These have only names, so nothing is hidden.
    pub omissions: Vec<String>,
    pub test: Table,
    pub tables: Vec<Table>,
    /// The content of each further file by its path.
    pub files: BTreeMap<String, String>,
}

pub fn key_text(key: &str) -> String {
    if regex!(r"^[\w-]+$").is_match(key) { key.into() } else { value_text(&key.into()) }
}

/// Writes a value on one line.
fn value_text(value: &Value) -> String {
    if let Some(items) = value.as_array() {
        return format!("[{}]", items.iter().map(value_text).collect::<Vec<_>>().join(", "));
    }
    match value.as_str().filter(|text| text.contains('\n')) {
        Some(text) => serde_json::Value::from(text).to_string(),
        None => value.to_string(),
    }
}

fn comment_lines(text: &str) -> String {
    let mut lines = String::from("#");
    let mut line_start = 0;
    for word in inert(text).split(' ') {
        if lines.len() - line_start + word.len() >= WIDTH && lines.len() > line_start + 3 {
            line_start = lines.len() + 1;
            lines.push_str("\n#  ");
        }
        lines.extend([" ", word]);
    }
    lines + "\n"
}

impl Line {
    pub fn comment(&mut self, text: impl Into<String>) -> &mut Line {
        self.comments.push(text.into());
        self
    }

    /// Makes `sim test` refuse the file until the user has edited this line.
    pub fn mark(&mut self, comments: impl IntoIterator<Item = String>) {
        self.value = format!("{MARK} {}", self.value.as_str().unwrap_or("")).trim().into();
        self.is_disabled = false;
        self.comments.extend(comments);
    }
}

impl Table {
    pub fn new(header: &str) -> Table {
        Table { header: header.into(), lines: Vec::new() }
    }

    /// Adds a line, or replaces the one with this key.
    pub fn set(&mut self, key: &str, value: impl Into<Value>) -> &mut Line {
        self.lines.retain(|line| line.key != key);
        let index = self.lines.len();
        let value = value.into();
        self.lines.push(Line { key: key.into(), value, comments: Vec::new(), is_disabled: false });
        &mut self.lines[index]
    }

    pub fn has(&self, key: &str) -> bool {
        self.lines.iter().any(|line| line.key == key)
    }

    /// Sets a key that takes one value or a list. An empty list is not written.
    pub fn set_list(&mut self, key: &str, values: &[String]) -> &mut Line {
        self.set(
            key,
            if let [only] = values { Value::from(only.as_str()) } else { values.to_vec().into() },
        )
    }

    fn text(&self, hide: &dyn Fn(&str) -> String) -> String {
        let mut text = String::new();
        for line in
            self.lines.iter().filter(|line| !line.value.as_array().is_some_and(Vec::is_empty))
        {
            text.extend(line.comments.iter().map(|comment| comment_lines(&hide(comment))));
            let start = if line.is_disabled { "# " } else { "" };
            text.extend([start, &key_text(&line.key), " = ", &value_text(&line.value), "\n"]);
        }
        text
    }
}

impl Draft {
    /// Returns the table with a header, and adds it if it is missing.
    pub fn table(&mut self, header: &str) -> &mut Table {
        let known = self.tables.iter().position(|table| table.header == header);
        let index = known.unwrap_or(self.tables.len());
        self.tables.extend(known.is_none().then(|| Table::new(header)));
        &mut self.tables[index]
    }

    /// Creates those of some files that the lines with a key name, and puts their paths there.
    pub fn add_files(
        &mut self,
        key: &str,
        files: &BTreeMap<String, String>,
        path_for: &dyn Fn(&str) -> String,
    ) {
        let tables = self.tables.iter_mut().chain([&mut self.test]);
        for line in tables.flat_map(|table| &mut table.lines).filter(|line| line.key == key) {
            if let Some((name, text)) = line.value.as_str().and_then(|it| files.get_key_value(it)) {
                self.files.insert(path_for(name), text.clone());
                line.value = path_for(name).into();
            }
        }
    }

    /// Returns the key of a line that the user has to enable before the test can hold.
    pub fn disabled_key(&self) -> Option<String> {
        self.test.lines.iter().find(|line| line.is_disabled).map(|line| line.key.clone())
    }

    /// `hide` removes the secrets from a comment.
    pub fn text(&self, hide: &dyn Fn(&str) -> String) -> String {
        let mut text: String = self.notes.iter().map(|note| comment_lines(&hide(note))).collect();
        text.extend(self.omissions.iter().map(|part| comment_lines(&format!("Left out: {part}."))));
        text.extend(["\n[test]\n", &self.test.text(hide)]);
        for table in &self.tables {
            text.extend(["\n", &table.header, "\n", &table.text(hide)]);
        }
        text
    }
}

/// Returns the number of the first line whose value starts with the mark.
pub fn marked_line(text: &str) -> Option<usize> {
    let start = regex!(r#"^[^#=]+=\s*["']+"#);
    let is_marked =
        |line: &str| start.find(line).is_some_and(|found| line[found.end()..].starts_with(MARK));
    text.lines().position(is_marked).map(|index| index + 1)
}
