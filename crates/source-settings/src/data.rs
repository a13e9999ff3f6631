//! Looks up the variables and properties that code refers to in files of any format.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{contains_any, is_listed, letters};

use crate::files::{ancestors, base_name, directory};
use crate::model::{Input, Place};
use crate::text::{is_upper_case, last_name};

/// A key with its value.
#[derive(Clone)]
pub struct Item<'a> {
    pub file: &'a str,
    pub line: u32,
    pub key: &'a str,
    /// The letters of the key and of those above it.
    pub path: String,
    pub value: &'a str,
}

/// The items of the files of one module, by the letters of their path and of their last name.
type Items<'a> = BTreeMap<String, Vec<Item<'a>>>;

pub struct Data<'a> {
    /// The files of each module. They are parsed when they are first needed.
    files: BTreeMap<&'a str, Vec<&'a Input>>,
    parsed: BTreeMap<&'a str, Items<'a>>,
    pub variables: &'a BTreeMap<String, String>,
    used: BTreeSet<Place>,
}

struct Parent<'a> {
    indent: usize,
    key: &'a str,
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_end_matches([',', '\\']).trim().trim_matches(['"', '\''])
}

/// Returns the `value` of a list entry, which follows its `name`.
fn listed_value<'a>(lines: &[&'a str], name: Item<'a>) -> Item<'a> {
    let item = Item { key: name.value, path: letters(name.value), value: "?", ..name };
    let entry = lines.iter().take(5).take_while(|line| !line.trim().starts_with(['-', '}']));
    for (line, text) in (item.line + 1..).zip(entry) {
        if let Some((key, value)) = text.split_once(':')
            && unquoted(key) == "value"
        {
            return Item { line, value: unquoted(value), ..item };
        }
    }
    item
}

fn items(input: &Input) -> Vec<Item<'_>> {
    let lines: Vec<&str> =
        input.text.lines().map(|line| line.split(" #").next().unwrap_or(line)).collect();
    let mut parents: Vec<Parent> = Vec::new();
    let mut items = Vec::new();
    for (line, (index, whole)) in (1..).zip(lines.iter().enumerate()) {
        let text = whole.trim_start_matches([' ', '\t', '-']);
        let indent = whole.len() - text.len() + 1;
        if text.starts_with(['#', '/', ';']) {
            continue;
        } else if text.starts_with('[') {
            parents = vec![Parent { indent: 0, key: text }];
        }
        let statement = text.trim_start_matches("export ").trim_start_matches("ENV ");
        let pair = statement
            .split_once([':', '=', '{'])
            .or_else(|| text.strip_prefix("ENV ")?.split_once(' '));
        let Some((key, value)) = pair else { continue };
        let key = unquoted(key);
        let value = unquoted(value);
        while parents.pop_if(|parent| parent.indent >= indent).is_some() {}
        if matches!(value, "" | "{" | "[" | "|") {
            parents.push(Parent { indent, key });
            continue;
        }
        let above = parents.iter().filter(|_| !is_upper_case(key)).map(|parent| parent.key);
        let path = letters(&above.chain([key]).collect::<String>());
        let item = Item { file: &input.name, line, key, path, value };
        // A variable in the middle of a line is set to something that is not understood.
        let words = text
            .split([' ', '"', '\'', ',', '[', '=', ':'])
            .map(|word| word.trim_start_matches('{'));
        for word in words.filter(|word| {
            is_upper_case(word) && word.contains('_') && ![key, value].contains(word)
        }) {
            items.push(Item { key: word, path: letters(word), value: "?", ..item.clone() });
        }
        items.push(if key == "name" && is_upper_case(value) {
            listed_value(&lines[index + 1..], item)
        } else {
            item
        });
    }
    items
}

fn indexed<'a>(files: &[&'a Input]) -> Items<'a> {
    let mut index = Items::new();
    let is_relevant = |file: &&&Input| {
        !file.name.ends_with(".json")
            || contains_any(&file.text.to_ascii_lowercase(), "kafka acks producer consumer")
    };
    for item in files.iter().filter(is_relevant).flat_map(|file| items(file)) {
        for name in BTreeSet::from([item.path.clone(), letters(last_name(item.key))]) {
            index.entry(name).or_default().push(item.clone());
        }
    }
    index
}

impl Item<'_> {
    pub fn place(&self) -> Place {
        Place { file: self.file.into(), line: self.line }
    }

    /// Returns whether production may run without its file.
    pub fn is_optional(&self) -> bool {
        let name = base_name(self.file);
        let mut words = name.split(['.', '-', '_']).chain([base_name(directory(self.file))]);
        name.starts_with("application-")
            || words.any(|word| is_listed("example sample dev development local sh", word))
    }
}

impl<'a> Data<'a> {
    pub fn new(
        files: BTreeMap<&'a str, Vec<&'a Input>>,
        variables: &'a BTreeMap<String, String>,
    ) -> Self {
        Self { files, parsed: BTreeMap::new(), variables, used: BTreeSet::new() }
    }

    /// Returns the items with a name in a module and in the modules above it.
    pub fn find(
        &mut self,
        module: &'a str,
        name: &str,
        test: impl Fn(&Item) -> bool,
    ) -> Vec<Item<'a>> {
        let mut found = Vec::new();
        for module in ancestors(module) {
            let Some(files) = self.files.get(module) else { continue };
            let index = self.parsed.entry(module).or_insert_with(|| indexed(files));
            found.extend(index.get(name).into_iter().flatten().filter(|item| test(item)).cloned());
        }
        self.used.extend(found.iter().map(Item::place));
        found
    }

    /// Returns the items of the only file of a module with this name.
    pub fn file(&self, module: &str, name: &str) -> Option<Vec<Item<'a>>> {
        let mut named =
            self.files.get(module)?.iter().filter(|file| base_name(&file.name) == base_name(name));
        named.next().filter(|_| named.next().is_none()).map(|file| items(file))
    }

    /// Returns the files in which every delivery setting was looked up.
    pub fn traced_files(&self) -> BTreeSet<String> {
        let mut files: BTreeSet<String> =
            self.used.iter().map(|place| place.file.clone()).collect();
        for item in self.parsed.values().flat_map(Items::values).flatten() {
            if files.contains(item.file)
                && contains_any(
                    &letters(item.key),
                    "acks idempot autocommit offsetreset offsetstore isolation guarantee",
                )
                && !self.used.contains(&item.place())
            {
                files.remove(item.file);
            }
        }
        files
    }
}
