//! Keeps the values that Compose has taken from ignored files or the shell out of the test file.

use std::collections::{BTreeMap, BTreeSet};

use crate::draft::Draft;
use crate::repository::Repository;
use crate::secrets::{LOGIN, public_value};

const VARIABLE_PREFIX: &str = "COMPOSE_VALUE_";

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|next: char| !next.is_alphanumeric()).filter(|word| !word.is_empty())
}

pub struct Values<'a> {
    /// The words of the configuration files that Git does not ignore.
    public: BTreeSet<&'a str>,
    /// The variable that stands for each other value.
    private: BTreeMap<String, String>,
}

impl<'a> Values<'a> {
    pub fn new(repository: &'a Repository) -> Values<'a> {
        let files = repository.files.iter();
        let files =
            files.filter(|file| file.has_extension("yml yaml") || file.name().contains("env"));
        Values {
            public: files.flat_map(|file| words(&file.text)).collect(),
            private: BTreeMap::new(),
        }
    }

    /// Returns what the test file has for the value of a variable, or for a word without a name.
    pub fn text_for(&mut self, name: &str, value: &str) -> String {
        // Compose doubles each `$` in what it prints.
        let value = public_value(name, &value.replace("$$", "$"));
        let is_dummy = |word: &str| word.replace(LOGIN, "").is_empty();
        if words(&value).all(|word| is_dummy(word) || self.public.contains(word)) {
            return value;
        }
        let next = format!("{VARIABLE_PREFIX}{}", self.private.len() + 1);
        format!("{{env:{}}}", self.private.entry(value).or_insert(next))
    }

    /// Adds the other values to a directory that ignores itself, and names their file in the test.
    pub fn write(self, draft: &mut Draft, directory: &str, given_files: &[String]) {
        if self.private.is_empty() {
            return;
        }
        let lines = self.private.iter().map(|(value, name)| format!("{name}={}\n", quoted(value)));
        let path = format!("{directory}/compose.env");
        draft.files.insert(format!("{directory}/.gitignore"), "*\n".into());
        draft.files.insert(path.clone(), lines.collect());
        let line = draft.test.set_list("env-file", &[given_files, &[path]].concat());
        line.comment("It has the values that are not in the repository. Git ignores it.");
    }
}

fn quoted(value: &str) -> String {
    if value.contains('\'') {
        serde_json::Value::from(value).to_string()
    } else {
        format!("'{value}'")
    }
}
