//! Keeps the values that Compose has taken from ignored files or the shell out of the test file.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_dotenv::quoted;

use crate::draft::{Draft, Line};
use crate::repository::Repository;
use crate::secrets::{LOGIN, REPLACED, public_value};
use crate::text::regex;

const VARIABLE_PREFIX: &str = "COMPOSE_VALUE_";

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|next: char| !next.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// The test would replace such a text in its own file, but not in the value of a variable.
fn looks_like_placeholder(text: &str) -> bool {
    regex!(r"(^|[^$])\{[a-z][\w:.-]*\}").is_match(text)
}

pub struct Values<'a> {
    /// The words of the configuration files that Git does not ignore.
    public: BTreeSet<&'a str>,
    /// The variable that stands for each other value, which is in quotation marks.
    private: BTreeMap<String, String>,
    /// Whether a value has been changed since the last call of `explain`.
    has_changed: bool,
}

impl<'a> Values<'a> {
    pub fn new(repository: &'a Repository) -> Values<'a> {
        let files = repository.files.iter();
        let files =
            files.filter(|file| file.has_extension("yml yaml") || file.name().contains("env"));
        Values {
            public: files.flat_map(|file| words(&file.text)).collect(),
            private: BTreeMap::new(),
            has_changed: false,
        }
    }

    /// Returns what the test file has for the value of a variable, or for a word without a name.
    pub fn text_for(&mut self, name: &str, value: &str) -> String {
        // Compose doubles each `$` in what it prints.
        let original = value.replace("$$", "$");
        let value = public_value(name, &original);
        self.has_changed |= value != original;
        let is_dummy = |word: &str| word.replace(LOGIN, "").is_empty();
        let is_public = words(&value).all(|word| is_dummy(word) || self.public.contains(word));
        if is_public && !looks_like_placeholder(&value) {
            return value;
        }
        let Some(value) = quoted(&value) else {
            self.has_changed = true;
            return LOGIN.into();
        };
        let next = format!("{VARIABLE_PREFIX}{}", self.private.len() + 1);
        format!("{{env:{}}}", self.private.entry(value).or_insert(next))
    }

    /// Adds a comment to the line with the latest values if one of them was changed.
    pub fn explain(&mut self, line: &mut Line) {
        if std::mem::take(&mut self.has_changed) {
            line.comment(REPLACED);
        }
    }

    /// Adds the other values to a directory that ignores itself, and names their file in the test.
    pub fn write(self, draft: &mut Draft, directory: &str, given_files: &[String]) {
        if self.private.is_empty() {
            return;
        }
        let lines = self.private.iter().map(|(value, name)| format!("{name}={value}\n"));
        let path = format!("{directory}/compose.env");
        draft.files.insert(format!("{directory}/.gitignore"), "*\n".into());
        draft.files.insert(path.clone(), lines.collect());
        let line = draft.test.set_list("env-file", &[given_files, &[path]].concat());
        line.comment(
            "It has the values that are not in the repository, or have braces. Git ignores it.",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::repository;

    #[test]
    fn a_value_that_looks_like_a_placeholder_goes_through_a_variable() {
        let repository = repository("== compose.yaml\nv1 registry items");
        let mut values = Values::new(&repository);
        assert_eq!(values.text_for("PATH", "/v1/items"), "/v1/items");
        assert_eq!(values.text_for("PATH", "/v1/{registry}/items"), "{env:COMPOSE_VALUE_1}");
    }
}
