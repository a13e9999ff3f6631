//! The next step. Only this file words an option, and only after it has checked that the test
//! lacks it.

use std::fmt::{self, Display, Formatter};

use seedlog_run::run::shell_word;
use serde_json::Value;

use crate::secrets::{Redact, Secrets};
use crate::spec::Test;

/// The options that take a value for each name.
const NAMED: [&str; 10] =
    ["env", "claim", "header", "input", "output", "preload", "hosts", "http", "tcp", "skip"];
/// Each of these gives the values of the inputs, and excludes the others.
const VALUES: [&str; 4] = ["value", "input-file", "input-records", "input-command"];

/// An option to add.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Setting {
    /// Its key in a test file.
    pub key: &'static str,
    /// It is empty for a switch. The user has to replace a word such as `FILE` or `CLASS`.
    pub value: String,
}

impl Setting {
    pub(super) fn new(key: &'static str, value: impl Into<String>) -> Setting {
        Setting { key, value: value.into() }
    }
}

impl Display for Setting {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "--{}", if self.key == "hosts" { "host" } else { self.key })?;
        if self.value.is_empty() { Ok(()) } else { write!(f, " {}", shell_word(&self.value)) }
    }
}

/// What the user should do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    text: String,
    settings: Vec<Setting>,
}

impl Step {
    /// Returns a step that needs no new option.
    pub fn plain(text: impl Into<String>) -> Step {
        Step { text: text.into(), settings: Vec::new() }
    }

    /// Adds what to do if this step does not apply.
    pub fn otherwise(mut self, other: Option<Step>) -> Step {
        self.text.extend(other.map(|other| format!("; {other}")));
        self
    }

    /// Returns the options that it adds. The test has none of them.
    #[must_use]
    pub fn settings(&self) -> &[Setting] {
        &self.settings
    }
}

impl Redact for Step {
    fn hide(&mut self, secrets: &Secrets) {
        self.text.hide(secrets);
        self.settings.iter_mut().for_each(|setting| setting.value.hide(secrets));
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The options of a test, with those of its topics and processes. They are read from its
/// serialized form, so a new option needs no entry here.
pub struct Given {
    tables: Vec<Value>,
}

fn name_in<'a>(key: &str, value: &'a str) -> Option<&'a str> {
    value.split(if ["input", "output"].contains(&key) { ':' } else { '=' }).next()
}

impl Given {
    pub fn of(test: &Test) -> Given {
        let mut tables = vec![serde_json::to_value(&test.spec)];
        tables.extend(test.spec.topic.values().map(serde_json::to_value));
        tables.extend(test.spec.process.iter().map(serde_json::to_value));
        Given { tables: tables.into_iter().flatten().collect() }
    }

    fn values(&self, key: &str) -> impl Iterator<Item = &Value> {
        let values = self.tables.iter().filter_map(move |table| table.get(key));
        values.filter(|value| !matches!(value, Value::Null | Value::Bool(false)))
    }

    fn has(&self, Setting { key, value }: &Setting) -> bool {
        if VALUES.contains(key) {
            VALUES.iter().any(|key| self.values(key).next().is_some())
        } else if NAMED.contains(key) {
            let given = self.values(key).filter_map(Value::as_array).flatten();
            given.filter_map(Value::as_str).any(|given| name_in(key, given) == name_in(key, value))
        } else {
            self.values(key).next().is_some()
        }
    }

    /// Returns a step such as `to do this, pass --option`, unless the test has that option.
    pub fn suggest(&self, purpose: &str, key: &'static str, value: &str) -> Option<Step> {
        self.suggest_all(purpose, vec![Setting::new(key, value)])
    }

    /// Does the same with those of several options that the test lacks.
    pub fn suggest_all(&self, purpose: &str, mut settings: Vec<Setting>) -> Option<Step> {
        settings.retain(|setting| !self.has(setting));
        let options = Vec::from_iter(settings.iter().map(Setting::to_string)).join(" ");
        (!settings.is_empty())
            .then(|| Step { text: format!("{purpose}, pass {options}"), settings })
    }
}
